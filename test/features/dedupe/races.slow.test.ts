import { beforeEach, expect, test } from '@jest/globals';
import type { EntityManager } from '@mikro-orm/core';
import type { Session } from '../../../src/adapter/sql/session.ts';
import { runnerOf, sql, type Run } from '../../../src/adapter/sql/statement.ts';
import { Merges } from '../../../src/adapter/store/dedupe.ts';
import { dedupeHashOf } from '../../../src/core/job/dedupe.ts';
import { scopeHash } from '../../../src/core/job/option-checks.ts';
import type { Submission } from '../../../src/core/job/submission.ts';
import { NotificationChannel } from '../../../src/core/rules/notification-channel.ts';
import { jobEntities } from '../../../src/entities/index.ts';
import type { Jobs } from '../../../src/jobs.ts';
import { succeeded } from '../../adapter/store/given.ts';
import { latch } from '../../executor/support/latch.ts';
import { adapterOf } from '../../support/adapter.ts';
import { useJobs } from '../../support/builders.ts';
import { forEachConcurrentDriver } from '../../support/concurrent-drivers.ts';
import { countLockWaits } from '../../support/lock-waits.ts';
import { closeOrm, dbNameOf, isMysql, openOrm } from '../../support/orm.ts';
import { until } from '../../support/until.ts';
import { active, change, Queue, replacing, waiting } from './queue.ts';
import { commitUnmerged } from './unmerged.ts';

/** The statements of a merge, in order. */
const steps = {
  readAwaiting: /j\.dedupe_hash in \(/,
  lockByKey: /as row_version from .* force index/,
  readHolder: /j\.unique_hash in \(/,
  delete: /delete from|as is_parent.*\brevision = /s,
  write: /with unchanged as materialized|update json_table|set unique_hash = /,
};

forEachConcurrentDriver(driver => {
  const on = useJobs(driver);
  let q: Queue<Jobs>;
  beforeEach(async () => void (q = await Queue.on(on.orm)));

  /** Commits a job, and stops its merge before a statement. */
  async function pausedMerge(submission: Submission, before: RegExp) {
    await commitUnmerged(on.orm, q.clock, [submission]);
    const { dialect, session: own } = adapterOf(on.orm.em as EntityManager, q.clock);
    const [paused, resumed] = [latch<Run>(), latch()];
    const pausing = (run: Run): Run => {
      return runnerOf(async statement => {
        if (before.test(statement.sql)) {
          paused.open(run);
          await resumed.opened;
        }
        return run(statement);
      });
    };
    const session: Session = {
      tables: own.tables,
      isTransaction: false,
      read: own.read,
      write: own.write,
      atomically: work => own.atomically(run => work(pausing(run))),
      inTransaction: em => own.inTransaction(em),
    };
    const merges = new Merges({
      session,
      dialect,
      clock: q.clock,
      hints: new NotificationChannel(q.log),
      logger: q.log,
    });
    const merged = merges.afterCommit([dedupeHashOf(submission)!], []);
    const run = await Promise.race([paused.opened, merged.then(() => null)]);
    if (run === null) throw new Error(`The merge sent no statement that matches ${before.source}.`);

    return { run, resume: () => (resumed.open(), merged) };
  }

  test('a holder that starts during a merge is not replaced', async () => {
    const id = await q.submit(1, replacing);
    const merge = await pausedMerge(change(2, replacing), steps.delete);

    expect(await q.tryStart(id)).not.toBeNull();
    await merge.resume();

    expect(await q.ofKey()).toEqual(['running:1', 'awaiting:2']);
    expect(q.log.troubles).toEqual([]);
  });

  test('a holder that is cancelled during a merge leaves the key to its replacement', async () => {
    const id = await q.submit(1, replacing);
    const merge = await pausedMerge(change(2, replacing), steps.delete);

    await on.orm.em.fork().execute(
      `update durable_job set state = 'cancelled', finished_at = 1, unique_hash = null, revision = revision + 1
         where scope_hash = ? and id = ?`,
      [scopeHash(''), id],
    );
    await merge.resume();

    expect(await q.ofKey()).toEqual(['queued:2']);
    expect(await q.jobs.get(id)).toMatchObject({ state: 'cancelled' });
  });

  test('the cancel of an awaiting job waits for its merge, and is not undone by it', async () => {
    const submission = change(1, waiting);
    const merge = await pausedMerge(submission, steps.readHolder);

    let isAnswered = false;
    const cancelled = q.jobs.cancel(submission.id).finally(() => (isAnswered = true));
    await until(async () => isAnswered || (await countLockWaits(on.orm)) > 0);
    await merge.resume();

    expect(await cancelled).toBe('cancelled');
    expect(await q.jobs.get(submission.id)).toMatchObject({ state: 'cancelled' });
    expect(q.log.troubles).toEqual([]);
  });

  // MySQL has no lock for a key, so a merge holds none before it has read the jobs.
  test.each<keyof typeof steps>(isMysql(driver) ? ['readHolder'] : ['readAwaiting', 'readHolder'])(
    'merges of a key run one at a time, and one that is frozen before %s delays no commit for long',
    async step => {
      const frozen = await pausedMerge(change(1, waiting), steps[step]);
      const other = { ...waiting, key: 'page-2' };

      await q.jobs.submit([change(2, waiting), change(1, other)]);
      await q.sweep();

      expect([await q.ofKey(), await q.ofKey('page-2')]).toEqual([['awaiting:1', 'awaiting:2'], ['queued:1']]);
      expect(q.log.troubles).toEqual(['merge_failed']);
      if (driver === 'postgresql') {
        const timeout = await frozen.run(sql`select current_setting('idle_in_transaction_session_timeout') as timeout`);
        expect(timeout).toEqual([{ timeout: '15s' }]);
      }

      await frozen.resume();
      await q.sweep();
      expect(await q.ofKey()).toEqual(['queued:1']);
    },
  );

  if (isMysql(driver)) {
    test('a merge leaves alone the jobs that another has queued since it read them', async () => {
      const late = await pausedMerge(change(1, waiting), steps.lockByKey);

      await q.submit(2, waiting);
      await late.resume();

      expect([await q.ofKey(), q.log.troubles]).toEqual([['queued:1'], []]);
    });

    test("a merge restores its connection's lock timeout, also when it fails", async () => {
      const orm = await openOrm(driver, jobEntities, { dbName: dbNameOf(on.orm), pool: { min: 1, max: 1 } });
      await orm.em.execute('set innodb_lock_wait_timeout = 77');
      const { jobs, log } = await Queue.on(orm);
      const frozen = await pausedMerge(change(1, waiting), steps.readHolder);

      await jobs.submit(change(2, waiting));
      await frozen.resume();

      expect(log.troubles).toEqual(['merge_failed']);
      expect(await orm.em.execute(`select concat(@@innodb_lock_wait_timeout) as s`)).toEqual([{ s: '77' }]);
      await closeOrm(orm);
    });
  }

  test("a merge gives up on a key that an open transaction has taken with while: 'active'", async () => {
    // On MySQL, reusing an earlier test's key would lock a gap of the unique index, and block the submit.
    const key = 'unused';
    const em = on.orm.em.fork();
    await em.begin();
    await q.jobs.stage(em, change(1, { key }));

    await q.submit(2, { ...waiting, key });
    await em.rollback();
    expect([await q.ofKey(key), q.log.troubles]).toEqual([['awaiting:2'], ['merge_failed']]);

    await q.sweep();
    expect(await q.ofKey(key)).toEqual(['queued:2']);
  });

  test('a holder is settled although the merge after it fails, and the sweep queues the next job', async () => {
    const attempt = await q.running(1, waiting);
    const frozen = await pausedMerge(change(2, waiting), steps.write);

    expect(await q.jobs.store.settle([succeeded(attempt)])).toEqual([{ answer: 'settled', state: 'succeeded' }]);
    await frozen.resume();
    expect(await q.ofKey()).toEqual(['awaiting:2']);

    await q.sweep();
    expect(await q.ofKey()).toEqual(['queued:2']);
  });

  test("a merge is repeated if a job with while: 'active' takes the key first", async () => {
    const merge = await pausedMerge(change(1, waiting), steps.write);

    await q.submit(2, active);
    await merge.resume();

    expect(await q.ofKey()).toEqual(['queued:2']);
    expect(q.log.troubles).toEqual([]);
  });

  test('an open transaction that has staged a job blocks neither its key nor the start of the holder', async () => {
    const em = on.orm.em.fork();
    await em.begin();
    await q.jobs.stage(em, change(2, replacing));

    await q.running(1, replacing);
    await em.commit();

    expect((await q.ofKey()).sort()).toEqual(['awaiting:2', 'running:1']);
    expect(q.log.troubles).toEqual([]);
  });

  test('a job is not lost to an awaiting one that an open transaction has cancelled', async () => {
    await q.running(1, waiting);
    const id = await q.submit(2, waiting);
    const em = on.orm.em.fork();
    await em.begin();
    await q.jobs.in(em).cancel(id);

    await q.submit(3, waiting);
    await em.commit();

    expect(await q.ofKey()).toEqual(['running:1', 'awaiting:3']);
  });
});
