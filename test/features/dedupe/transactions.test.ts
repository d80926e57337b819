import { beforeEach, expect, test } from '@jest/globals';
import type { Jobs } from '../../../src/jobs.ts';
import { rescheduled, setColumns, succeeded } from '../../adapter/store/given.ts';
import { latch } from '../../executor/support/latch.ts';
import { sendMail, useJobs } from '../../support/builders.ts';
import { forEachDriver } from '../../support/orm.ts';
import { until } from '../../support/until.ts';
import { active, change, Queue, reindex, replacing, waiting } from './queue.ts';
import { commitUnmerged } from './unmerged.ts';

const rollback = new Error('roll back');

forEachDriver(driver => {
  const statements: string[] = [];
  const on = useJobs(driver, { debug: ['query'], colors: false, logger: line => void statements.push(line) });
  let q: Queue<Jobs>;
  beforeEach(async () => void (q = await Queue.on(on.orm)));

  test('staged jobs are merged when the commit call returns, and not before', async () => {
    await q.submit(1, replacing);

    await on.orm.em.fork().transactional(async em => {
      await q.jobs.stage(em, change(2, replacing));
      await em.transactional(nested => q.jobs.stage(nested, change(3, replacing)));
      const states = (await q.jobs.in(em).listByKey(reindex, 'page-1')).map(({ state }) => state);
      expect(states).toEqual(['queued', 'awaiting', 'awaiting']);
    });

    expect(await q.ofKey()).toEqual(['queued:3']);
  });

  test("the replacement of a cancelled job commits although its `stage()` isn't awaited", async () => {
    const { id } = await q.running(1, active);

    await on.orm.em.fork().transactional(async em => {
      await q.jobs.in(em).cancel(id);
      void q.jobs.stage(em, change(2, active));
    });

    expect(await q.jobs.submit(change(3, active))).toMatchObject({ created: false, job: { state: 'awaiting' } });
    expect(await q.ofKey()).toEqual(['running:1', 'awaiting:2']);
  });

  test("a successor runs although its `stage()` isn't awaited", async () => {
    await q.submit(1, active);
    const handler = q.jobs.handler(reindex, job =>
      job.transactional(async em => {
        if (job.payload.rev === 1) void q.jobs.stage(em, change(2, active));
      }),
    );

    await q.jobs.executor({ handlers: [handler] }).runUntilIdle();

    expect(await q.jobs.admin.count({ states: ['succeeded'] })).toMatchObject({ count: 2 });
  });

  test("a job's own key and payload stay a duplicate although their `stage()` isn't awaited", async () => {
    await q.submit(1, active);
    let runs = 0;
    const handler = q.jobs.handler(reindex, job =>
      job.transactional(async em => {
        if (++runs > 3) return;
        // The earlier calls delay the last one until after the flush.
        [1, 2, 3].forEach(() => void q.jobs.stage(em, sendMail.create({})));
        void q.jobs.stage(em, change(1, active));
      }),
    );

    await q.jobs.executor({ handlers: [handler] }).runUntilIdle();

    expect(runs).toBe(1);
  });

  test('a job that is rolled back replaces nothing', async () => {
    await q.submit(1, replacing);
    const stageAndFail = async (em: Parameters<Jobs['in']>[0]) => {
      await q.jobs.stage(em, change(2, replacing));
      throw rollback;
    };

    await expect(on.orm.em.fork().transactional(stageAndFail)).rejects.toBe(rollback);
    await on.orm.em.fork().transactional(em => expect(em.transactional(stageAndFail)).rejects.toBe(rollback));

    expect(await q.ofKey()).toEqual(['queued:1']);
  });

  test('a unit of work merges the jobs that it stages', async () => {
    await q.submit(1, replacing);

    await q.jobs.unitOfWork.execute(unit => unit.stage(change(2, replacing)));

    expect(await q.ofKey()).toEqual(['queued:2']);
  });

  test('cancelling the holder in a transaction queues the waiting job after the commit', async () => {
    const attempt = await q.running(1, waiting);
    await q.settle(rescheduled(attempt));
    await q.submit(2, waiting);

    await on.orm.em.fork().transactional(em => q.jobs.in(em).cancel(attempt.id));

    expect(await q.ofKey()).toEqual(['queued:2']);
  });

  test.each(['everything', 'nothing'] as const)(
    'an executor runs the jobs that wait for a job.transactional(), or are staged in it (keep: %s)',
    async keep => {
      const ran: number[] = [];
      const done = latch();
      const handler = q.jobs.handler(reindex, async job => {
        const { rev } = job.payload;
        ran.push(rev);
        if (rev === 1) await q.submit(2, waiting, { keep });
        await job.transactional(async em => void (rev === 2 && (await q.jobs.stage(em, change(3, waiting, { keep })))));
        if (rev === 3) done.open();
      });
      const executor = q.jobs.executor({ handlers: [handler], lease: false, maintenanceInterval: '1h' });
      await executor.start();

      await q.submit(1, waiting, { keep });
      await done.opened;
      await executor.stop();

      expect(ran).toEqual([1, 2, 3]);
    },
  );

  test('drain() merges in the open transaction of a test, also the jobs that its handlers stage', async () => {
    const ran: number[] = [];
    const handler = q.jobs.handler(reindex, async ({ payload: { rev }, transactional }) => {
      ran.push(rev);
      await transactional(async em => {
        if (rev === 2) await q.jobs.stage(em, [change(3, replacing), change(4, replacing)]);
      });
    });

    const test = on.orm.em.fork().transactional(async em => {
      await q.jobs.stage(em, [change(1, replacing), change(2, replacing)]);
      await q.kit.drain({ em, handlers: [handler] });
      throw rollback;
    });

    await expect(test).rejects.toBe(rollback);
    expect(ran).toEqual([2, 4]);
    expect(q.events.filter(({ event }) => event === 'job_merged')).toEqual([]);
  });

  test('an executor merges the jobs of a process that died after its commit', async () => {
    await commitUnmerged(on.orm, q.clock, [change(1, replacing), change(2, replacing)]);
    const ran: number[] = [];
    const executor = q.jobs.executor({ handlers: [q.jobs.handler(reindex, job => void ran.push(job.payload.rev))] });

    await executor.start();
    await until(() => ran.length > 0);
    await executor.stop();

    expect(ran).toEqual([2]);
  });

  test('the sweep replaces a waiting holder, and queues the job behind one that finished without a merge', async () => {
    const other = { ...waiting, key: 'page-2' };
    await q.submit(1, replacing);
    await commitUnmerged(on.orm, q.clock, [change(2, replacing)]);
    const attempt = await q.running(1, other);
    await q.submit(2, other);
    const finished = { state: 'succeeded', finished_at: 1, unique_hash: null, attempt_token: null };
    await setColumns(on.orm, attempt, finished);

    await q.sweep();

    expect([await q.ofKey(), await q.ofKey('page-2')]).toEqual([['queued:2'], ['queued:2']]);
  });

  test('the survivor of a merge is replaced by a later commit, even if that job was created first', async () => {
    await q.running(1, replacing);
    await q.submit(2, replacing);

    await commitUnmerged(on.orm, { now: () => q.clock.now() - 1_000_000 }, [change(3, replacing)]);
    await q.submit(4, waiting);

    expect(await q.ofKey()).toEqual(['running:1', 'awaiting:3']);
  });

  test('crash recovery is one query while every awaiting job is behind a started one', async () => {
    await q.running(1, waiting);
    await q.submit(2, waiting);
    statements.length = 0;

    await q.sweep();

    expect(statements).toHaveLength(1);
  });

  test('a job without a key is submitted and settled without a statement of the merge', async () => {
    statements.length = 0;

    const { job } = await q.jobs.submit(sendMail.create({}));
    await q.settle(succeeded((await q.tryStart(job.id))!));

    expect(statements.length).toBeGreaterThan(0);
    expect(statements.filter(statement => statement.includes('dedupe_hash in ('))).toEqual([]);
  });

  test('a job whose `dedupe` column was edited is still read and queued', async () => {
    const attempt = await q.running(1, waiting);
    const id = await q.submit(2, waiting);
    await setColumns(on.orm, { scope: '', id }, { dedupe: '{"while":"waiting"' });

    await q.settle(succeeded(attempt));

    expect(await q.ofKey()).toEqual(['queued:2']);
  });
});
