import { beforeEach, expect, test } from '@jest/globals';
import { IsolationLevel } from '@mikro-orm/core';
import { randomUUID } from 'node:crypto';
import { dedupeHashOf } from '../../../src/core/job/dedupe.ts';
import type { Submission } from '../../../src/core/job/submission.ts';
import { jobEntities } from '../../../src/entities/index.ts';
import { MergeSweep } from '../../../src/executor/maintenance/sweeps.ts';
import type { Jobs } from '../../../src/jobs.ts';
import { setColumns } from '../../adapter/store/given.ts';
import { sendMail, useJobs } from '../../support/builders.ts';
import { forEachConcurrentDriver } from '../../support/concurrent-drivers.ts';
import { closeOrm, dbNameOf, forEachDriver, isMysql, openOrm, serverUrl } from '../../support/orm.ts';
import { until } from '../../support/until.ts';
import { change, Queue, waiting } from './queue.ts';
import { commitUnmerged } from './unmerged.ts';

/** One job for each of `count` keys, in the order in which they are merged. */
function changes(count: number): Submission[] {
  const all = Array.from({ length: count }, (_, index) => change(index, { ...waiting, key: `page-${index}` }));
  return all.sort((a, b) => (dedupeHashOf(a)! < dedupeHashOf(b)! ? -1 : 1));
}

function again({ dedupe }: Submission): Submission {
  return change(0, { ...waiting, key: dedupe!.key });
}

async function countsOf({ jobs }: Queue): Promise<object> {
  return (await jobs.scope('').counts()).byState;
}

forEachDriver(driver => {
  const on = useJobs(driver);
  let q: Queue<Jobs>;
  beforeEach(async () => void (q = await Queue.on(on.orm)));

  /** Makes the database refuse to delete this job. @returns a function that undoes that */
  async function pin({ id }: Submission): Promise<() => Promise<unknown>> {
    const execute = (statement: string) => on.orm.em.fork().execute(statement);
    if (driver === 'sqlite') {
      await execute(
        `create trigger pin before delete on durable_job when old.id = '${id}' begin select raise(abort, 'pinned'); end`,
      );
      return () => execute('drop trigger if exists pin');
    }
    if (isMysql(driver)) {
      await execute(`create trigger pin before delete on durable_job for each row
        if old.id = '${id}' then signal sqlstate '45000' set message_text = 'pinned'; end if`);
      return () => execute('drop trigger if exists pin');
    }

    await execute(`create function pin() returns trigger language plpgsql as 'begin raise exception ''pinned''; end'`);
    await execute(
      `create trigger pin before delete on durable_job for each row when (old.id = '${id}') execute function pin()`,
    );
    return () => execute('drop function if exists pin cascade');
  }

  test("crash recovery, which an executor's start awaits, leaves lost merges to the sweep", async () => {
    await commitUnmerged(on.orm, q.clock, changes(1));

    expect(await q.jobs.store.recoverLapsed(10)).toMatchObject({ hasUnmergedKeys: true });

    expect(await countsOf(q)).toMatchObject({ awaiting: 1 });
  });

  test('the sweep yields between pages, continues behind a key that fails, and then reports that key', async () => {
    const jobs = changes(120);
    const duplicate = again(jobs[0]!);
    await commitUnmerged(on.orm, q.clock, [...jobs, duplicate]);
    const unpin = await pin(duplicate);
    const sweep = new MergeSweep(q.jobs.store);
    const onePage = (pages = 0) => (sweep.request(), sweep.run(() => pages++ === 0));

    try {
      expect([await onePage(), await onePage()]).toEqual(['backlog', 'backlog']);
      expect(await countsOf(q)).toMatchObject({ queued: 99 });

      await expect(onePage()).rejects.toThrow('pinned');
      expect(await countsOf(q)).toMatchObject({ queued: 119, awaiting: 2 });
    } finally {
      await unpin();
    }
  });

  test('health() is degraded while the sweep keeps failing', async () => {
    const duplicate = change(2, waiting);
    await commitUnmerged(on.orm, q.clock, [change(1, waiting), duplicate]);
    const unpin = await pin(duplicate);
    const handlers = [q.jobs.handler(sendMail, () => {})];
    const executor = q.jobs.executor({ handlers, lease: '1h', maintenanceInterval: 100 });
    const isReported = async () => {
      const { status, active } = (await q.jobs.health()).checks.executors;
      const codes = active.flatMap(({ problems = [] }) => problems.map(({ code }) => code));
      return status === 'degraded' && codes.includes('recover_merges_failed');
    };

    try {
      await executor.start();
      await until(isReported);
      await unpin();
      await until(async () => (await q.jobs.get(duplicate.id)) === null);
      await until(async () => !(await isReported()));
    } finally {
      await executor.stop();
      await unpin();
    }

    expect(await q.ofKey()).toEqual(['queued:1']);
    expect(q.log.of('recover_merges_failed')).toHaveLength(1);
  });
});

forEachConcurrentDriver(driver => {
  const on = useJobs(driver);
  const execute = (statement: string) => on.orm.em.fork().execute(statement);
  let q: Queue<Jobs>;
  beforeEach(async () => void (q = await Queue.on(on.orm)));

  // Only an advisory lock needs the hash as a number.
  if (driver === 'postgresql') {
    test('a job whose `dedupe_hash` was edited holds up no other key', async () => {
      const jobs = changes(3);
      await commitUnmerged(on.orm, q.clock, jobs);
      await setColumns(on.orm, jobs[0]!, { dedupe_hash: 'edited' });

      await expect(q.sweep()).rejects.toThrow('hexadecimal');

      expect(await countsOf(q)).toMatchObject({ queued: 2, awaiting: 1 });
    });
  }

  test('a role without `delete` commits its jobs, and queues the keys that have no duplicate', async () => {
    const role = `limited_${randomUUID().slice(0, 8)}`;
    const tables = isMysql(driver) ? `${dbNameOf(on.orm)}.*` : 'all tables in schema public';
    await execute(`create user ${role} ${isMysql(driver) ? 'identified by' : 'password'} 'secret'`);
    await execute(`grant select, insert, update on ${tables} to ${role}`);
    const url = new URL(serverUrl(driver));
    [url.username, url.password] = [role, 'secret'];
    const orm = await openOrm(driver, jobEntities, { dbName: dbNameOf(on.orm), clientUrl: url.href } as never);

    try {
      const limited = await Queue.on(orm);
      const jobs = changes(3);
      await orm.em.fork().transactional(em => limited.jobs.stage(em, [...jobs, again(jobs[0]!)]));

      expect(await countsOf(q)).toMatchObject({ queued: 2, awaiting: 2 });
      expect(limited.log.troubles).toEqual(['merge_failed']);
    } finally {
      await closeOrm(orm);
      if (driver === 'postgresql') await execute(`drop owned by ${role}`);
      await execute(`drop user ${role}`);
    }
  });

  test('a commit call does not wait for each of many locked keys, but leaves the rest to the sweep', async () => {
    const jobs = changes(7);
    const locked = jobs.slice(0, 6);
    await commitUnmerged(on.orm, q.clock, locked);
    const em = on.orm.em.fork();
    await em.begin({ isolationLevel: IsolationLevel.READ_COMMITTED });
    await em.execute('select id, payload from durable_job for update');

    await q.jobs.submit(jobs.map(again));
    await em.commit();

    expect(await countsOf(q)).toMatchObject({ queued: 0 });
    await q.sweep();
    expect(await countsOf(q)).toMatchObject({ queued: 7, awaiting: 0 });
  });

  test('transactions that share the only connection of a pool are merged', async () => {
    const orm = await openOrm(driver, jobEntities, { dbName: dbNameOf(on.orm), pool: { min: 1, max: 1 } });

    try {
      const { jobs, log } = await Queue.on(orm);
      await Promise.all([1, 2, 3].map(() => orm.em.fork().transactional(em => jobs.stage(em, change(1, waiting)))));

      expect([await q.ofKey(), log.troubles]).toEqual([['queued:1'], []]);
    } finally {
      await closeOrm(orm);
    }
  });
});
