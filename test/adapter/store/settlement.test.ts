import { describe, expect, test } from '@jest/globals';
import type { Attempt } from '../../../src/core/contracts/attempt.ts';
import { scopeHash } from '../../../src/core/job/option-checks.ts';
import { useJobs } from '../../support/builders.ts';
import { forEachDriver, isMysql } from '../../support/orm.ts';
import {
  aDueJob,
  aRunningJob,
  deleteAttempts,
  keyOf,
  setColumns,
  someRunningJobs,
  start,
  stored,
  succeeded,
  type StoredRow,
} from './given.ts';
import { changesOf, now } from './half-way.ts';
import { StatementLog } from './statement-log.ts';

// Successes take a fast path. It leaves cancelled, locked and moved jobs to the general path.

const plain = (attempt: Attempt) => succeeded(attempt, { resultRef: null });

forEachDriver(driver => {
  const log = new StatementLog();
  const on = useJobs(driver, log.options);

  test('a plain success writes exactly the expected job and attempt rows', async () => {
    const attempt = await aRunningJob(on);

    expect(await changesOf(on, attempt, () => on.store.settle([plain(attempt)]))).toEqual({
      job: { state: 'succeeded', finished_at: now, attempt_token: null, executor_id: null, revision: 3 },
      attempts: [{ state: 'succeeded', ended_at: now }],
    });
  });

  test('each attempt in a batch is settled according to its current status', async () => {
    const attempts = await someRunningJobs(on, 8);
    const [cancelled, stale, moved, recovered, written, ...others] = attempts as [
      Attempt,
      Attempt,
      Attempt,
      Attempt,
      Attempt,
    ];
    await on.store.cancel(keyOf(cancelled), {});
    await setColumns(on.orm, stale, { attempt_token: 'of the next attempt', attempt_count: 2 });
    await on.store.progress([{ ...moved, value: 50, message: null }]);
    await on.store.recover([recovered], { requeue: 'never', reason: 'shutdown' });
    // As 0.1.0 left it: only the attempt's row has the time of the start.
    await setColumns(on.orm, written, { started_at: null, progress: 1 });
    await on.orm.em.fork().execute('update durable_job_attempt set started_at = 5 where job_id = ?', [written.id]);

    const answers = await on.store.settle(attempts.map(plain));

    const settled = { answer: 'settled', state: 'succeeded' };
    expect(answers).toEqual([
      { answer: 'settled', state: 'cancelled' },
      { answer: 'lost' },
      settled,
      { answer: 'lost' },
      settled,
      ...others.map(() => settled),
    ]);
    expect((await stored(on, written)).attempts).toMatchObject([{ state: 'succeeded', started_at: 5 }]);
    expect(await on.store.settle(attempts.slice(4).map(plain))).toEqual(attempts.slice(4).map(() => settled));
  });

  test('an attempt row left by a manually deleted job does not block the batch', async () => {
    const attempts = await someRunningJobs(on, 3);
    await deleteAttempts(on.orm, attempts[1]!);
    await on.orm.em.fork().execute(
      `insert into durable_job_attempt (scope_hash, job_id, ordinal, token, executor_id, state, progress, started_at, ended_at)
       values (?, ?, 1, 'of another job', 'executor-0', 'failed', 70, 5, 6)`,
      [scopeHash(''), attempts[1]!.id],
    );

    expect(await on.store.settle(attempts.map(plain))).toEqual(
      attempts.map(() => ({ answer: 'settled', state: 'succeeded' })),
    );

    expect((await stored(on, attempts[1]!)).attempts).toMatchObject([
      { token: attempts[1]!.token, state: 'succeeded', progress: 0, started_at: on.clock.now() },
    ]);
  });

  test('a job deleted on success leaves no dependency rows', async () => {
    const parent = await aRunningJob(on);
    const child = await aDueJob(on, { keep: 'nothing', after: [keyOf(parent)] });
    await on.store.settle([plain(parent)]);

    await on.store.settle([plain(await start(on, child))]);

    expect(await on.store.get(child)).toBeNull();
    expect(await on.orm.em.fork().execute('select * from durable_job_dependency')).toEqual([]);
  });

  test.each([
    ['job', ['succeeded']],
    ['nothing', []],
  ] as const)('keeping %s, an existing attempt row does not stay running', async (keep, states) => {
    const attempt = await aRunningJob(on, { keep });
    await on.store.progress([{ ...attempt, value: 0, message: null }]);

    await on.store.settle([plain(attempt)]);

    expect((await stored(on, attempt)).attempts.map(({ state }) => state)).toEqual(states);
  });

  test.each(['job', 'nothing'] as const)('when a success keeps %s, an earlier cancel wins', async keep => {
    const attempt = await aRunningJob(on, { keep });
    await on.store.cancel(keyOf(attempt), {});

    expect(await on.store.settle([plain(attempt)])).toEqual([{ answer: 'settled', state: 'cancelled' }]);
  });

  describe.each(['everything', 'job', 'nothing'] as const)('with keep: %s', keep => {
    /** Settles one success, and returns the job's rows without what differs between any two jobs. */
    async function rowsAfter(given: Parameters<typeof succeeded>[1], isReported: boolean, path: 'fast' | 'general') {
      const attempt = await aRunningJob(on, { keep, uniqueKey: 'k' });
      if (isReported) await on.store.progress([{ ...attempt, value: 50, message: 'half' }]);
      const settlement = succeeded(attempt, given);

      // A batch that settles an attempt twice takes the general path.
      const [result] = await on.store.settle(path === 'fast' ? [settlement] : [settlement, settlement]);

      expect(result).toEqual({ answer: 'settled', state: 'succeeded' });
      const comparable = (row: StoredRow) =>
        Object.fromEntries(
          Object.entries(row)
            .filter(([column]) => !['id', 'job_id', 'token', 'created_at'].includes(column))
            .map(([column, value]) => [
              column,
              column.endsWith('_at') && value !== null ? Number(value) - on.clock.now() : value,
            ]),
        );
      const { job, attempts } = await stored(on, attempt);
      return { job: job && comparable(job), attempts: attempts.map(comparable) };
    }

    test.each([
      ['a result', { resultRef: 'mail/"1"' }],
      ['an empty result', { resultRef: '' }],
      ['a result and progress', { resultRef: '1', progress: { value: 90, message: 'sent' } }],
      ['progress without a message', { resultRef: null, progress: { value: 100, message: null } }],
      ['low progress', { resultRef: null, progress: { value: 10, message: '' } }],
    ])('a success with %s leaves the same rows on the fast path and the general path', async (_, given) => {
      for (const isReported of [false, true]) {
        expect(await rowsAfter(given, isReported, 'fast')).toEqual(await rowsAfter(given, isReported, 'general'));
      }
    });

    test('so does a plain success, except that the fast path can leave the attempt in the job’s row', async () => {
      const given = { resultRef: null };
      const general = await rowsAfter(given, false, 'general');

      expect(await rowsAfter(given, false, 'fast')).toEqual(
        keep === 'job' ? { job: { ...general.job, executor_id: 'executor-1' }, attempts: [] } : general,
      );
      expect(await rowsAfter(given, true, 'fast')).toEqual(await rowsAfter(given, true, 'general'));
    });
  });

  test('successes with results, also after a progress report, take no more statements than plain ones', async () => {
    const [first, ...others] = await someRunningJobs(on, 4);
    await on.store.progress([{ ...others[0]!, value: 50, message: null }]);
    const plainStatements = await log.of(() => on.store.settle([plain(first!)]));

    const statements = await log.of(() =>
      on.store.settle(others.map(attempt => succeeded(attempt, { resultRef: attempt.id }))),
    );

    // MySQL looks for children of every job that has changed since its start.
    expect(statements).toHaveLength(plainStatements.length + (isMysql(driver) ? 1 : 0));
    for (const attempt of others) {
      const written = { state: 'succeeded', result_ref: attempt.id };
      expect(await stored(on, attempt)).toMatchObject({ job: written, attempts: [written] });
    }
  });

  if (driver === 'postgresql') {
    test("with keep: 'job', a reported attempt ends even if its job is back at the row id of its start", async () => {
      const em = on.orm.em.fork();
      await em.execute('truncate durable_job cascade');
      const attempt = await aRunningJob(on, { keep: 'job' });
      const rowId = () => em.execute('select ctid::text from durable_job where id = ?', [attempt.id]);
      const atStart = await rowId();
      await aDueJob(on);
      await on.store.progress([{ ...attempt, value: 50, message: null }]);
      // Rewrites the table without its dead rows. Unlike `vacuum`, it doesn't depend on other open transactions.
      await em.execute('alter table durable_job alter column priority type integer using priority + 0');
      expect(await rowId()).toEqual(atStart);

      await on.store.settle([plain(attempt)]);

      expect((await stored(on, attempt)).attempts).toMatchObject([{ state: 'succeeded' }]);
    });

    test('a batch of plain successes takes one statement', async () => {
      const attempts = await someRunningJobs(on, 20);

      const statements = await log.of(() => on.store.settle(attempts.map(plain)));

      expect(statements).toEqual([expect.stringContaining('ctid')]);
    });

    test('settling does not wait for locks: a locked job is reported as locked, or settled once it is free', async () => {
      const attempts = await someRunningJobs(on, 3);
      const other = on.orm.em.fork();
      await other.begin();
      await other.execute('update durable_job set cancel_requested_at = 1 where id = ?', [attempts[1]!.id]);

      const answers = await on.store.settle(attempts.map(plain));
      await other.commit();

      const settled = { answer: 'settled', state: 'succeeded' };
      expect(answers).toEqual([settled, { answer: 'locked' }, settled]);
      expect(await on.store.settle([plain(attempts[1]!)])).toEqual([{ answer: 'settled', state: 'cancelled' }]);
    });
  }
});
