import { beforeAll } from '@jest/globals';
import { IsolationLevel } from '@mikro-orm/core';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { NotificationChannel } from '../../../src/core/rules/notification-channel.ts';
import { OwnConnections, preparedStatementsOf } from '../../../src/adapter/connection/own-connections.ts';
import { OwnSession, TransactionSession } from '../../../src/adapter/connection/sessions.ts';
import { HeldAttempts } from '../../../src/adapter/store/held-attempts.ts';
import { MikroOrmJobStore } from '../../../src/adapter/store/job-store.ts';
import type { SqlDialect } from '../../../src/adapter/sql/dialect.ts';
import { sqlDialectOf } from '../../../src/adapter/sql/sql-dialect-of.ts';
import { CreationClock } from '../../../src/core/basics/clock.ts';
import { consoleLogger } from '../../../src/core/basics/logger.ts';
import { openJobs, useJobs, whenMade, type TestJobs } from '../../support/builders.ts';
import type { Driver } from '../../support/orm.ts';

export { untilBlocked } from '../../support/lock-waits.ts';

/**
 * `Jobs` instances that simulate several processes on one database, each with its own connections. Each test starts
 * empty.
 */
export function useSeveralJobs(driver: Driver, count: number): TestJobs[] {
  const all = [useJobs(driver, { file: true })];

  for (let index = 1; index < count; index++) {
    let opened: TestJobs;
    beforeAll(async () => void (opened = await openJobs(all[0]!)));
    all.push(whenMade(driver, () => opened));
  }

  return all;
}

/** Races two calls. Their order, and the number of event loop turns between them, vary with the round. */
export async function race<A, B>(round: number, a: () => Promise<A>, b: () => Promise<B>): Promise<[A, B]> {
  const turns = Math.floor(round / 2) % 5;
  const late = async <T>(call: () => Promise<T>) => {
    for (let turn = 0; turn < turns; turn++) await nextTurn();
    return call();
  };

  if (round % 2 === 0) return Promise.all([a(), late(b)]);
  const [second, first] = await Promise.all([b(), late(a)]);
  return [first, second];
}

/** Calls a function for each item, with limited concurrency. */
export async function inParallel<T, R>(
  items: readonly T[],
  atOnce: number,
  call: (item: T, index: number) => Promise<R>,
): Promise<R[]> {
  const results: R[] = [];
  const entries = items.entries();
  const worker = async () => {
    for (const [index, item] of entries) results[index] = await call(item, index);
  };
  await Promise.all(Array.from({ length: atOnce }, worker));

  return results;
}

/** A transaction that stays open until the test ends it, with the store inside it. */
export async function openTransaction({ driver, orm, clock }: TestJobs) {
  const em = orm.em.fork();
  await em.begin(driver !== 'sqlite' ? { isolationLevel: IsolationLevel.READ_COMMITTED } : {});
  const store = new MikroOrmJobStore({
    session: new TransactionSession(em, preparedStatementsOf(em, sqlDialectOf(em), clock)),
    dialect: sqlDialectOf(em),
    clock,
    creationClock: new CreationClock(clock),
    hints: new NotificationChannel(),
    logger: consoleLogger,
    held: new HeldAttempts(),
  });

  return { em, store, commit: () => em.commit(), rollback: () => em.rollback() };
}

/** A store that runs `change` after its first read of jobs for a transition. */
export function storeInterruptedBy({ orm, clock }: TestJobs, change: () => Promise<unknown>): MikroOrmJobStore {
  const em = orm.em as never;
  const real = sqlDialectOf(em);
  let changing: Promise<unknown> | undefined;
  const dialect: SqlDialect = {
    ...real,
    readJobs: async (...args) => {
      const rows = await real.readJobs(...args);
      await (changing ??= change());
      return rows;
    },
  };

  return new MikroOrmJobStore({
    session: new OwnSession(new OwnConnections(em, dialect, preparedStatementsOf(em, dialect, clock)), Math.random),
    dialect,
    clock,
    creationClock: new CreationClock(clock),
    hints: new NotificationChannel(),
    logger: consoleLogger,
    held: new HeldAttempts(),
  });
}
