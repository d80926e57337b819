import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { once } from 'node:events';
import { defineJob } from '../../../src/core/job/define-job.ts';
import { latch } from '../../executor/support/latch.ts';
import { World } from '../../executor/support/world.ts';
import { until } from '../../support/until.ts';
import { untilBlocked } from '../../adapter/store/contention.ts';

const slow = defineJob<object>()({ name: 'slow', onInterrupt: 'hold' });
const quick = defineJob<object>()({ name: 'quick' });

// PostgreSQL only: SQLite allows no other writer during an open transaction.
let world: World;
beforeEach(async () => void (world = await World.open('postgresql')));
afterEach(() => world.close());

const stateOf = async (id: string) => (await world.job(id)).state;

test('an open transaction that cancelled a running job blocks only that job', async () => {
  const [began, gate] = [latch(), latch()];
  await world.jobs.submit(slow.create({}, { id: 'slow' }));
  const executor = world.executor([
    world.jobs.handler(slow, async () => (began.open(), gate.opened)),
    world.jobs.handler(quick, async () => {}),
  ]);
  await executor.start();
  await began.opened;

  const em = world.orm.em.fork();
  await em.begin();
  expect(await world.jobs.scope('').in(em).cancel('slow')).toBe('requested');
  gate.open();
  await world.jobs.submit(Array.from({ length: 300 }, () => quick.create({})));
  await until(async () => (await world.jobs.admin.counts()).byState.succeeded === 300);
  await world.log.until('settle_locked');
  expect(await stateOf('slow')).toBe('running');
  await em.commit();

  expect(await world.log.until('settle_recovered')).toMatchObject({ id: 'slow' });
  expect(await stateOf('slow')).toBe('cancelled');
});

test('an open transaction that cancelled a waiting child blocks neither its parent nor its siblings', async () => {
  const after = [{ scope: '', id: 'parent' }];
  await world.jobs.submit([
    quick.create({}, { id: 'parent' }),
    quick.create({}, { id: 'held', after }),
    quick.create({}, { id: 'free', after }),
  ]);
  const em = world.orm.em.fork();
  await em.begin();
  await world.jobs.scope('').in(em).cancel('held');

  await world.executor([world.jobs.handler(quick, async () => {})]).start();
  await until(async () => (await stateOf('free')) === 'succeeded');
  expect(await stateOf('held')).toBe('awaiting');
  await em.commit();

  expect(await stateOf('held')).toBe('cancelled');
});

test("a child added while its parent's settlement is blocked starts after that settlement", async () => {
  const settling = latch();
  await world.jobs.submit(slow.create({}, { id: 'parent' }));
  const executor = world.executor([
    world.jobs.handler(slow, async job => {
      await job.transactional(async () => {
        await gate.opened;
        settling.open();
      });
    }),
    world.jobs.handler(quick, async () => {}),
  ]);
  const gate = latch();
  await executor.start();
  await until(async () => (await stateOf('parent')) === 'running');
  const em = world.orm.em.fork();
  await em.begin();
  await em.execute(`select 1 from durable_job where id = 'parent' for update`);
  gate.open();
  await settling.opened;
  await untilBlocked(world.orm);

  await world.jobs.submit(quick.create({}, { id: 'child', after: [{ scope: '', id: 'parent' }] }));
  expect(await stateOf('child')).toBe('awaiting');
  await em.rollback();

  await until(async () => (await stateOf('child')) === 'succeeded');
});

test('a stop recovers interrupted jobs locked by an open transaction once that transaction ends', async () => {
  const began = latch();
  await world.jobs.submit(slow.create({}, { id: 'held' }));
  const untilAborted = async ({ signal }: { readonly signal: AbortSignal }) => {
    began.open();
    await once(signal, 'abort');
    throw signal.reason;
  };
  const executor = world.executor([world.jobs.handler(slow, untilAborted)], { drainTimeout: 10, abortGrace: '1m' });
  await executor.start();
  await began.opened;
  const em = world.orm.em.fork();
  await em.begin();
  await em.execute(`select 1 from durable_job where id = 'held' for update`);

  const stopped = executor.stop();
  await untilBlocked(world.orm);
  await em.rollback();
  await stopped;

  expect(await stateOf('held')).toBe('interrupted');
  expect(world.log.of('recover_failed')).toEqual([]);
});

test("an open transaction that locks a dead executor's job does not prevent other jobs from starting", async () => {
  const { store } = world.jobs;
  await store.register({ id: 'dead', name: 'dead', host: 'h', leaseUntil: null, metadata: {} });
  await world.jobs.submit([slow.create({}, { id: 'held' }), slow.create({}, { id: 'free' })]);
  for (const id of ['held', 'free']) await store.tryStart({ scope: '', id }, 'dead');
  const em = world.orm.em.fork();
  await em.begin();
  await world.jobs.scope('').in(em).cancel('held');

  await world.executor([world.jobs.handler(slow, async () => {})]).start();

  expect([await stateOf('held'), await stateOf('free')]).toEqual(['running', 'interrupted']);
  await em.rollback();
});
