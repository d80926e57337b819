import { expect, test } from '@jest/globals';
import type { Attempt } from '../../../src/core/contracts/attempt.ts';
import { aClaim, anExecutor, aSubmission, useJobs, type TestJobs } from '../../support/builders.ts';
import { forEachDriver, isMysql } from '../../support/orm.ts';
import { aDueJob, aRunningJob, keyOf, outcomes, succeeded } from './given.ts';
import { StatementLog } from './statement-log.ts';

interface Call {
  readonly call: string;
  readonly ask: (on: TestJobs, attempt: Attempt) => Promise<unknown>;
}

/** Every call on a running job whose statements must not touch the payload. */
const withoutPayload: Call[] = [
  { call: 'get', ask: ({ store }, attempt) => store.get(keyOf(attempt)) },
  { call: 'attempts', ask: ({ store }, attempt) => store.attempts(keyOf(attempt)) },
  { call: 'status', ask: ({ store }, attempt) => store.status([attempt]) },
  { call: 'running', ask: ({ store }) => store.running({ executorId: 'executor-1', unleased: true, limit: 10 }) },
  { call: 'claim that starts nothing', ask: ({ store }) => store.claim(aClaim({ limit: 0 })) },
  { call: 'progress', ask: ({ store }, attempt) => store.progress([{ ...attempt, value: 50, message: 'half' }]) },
  {
    call: 'progress of a stale attempt',
    ask: ({ store }, attempt) => store.progress([{ ...attempt, attempt: 2, value: 1, message: null }]),
  },
  ...Object.entries(outcomes).map(([outcome, settle]) => ({
    call: `settle as ${outcome}`,
    ask: ({ store }: TestJobs, attempt: Attempt) =>
      store.settle([settle(attempt), succeeded({ ...attempt, token: 'stale' })]),
  })),
  { call: 'release', ask: ({ store }, attempt) => store.release([attempt]) },
  {
    call: 'recover',
    ask: ({ store }, attempt) => store.recover([attempt], { requeue: 'declared', reason: 'shutdown' }),
  },
  { call: 'cancel', ask: ({ store }, attempt) => store.cancel(keyOf(attempt), { reason: 'not needed' }) },
  { call: 'retry', ask: ({ store }, attempt) => store.retry(keyOf(attempt), {}) },
  { call: 'markSucceeded', ask: ({ store }, attempt) => store.markSucceeded(keyOf(attempt), { resultRef: null }) },
  { call: 'runNow', ask: ({ store }, attempt) => store.runNow(keyOf(attempt)) },
  { call: 'register', ask: ({ store }) => store.register(anExecutor()) },
  { call: 'retire', ask: ({ store }) => store.retire('executor-1') },
];

const withPayload: Call[] = [
  { call: 'submit', ask: ({ store }) => store.submit([aSubmission()]) },
  {
    call: 'submit of several',
    ask: ({ store }) => store.submit([aSubmission({ uniqueKey: 'k' }), aSubmission({ uniqueKey: 'k' })]),
  },
  { call: 'claim', ask: async on => (await aDueJob(on), on.store.claim(aClaim())) },
  { call: 'tryStart', ask: async on => on.store.tryStart(await aDueJob(on), 'executor-1') },
];

const databaseClock =
  /\b(now|date|time|datetime|julianday|unixepoch|strftime|clock_timestamp|statement_timestamp|transaction_timestamp|timeofday|age)\s*\(|\b(current_date|current_time|current_timestamp|localtime|localtimestamp)\b|'(now|today)'/i;

forEachDriver(driver => {
  const log = new StatementLog();
  const on = useJobs(driver, log.options);

  test.each(withoutPayload)('$call reads and writes no payload', async ({ ask }) => {
    const attempt = await aRunningJob(on, { payload: 'a text of the payload' });

    const statements = await log.of(() => ask(on, attempt));

    expect(statements).not.toHaveLength(0);
    expect(
      statements.filter(statement =>
        /payload(?!_override is not null)|\bj\.\*|select \* from "?`?(public"?\."?)?durable_job/.test(statement),
      ),
    ).toEqual([]);
  });

  test.each([...withoutPayload, ...withPayload])("$call never asks for the database's time", async ({ ask }) => {
    const attempt = await aRunningJob(on);

    const statements = await log.of(() => ask(on, attempt));

    expect(statements).not.toHaveLength(0);
    expect(statements.filter(statement => databaseClock.test(statement))).toEqual([]);
  });

  // MySQL's transactions begin with a locking read.
  if (!isMysql(driver)) {
    test.each([...withoutPayload, ...withPayload])('$call begins each transaction with a write', async ({ ask }) => {
      const attempt = await aRunningJob(on);

      const statements = (await log.of(() => ask(on, attempt))).filter(statement => !/^(pragma|set) /i.test(statement));

      const afterBegin = statements.filter((_, index) => /^begin/i.test(statements[index - 1] ?? ''));
      expect(
        afterBegin.filter(statement => !/^(commit|update|insert|with .*\b(update|insert) )/is.test(statement)),
      ).toEqual([]);
    });
  }

  test('an idle claim is one plain read', async () => {
    await aRunningJob(on);

    const statements = await log.of(() => on.store.claim(aClaim()));

    expect(statements).toHaveLength(1);
    expect(statements[0]).toMatch(/\bwith recursive/);
    expect(statements[0]).not.toMatch(/for update|update "/i);
  });

  test.each<[call: string, ask: (store: TestJobs['store']) => Promise<unknown[]>]>([
    ['progress', store => store.progress([])],
    ['status', store => store.status([])],
    ['settle', store => store.settle([])],
    ['release', store => store.release([])],
    ['recover', store => store.recover([], { requeue: 'always', reason: 'shutdown' })],
  ])('%s with empty input sends no SQL', async (_, ask) => {
    const statements = await log.of(async () => expect(await ask(on.store)).toEqual([]));

    expect(statements).toEqual([]);
  });

  test('the number of statements does not grow with the batch size', async () => {
    // MySQL's session settings are sent or not, depending on whether the previous call's connection is still held.
    const sent = async (call: () => Promise<unknown>) =>
      (await log.of(call)).filter(each => !each.startsWith('set @')).length;
    const count = async (size: number) => {
      const attempts: Attempt[] = [];
      for (let index = 0; index < size; index++) attempts.push(await aRunningJob(on));
      const reports = attempts.map(attempt => ({ ...attempt, value: 10, message: null }));
      const half = attempts.slice(size / 2);
      const otherHalf = attempts.slice(0, size / 2);

      return [
        await sent(() => on.store.progress(reports)),
        await sent(() => on.store.status(attempts)),
        await sent(() => on.store.settle(half.map(attempt => succeeded(attempt)))),
        await sent(() => on.store.recover(otherHalf, { requeue: 'never', reason: 'shutdown' })),
        await sent(() => on.store.resurrectAll(otherHalf.map(keyOf), {})),
        await sent(() => on.store.cancelAll(otherHalf.map(keyOf), {})),
      ];
    };

    expect(await count(20)).toEqual(await count(2));
  });
});
