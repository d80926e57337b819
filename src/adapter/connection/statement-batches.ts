import type { EntityManager } from '@mikro-orm/core';
import type { RawConnection } from '../drivers/kysely.ts';
import { kyselyConnectionOf, ormConnectionOf } from '../drivers/mikro-orm.ts';
import type { PgCallback, PgPool, PgResult } from '../drivers/pg.ts';
import { nativeClientOf } from '../patches/native-client.ts';
import type { RunBatch } from '../sql/session.ts';
import type { Row, Statement } from '../sql/statement.ts';
import type { PreparedStatements } from './prepared-statements.ts';
import { hiding, isHiddenCall } from './query-log.ts';
import { onConnection, sendQuery, sqlAfterOnQuery } from './raw-queries.ts';
import { runOn, withErrorMapping } from './run.ts';

interface SendBatch extends Pick<RunBatch, 'buildsOnConnection'> {
  /** @param onAcquired called once a connection is acquired. If it throws, nothing is sent. */
  run(build: () => readonly Statement[], onAcquired?: () => void): Promise<Row[]>;
}

/**
 * Sends two or more statements to PostgreSQL in one message, and returns the rows of the last. The
 * server runs them in one transaction and commits it without waiting for the client, also behind a connection pooler.
 * Null if the driver can't return the rows, as with an application-supplied Kysely.
 */
export async function batchSenderOf(em: EntityManager, prepared: PreparedStatements | null): Promise<SendBatch | null> {
  if (ormConnectionOf(em).getClient === undefined) {
    // MikroORM 6 returns the rows of each statement, and checks out the connection inside the call.
    const run: SendBatch['run'] = async (build, onAcquired) => {
      onAcquired?.();
      const send = hiding(runOn(em, undefined, null), isHiddenCall(em, onAcquired));
      const whole = joined(build());
      return withErrorMapping(
        em,
        () => whole,
        async () => (await send(whole)).at(-1) as unknown as Row[],
      );
    };
    return { run, buildsOnConnection: false };
  }

  const connection = kyselyConnectionOf(em);
  const Query = ((await nativeClientOf(em)) as PgPool | undefined)?.Client?.Query;
  if (connection === null || Query === undefined) {
    return null;
  }

  // Kysely drops the rows of a query with several statements, so they are taken from `pg`'s callback.
  const send = (raw: RawConnection, { sql, params }: Statement) => {
    const text = em.getPlatform().formatQuery(sql, params);
    return new Promise<Row[]>((resolve, reject) => {
      const callback: PgCallback<PgResult[]> = (error, results) =>
        error ? reject(error) : resolve(results.at(-1)!.rows);
      sendQuery(raw, new Query({ text, callback }), reject);
    });
  };

  const run: SendBatch['run'] = (build, onAcquired) => {
    let statements: readonly Statement[] = [];
    const batch = () => {
      const whole = joined((statements = build()));
      return { ...whole, sql: sqlAfterOnQuery(em, whole), isHidden: isHiddenCall(em, onAcquired) };
    };

    return withErrorMapping(
      em,
      () => joined(statements),
      () =>
        onConnection(em, connection, batch, { onAcquired }, (raw, whole) => {
          // Text that the application's `onQuery` hook adds would be missing from prepared statements.
          return prepared?.sendBatch && whole.sql === joined(statements).sql
            ? prepared.sendBatch(raw, statements, calls => send(raw, joined(calls)))
            : send(raw, whole);
        }),
    );
  };
  return { run, buildsOnConnection: true };
}

function joined(statements: readonly Statement[]): Statement {
  return { sql: statements.map(({ sql }) => sql).join(';'), params: statements.flatMap(({ params }) => params) };
}
