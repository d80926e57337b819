import { afterAll, beforeAll, expect, test } from '@jest/globals';
import type { PrunesOrphanedSteps } from '../../src/core/contracts/step-store.ts';
import { scopeHash } from '../../src/core/job/option-checks.ts';
import { jobEntities, Jobs } from '../../src/index.ts';
import { change, Queue, replacing } from '../features/dedupe/queue.ts';
import { commitUnmerged } from '../features/dedupe/unmerged.ts';
import { Log } from '../executor/support/log.ts';
import { addJobs, insert } from '../project/plans/rows.ts';
import { BatchQueue, numbered } from '../features/steps/batch-queue.ts';
import { adapterOf } from '../support/adapter.ts';
import { buildReport, ManualClock, sendMail } from '../support/builders.ts';
import { createOrm, dropOrm, type TestOrm } from '../support/orm.ts';
import { forEachServer } from './staging-world.ts';

/** Rows of each kind. Without partial indexes, a query that misses its index range reads them all. */
const many = 3000;
const few = 300;
const hash = `'${scopeHash('')}'`;
const daily = { cron: '0 9 * * *', job: sendMail.create({}), overlap: 'skip' } as const;

forEachServer(server => {
  const clock = new ManualClock();
  let orm: TestOrm;
  let jobs: Jobs;

  /** The counters belong to the pool's only connection. */
  async function rowsReadBy(work: () => Promise<unknown>): Promise<number> {
    const total = async () => {
      const counters = await orm.em.getConnection().execute(`show session status like 'Handler_read%'`, [], 'all');
      return counters.reduce((sum, { Value }) => sum + Number(Value), 0);
    };
    const before = await total();
    await work();

    return (await total()) - before;
  }

  beforeAll(async () => {
    orm = await createOrm(server, jobEntities, { pool: { min: 1, max: 1 } });
    jobs = new Jobs({ orm, clock, logger: new Log() }) as Jobs;
    const succeeded = { state: `'succeeded'`, created_at: 'i', finished_at: 'i' };
    await addJobs(orm, 'fired', many, { ...succeeded, recurring_id: `'daily'`, dedupe_hash: `'hash-' || i` });
    await addJobs(orm, 'due', many, { name: `'other'` });
    await addJobs(orm, 'child', many, { state: `'awaiting'` });
    await insert(orm, 'durable_job_step', many, {
      ...{ scope_hash: hash, job_id: `'fired-' || i`, job_created_at: 'i', name: `'a'`, kind: `'batch'` },
      ...{ state: `'done'`, total: 0, batch_id: `'batch ' || i`, created_at: 1, updated_at: 1 },
    });
    // The statistics then show that nearly all jobs share one `unique_hash`: null.
    await orm.em.execute('analyze table durable_job');
    await jobs.recurring.upsert('daily', daily);
    await insert(orm, 'durable_recurring_job', many, {
      ...{ scope_hash: `'0'`, id: `'r-' || i`, scope: `'other'`, cron: `'0 9 * * *'`, time_zone: `'UTC'` },
      ...{ name: `'other'`, version: `'1'`, payload: `'{}'`, queue: `'default'`, priority: 0, max_attempts: 1 },
      ...{ on_interrupt: `'hold'`, missed: `'one'`, overlap: `'skip'`, paused: 'i % 2', created_at: 1, updated_at: 1 },
      next_fire_at: `${clock.now()} * 2 + i`,
    });
  }, 120_000);
  afterAll(() => dropOrm(orm));

  test('a recurring job reads neither its earlier jobs nor other schedules', async () => {
    const { recurring } = adapterOf(orm.em as never, clock).stores;
    const key = { scope: '', id: 'daily' };
    const expected = (await recurring.getRecurring(key))!.nextFireAt!;
    const firing = { key, expected, next: expected + 1, occurrences: [expected] };

    expect(await rowsReadBy(() => recurring.dueRecurring(10))).toBeLessThan(few);
    expect(await rowsReadBy(() => recurring.fire(firing))).toBeLessThan(few);
    expect(await rowsReadBy(() => jobs.recurring.runNow('daily'))).toBeLessThan(few);
    expect(await rowsReadBy(() => jobs.recurring.list())).toBeLessThan(few);
    expect(await rowsReadBy(() => recurring.pageOfRecurring({ scope: '', id: 'a' }, 10))).toBeLessThan(few);
    expect(await jobs.recurring.get('daily')).toMatchObject({ lastState: 'queued' });
  });

  test('a merge reads only the jobs of its keys', async () => {
    const queue = await Queue.on(orm);
    await queue.submit(1, replacing);

    expect(await rowsReadBy(() => queue.submit(2, replacing))).toBeLessThan(few);
    await commitUnmerged(orm, queue.clock, [change(3, replacing)]);
    expect(await rowsReadBy(() => queue.sweep())).toBeLessThan(few);
    expect(await rowsReadBy(() => queue.ofKey())).toBeLessThan(few);
    expect(await queue.ofKey()).toEqual(['queued:3']);

    await commitUnmerged(
      orm,
      queue.clock,
      numbered(1200).map((_, rev) => change(rev, replacing)),
    );
    expect(await rowsReadBy(() => queue.sweep())).toBeLessThan(1200 * 12);
    expect(await queue.ofKey()).toEqual(['queued:1199']);
  });

  test('the end of a member reads neither the other members nor other batches', async () => {
    const queue = await BatchQueue.on({ jobs, clock });
    const members = numbered(1000);
    await queue.waitingFor(members);
    await orm.em.execute(
      `update durable_job set state = 'succeeded', finished_at = 1 where id like 'm%' and id > 'm000400'`,
    );
    await queue.end('m000400');
    const orphans = jobs.store as unknown as PrunesOrphanedSteps;
    const position = JSON.stringify({ scope_hash: scopeHash(''), id: 'fired-9', created_at: 9 });

    expect(await rowsReadBy(() => queue.end('m000399'))).toBeLessThan(few);
    expect(
      await rowsReadBy(() =>
        queue.steps.signal(queue.key('owner'), { definition: buildReport.name, name: 'go', value: '1' }),
      ),
    ).toBeLessThan(few);
    expect(await rowsReadBy(() => orphans.pruneOrphanedSteps(position, 10))).toBeLessThan(few);
    expect(await queue.isDue()).toBe(false);
  });
});
