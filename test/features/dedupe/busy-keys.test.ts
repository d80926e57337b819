import { expect, test } from '@jest/globals';
import { dedupeHashOf } from '../../../src/core/job/dedupe.ts';
import { jobEntities } from '../../../src/entities/index.ts';
import { Jobs } from '../../../src/jobs.ts';
import { latch } from '../../executor/support/latch.ts';
import { Log } from '../../executor/support/log.ts';
import { sendMail, useJobs } from '../../support/builders.ts';
import { forEachConcurrentDriver } from '../../support/concurrent-drivers.ts';
import { closeOrm, dbNameOf, openOrm } from '../../support/orm.ts';
import { change, reindex, replacing } from './queue.ts';

/** Enough keys for three merge transactions, in the order in which they are merged. */
const keys = Array.from({ length: 150 }, (_, index) => change(0, { key: `page-${index}`, replace: true }))
  .sort((a, b) => (dedupeHashOf(a)! < dedupeHashOf(b)! ? -1 : 1))
  .map(({ dedupe }) => dedupe!.key);
const firstKey = keys[0]!;

/** Replaces the first key's job with a due one while the other keys are merged, which leaves its merge in the background. */
async function leaveMerge(jobs: Jobs): Promise<string> {
  const merged = latch();
  jobs.events.subscribe(({ event }) => void (event === 'job_resolved' && merged.open()));

  const [, { job }] = await Promise.all([
    jobs.submit(keys.map(key => change(1, { key, replace: true }, { delay: '1h' }))),
    merged.opened.then(() => jobs.submit(change(2, { key: firstKey, replace: true }))),
  ]);
  return job.id;
}

forEachConcurrentDriver(driver => {
  const on = useJobs(driver);
  const states = () => on.orm.em.fork().execute('select distinct state from durable_job where dedupe is not null');

  async function open(config: object = {}, sharedStatements?: boolean) {
    const orm = await openOrm(driver, jobEntities, { dbName: dbNameOf(on.orm), ...config });
    const log = new Log();
    const jobs = new Jobs({ orm, logger: log, notifications: false, sharedStatements }) as Jobs;

    return { orm, log, jobs, [Symbol.asyncDispose]: () => closeOrm(orm) };
  }

  test.each([
    ["commits of a busy key don't wait for its merge, and share the next", undefined, [0, 0, 0, 1], 2],
    ['if a hook may select a tenant, each commit awaits a merge of its own', false, [1, 2, 3, 4], 4],
  ])('%s', async (_, sharedStatements, mergesAtReturn, total) => {
    let merges = 0;
    const logger = (line: string) => void (merges += Number(line.includes('dedupe_hash in (')));
    // With one connection, all four transactions commit before the first merge begins.
    await using app = await open({ pool: { min: 1, max: 1 }, debug: ['query'], logger }, sharedStatements);
    const seen: number[] = [];
    await app.jobs.submit(change(0, replacing));
    merges = 0;

    await Promise.all(
      [1, 2, 3, 4].map(async rev => {
        await app.orm.em.fork().transactional(em => app.jobs.stage(em, change(rev, replacing)));
        seen.push(merges);
      }),
    );
    await app.jobs.stop();

    expect([seen, merges]).toEqual([mergesAtReturn, total]);
    expect([await states(), app.log.troubles]).toEqual([[{ state: 'queued' }], []]);
  });

  test('listByKey() awaits the merge of its key', async () => {
    await using app = await open();

    const id = await leaveMerge(app.jobs);

    expect(await app.jobs.listByKey(reindex, firstKey)).toMatchObject([{ id, state: 'queued' }]);
  });

  test.each(['jobs.stop()', 'orm.close()', 'orm.close(true)'])('%s awaits the merges', async call => {
    await using app = await open();
    await leaveMerge(app.jobs);

    await (call === 'jobs.stop()' ? app.jobs.stop() : app.orm.close(call === 'orm.close(true)'));

    expect([await states(), app.log.troubles]).toEqual([[{ state: 'queued' }], []]);
  });

  test('orm.close() awaits the merges that a handler leaves while its executor stops', async () => {
    await using app = await open();
    const [started, closing] = [latch(), latch()];
    const handler = app.jobs.handler(sendMail, async () => {
      started.open();
      await closing.opened;
      // The second call's merge takes longer than the rest of the shutdown.
      const submit = (rev: number) => app.jobs.submit(keys.map(key => change(rev, { key, replace: true })));
      await Promise.all([submit(1), submit(2)]);
    });
    await app.jobs.submit(sendMail.create({}));
    await app.jobs.executor({ handlers: [handler] }).start();
    await started.opened;

    const closed = app.orm.close();
    closing.open();
    await closed;

    expect([await states(), app.log.of('merge_failed')]).toEqual([[{ state: 'queued' }], []]);
  });

  test('runUntilIdle() runs the job that a merge in the background queues', async () => {
    await using app = await open();
    const ran: number[] = [];
    const handlers = [
      app.jobs.handler(sendMail, async () => void (await leaveMerge(app.jobs))),
      app.jobs.handler(reindex, job => void ran.push(job.payload.rev)),
    ];
    await app.jobs.submit(sendMail.create({}));

    await app.jobs.executor({ handlers }).runUntilIdle();

    expect(ran).toEqual([2]);
  });
});
