import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { defineJob } from '../../src/index.ts';
import { World } from '../executor/support/world.ts';
import { ManualClock } from '../support/builders.ts';
import { patienceMs } from '../support/until.ts';
import { forEachServer } from './staging-world.ts';

// If its statements don't turn Multi-Range Read off, as behind a proxy that strips comments, the poll misses lanes.

const minute = 60_000;
const notBefore = new Date('2100-01-01');
const cleanup = defineJob()({ name: 'cleanup' });
const reminder = defineJob()({ name: 'reminder' });
const receipt = defineJob()({ name: 'receipt' });
const limitedReceipt = defineJob()({ name: 'receipt', limit: { key: () => 'acme', concurrency: 1 } });

forEachServer(server => {
  let world: World;
  let clock: ManualClock;
  beforeEach(async () => {
    clock = new ManualClock();
    const onQuery = (sql: string) => sql.replaceAll('mrr=off', 'mrr=on');
    world = await World.open(server, { clock, onQuery, pool: { min: 1, max: 1 } });
    await world.orm.em.execute(`set optimizer_switch = 'mrr=on,mrr_cost_based=off'`);
  });
  afterEach(() => world.close());

  /** Leaves an idle executor, and a due job that it can't find behind more than a page of delayed jobs. */
  const hide = async (definition: typeof receipt) => {
    const { jobs } = world;
    await jobs.submit([
      ...Array.from({ length: 150 }, (_, index) => cleanup.create({}, { id: `a${index}`, notBefore })),
      ...['b', 'c', 'd'].map(id => reminder.create({}, { id, notBefore })),
      definition.create({}, { id: 'hidden' }),
    ]);
    const handlers = [cleanup, definition, reminder].map(each => jobs.handler(each, () => {}));
    // `start()` doesn't wait for a poll, so only this shows that a poll misses the job.
    await world.executor(handlers).runUntilIdle();
    await world.executor(handlers).start();

    expect((await jobs.admin.lanes()).map(({ name }) => name)).toEqual(['cleanup', 'reminder']);
  };
  // The checks share the only connection with the executor's startup, which can outlast their default timeout.
  const health = (options = {}) => world.jobs.health({ timeout: patienceMs, ...options });
  const problems = async (options = {}) => (await health(options)).problems ?? [];

  test('health() reports a due job that the poll misses, unless its queue is paused', async () => {
    await hide(receipt);
    clock.advance(4 * minute);
    expect(await problems()).toEqual([]);

    clock.advance(2 * minute);
    expect(await health()).toMatchObject({
      status: 'degraded',
      problems: ['queue_stalled'],
      checks: { queues: { behind: [{ queue: 'default', due: 1, lagMs: 6 * minute }] } },
    });
    expect(await problems({ maxLag: '1m' })).toEqual(['queue_late']);

    await world.jobs.queues.pause('default');
    expect(await problems()).toEqual([]);
    expect(await world.job('hidden')).toMatchObject({ state: 'queued' });
  });

  test('health() reports a missed job with a limit, unless its key is paused', async () => {
    await hide(limitedReceipt);
    clock.advance(6 * minute);
    expect(await problems()).toEqual(['queue_stalled']);

    await world.jobs.limits.pause('acme');
    expect(await problems()).toEqual([]);
  });

  test('health() reports a missed priority of a definition whose other jobs are delayed', async () => {
    await world.jobs.submit(cleanup.create({}, { id: 'low', priority: -1 }));
    await hide(receipt);
    await world.jobs.cancel('hidden');
    clock.advance(6 * minute);

    expect(await problems()).toEqual(['queue_stalled']);
    expect(await world.job('low')).toMatchObject({ state: 'queued' });
  });
});
