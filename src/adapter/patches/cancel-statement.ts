import type { EntityManager } from '@mikro-orm/core';
import { withTimeout } from '../../core/loops/waiting.ts';
import { knexClientOf } from '../drivers/mikro-orm.ts';
import { isThreadClient, type ThreadPool } from '../drivers/mysql2.ts';
import { activeQueryOf, type PgPool } from '../drivers/pg.ts';
import { isRefusal, prepareKillQuery } from '../silence/mysql-sessions.ts';
import { timeoutError } from '../silence/watched-pool.ts';
import { startingWith } from '../sql/statement-patterns.ts';
import { prepareCancelRequest } from './cancel-request.ts';
import { closeSocket, socketOf, type PooledClient } from './connection-holders.ts';
import { statementsOf } from './mysql-clients.ts';
import { nativeClientOf } from './native-client.ts';
import { knexLoginOf, logSideFailure, mysql2LoginOf, passwordFunctionOf } from './side-logins.ts';

export const cancelTimeoutMs = 10_000;

const transactionEnd = startingWith(/(commit|end|rollback)\b/);

/**
 * Cancels the statement that a connection is running now, through a connection outside the pool, which may be exhausted.
 *
 * A request names only the session, and hits whatever that runs when it arrives. So the statement's answer stays unread
 * until the server has confirmed the request: until then, its caller can neither send another nor release the connection.
 *
 * @returns false if it has failed, which is logged
 */
export async function cancelStatement(em: EntityManager, client: PooledClient): Promise<boolean> {
  const statement = cancellableStatementOf(client);
  if (statement === undefined) {
    return true;
  }

  const socket = socketOf(client)!;
  // With TLS, `mysql2` exposes only the socket below, whose pause has no effect.
  const reader = isThreadClient(client) ? client : socket;
  const ended = new AbortController();
  let isSent = false;
  try {
    await withTimeout(cancelTimeoutMs, "The server didn't answer the cancel request.", async late => {
      const send = await prepare(em, client, ended.signal);
      // If the socket is paused, another request for this statement is under way.
      if (late.aborted || cancellableStatementOf(client) !== statement || socket.isPaused?.()) return;

      reader.pause();
      isSent = true;
      await send();
    });
    return true;
  } catch (error) {
    // The request may still arrive.
    if (isSent && !isRefusal(error)) {
      closeSocket(client, timeoutError("The connection was closed: the server didn't confirm a cancel request."));
    }
    logSideFailure(em, 'cancel', error);
    return false;
  } finally {
    if (isSent && !socket.destroyed) reader.resume();
    ended.abort();
  }
}

/**
 * A value that identifies the connection's running statement. Undefined if it is idle, commits or rolls back: a commit
 * that waits for a replica would report success if it were cancelled.
 */
export function cancellableStatementOf(client: PooledClient): unknown {
  if (isThreadClient(client)) {
    return statementsOf(client)?.pending[0] ?? undefined;
  }

  const query = activeQueryOf(client);
  return query && !transactionEnd.test(query.text) ? query : undefined;
}

async function prepare(em: EntityManager, client: PooledClient, ended: AbortSignal): Promise<() => Promise<unknown>> {
  const [knex, pool] = [knexClientOf(em), await nativeClientOf(em)];
  if (!isThreadClient(client)) {
    const settings = knex?.connectionSettings ?? (pool as PgPool | undefined)?.options;
    return prepareCancelRequest(client, settings?.stream, ended);
  }

  const login = await (knex ? knexLoginOf(knex) : mysql2LoginOf(pool as ThreadPool, passwordFunctionOf(em)));
  return prepareKillQuery(client, login, ended);
}
