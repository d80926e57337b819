import { expect, test } from '@jest/globals';
import type { Attempt } from '../../../src/core/contracts/attempt.ts';
import { scopeHash } from '../../../src/core/job/scope.ts';
import { useJobs } from '../../support/builders.ts';
import { forEachDriver } from '../../support/orm.ts';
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
} from './given.ts';
import { changesOf, now } from './half-way.ts';
import { StatementLog } from './statement-log.ts';

// A success that has nothing to tell is settled where the job was when it started. What has moved since is found by its key.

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

  if (driver === 'postgresql') {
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
