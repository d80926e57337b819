import type { EntityManager } from '@mikro-orm/core';
import type { TarnPool } from '../drivers/knex.ts';
import type { Kysely, RawConnection } from '../drivers/kysely.ts';
import { activeQueryOf, queueOf, type PgClient, type PgPool } from '../drivers/pg.ts';
import { consistingOf, startingWith } from '../sql/statement-patterns.ts';
import type { Statement } from '../sql/statement.ts';
import { recordOf, type DriverTransaction } from '../transactions/state/transaction-record.ts';
import { driverPoolOf } from './native-client.ts';
import { interceptCommands } from './transaction-commands.ts';

/** A statement that follows a commit on the same connection, in a transaction of its own. Nobody waits for it. */
export interface FollowUp {
  /** Must select `pg_backend_pid() as pid`. */
  readonly sql: string;
  /** Called if the commit has returned no error, before its caller resumes. */
  readonly onCommit: () => void;
  /** Called after `onCommit`, when the statement has ended. */
  readonly onEnd: (error: Error | null) => void;
}

/** Called once the commit is sent. Null leaves the connection alone. */
type FollowUpOf = () => FollowUp | null;

type DriverPool = Pick<PgPool, '_clients'> & Pick<TarnPool<PgClient>, 'used'>;

const commitText = consistingOf(/commit/);
const insertText = startingWith(/insert /);

/**
 * Whether a client talks to the server itself, which a pooler's made-up backend PID rules out. Some poolers hand the
 * server to another client after the first reply, and that client would get the second.
 */
const isDirect = new WeakMap<PgClient, boolean>();

/**
 * Sends a statement in the round trip of this transaction's commit. `pg` 8 sends a query only after the reply to the
 * previous one, and neither Kysely nor knex can add a statement to a commit. Does nothing if a target is missing, or
 * if the commit has a follow-up already. A target is missing with the application's own Kysely instance, `pg-native`,
 * `pg`'s `pipeline` option, or instrumentation that delays or rewrites the commit.
 */
export async function followCommit(
  em: EntityManager,
  transaction: DriverTransaction,
  followUpOf: FollowUpOf,
): Promise<void> {
  const record = recordOf(transaction);
  const pool: DriverPool | undefined = await driverPoolOf(em);
  const sendCommit = <T>(send: () => T) => sendFollowed(pool, commitText, followUpOf, send);
  if (pool?.used !== undefined) {
    record.shared.aroundCommit ??= sendCommit;
    return interceptCommands(record);
  }

  const connection = pool && (await connectionOf(transaction as Kysely));
  if (connection !== undefined) {
    record.shared.aroundCommit ??= commit => whileIntercepting(connection, sendCommit, commit);
    interceptCommands(record);
  }
}

/** Like `followCommit`, for an insert that commits by itself. */
export async function followInsert<R>(
  em: EntityManager,
  insert: Statement<R>,
  followUpOf: FollowUpOf,
): Promise<Statement<R>> {
  const pool = await driverPoolOf(em);

  return { ...insert, aroundAutocommit: send => sendFollowed(pool, insertText, followUpOf, send) };
}

async function connectionOf(transaction: Kysely): Promise<RawConnection | undefined> {
  try {
    return await transaction.getExecutor().provideConnection(async connection => connection);
  } catch {
    // The transaction has ended, which its commit reports.
    return undefined;
  }
}

/** Kysely sends a commit asynchronously, after the statements that are queued on its connection. */
async function whileIntercepting(
  connection: RawConnection,
  sendCommit: <T>(send: () => T) => T,
  commit: () => Promise<unknown>,
): Promise<unknown> {
  // oxlint-disable-next-line typescript/unbound-method
  const { executeQuery } = connection;
  const intercept: typeof executeQuery = (query, options) => {
    const send = () => executeQuery.call(connection, query, options);
    if (query.sql !== 'commit') {
      return send();
    }

    restore();
    return sendCommit(send);
  };
  // After the commit, the connection may belong to another transaction.
  const restore = () => {
    if (connection.executeQuery === intercept) connection.executeQuery = executeQuery;
  };

  connection.executeQuery = intercept;
  try {
    return await commit();
  } finally {
    restore();
  }
}

/**
 * Kysely hides its `pg` client, so the client is recognized by the query that `send` starts on it. That also rules out
 * instrumentation that sends something else first: the follow-up would then run inside the transaction.
 */
function sendFollowed<T>(pool: DriverPool | undefined, expected: RegExp, followUpOf: FollowUpOf, send: () => T): T {
  const idle = (pool?._clients ?? pool?.used?.map(({ resource }) => resource) ?? []).filter(canFollow);

  // One write for both. A server that exits with unread input resets the connection, which can discard its last reply.
  idle.forEach(({ connection }) => connection.stream.cork!());
  try {
    const result = send();
    const client = idle.find(each => expected.test(activeQueryOf(each)?.text ?? '') && queueOf(each)!.length === 0);
    const followUp = client && followUpOf();
    if (followUp) {
      follow(client, followUp);
    }

    return result;
  } finally {
    idle.forEach(({ connection }) => connection.stream.uncork!());
  }
}

function canFollow(client: PgClient): boolean {
  return (
    client.readyForQuery === true &&
    isDirect.get(client) !== false &&
    // In pipeline mode, a later query would get ahead of the follow-up in `pg`'s queue, and receive its reply.
    !client.pipeline &&
    client.constructor.Query !== undefined &&
    client.connection?.stream?.cork !== undefined &&
    queueOf(client) !== undefined
  );
}

/**
 * The follow-up is a message of its own, so the server flushes the commit's reply before it begins. It bypasses
 * `client.query()`, whose `query_timeout` could remove it from the queue although its reply is still to come.
 */
function follow(client: PgClient, { sql, onCommit, onEnd }: FollowUp): void {
  const { connection } = client;
  let hasFailed = false;
  const onError = () => void (hasFailed = true);
  const query = new client.constructor.Query!({
    text: sql,
    callback: (error, result) => {
      if (!error) isDirect.set(client, Number(result?.rows[0]?.pid) === client.processID);
      if (!hasFailed) onEnd(error);
    },
  });

  // A connection's first follow-up waits for the commit's reply, and finds out whether later ones have to.
  const isPipelined = isDirect.has(client);
  if (isPipelined) {
    query.submit(connection);
    query.submit = () => null;
  }

  connection.once('errorMessage', onError);
  connection.prependOnceListener('readyForQuery', () => {
    connection.off('errorMessage', onError);
    // At the front, because the rollback of a failed commit may be queued already.
    if (isPipelined || !hasFailed) queueOf(client)!.unshift(query);
    if (!hasFailed) onCommit();
  });
}
