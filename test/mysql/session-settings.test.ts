import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { defineJob, PermanentError } from '../../src/index.ts';
import { World } from '../executor/support/world.ts';
import { ManualClock } from '../support/builders.ts';
import { until } from '../support/until.ts';
import { forEachServer } from './staging-world.ts';

const [cleanup, receipt, reminder] = ['cleanup', 'receipt', 'reminder'].map(name => defineJob()({ name }));
const notBefore = new Date('2100-01-01');
const forceMultiRangeRead = `set optimizer_switch = 'mrr=on,mrr_cost_based=off'`;

forEachServer(server => {
  let world: World;
  let clock: ManualClock;
  // With one connection, a session variable applies to every statement.
  beforeEach(async () => {
    clock = new ManualClock();
    world = await World.open(server, { clock, pool: { min: 1, max: 1 } });
  });
  afterEach(() => world.close());

  /** The lane after that of `cleanup` is that of `receipt`, but a `reminder` has a lower primary key. */
  const submitBetweenDelayedJobs = () =>
    world.jobs.submit([
      cleanup!.create({}, { id: 'a', notBefore }),
      ...['b', 'c', 'd'].map(id => reminder!.create({}, { id, notBefore })),
      ...['x', 'y'].map(id => receipt!.create({}, { id })),
    ]);

  test('due jobs start if Multi-Range Read is forced after the server was checked', async () => {
    await submitBetweenDelayedJobs();
    await world.orm.em.execute(forceMultiRangeRead);

    const lanes = await world.jobs.admin.lanes();
    await world.executor([cleanup!, receipt!, reminder!].map(job => world.jobs.handler(job, () => {}))).runUntilIdle();

    expect(lanes.map(({ name }) => name)).toEqual(['cleanup', 'receipt', 'reminder']);
    expect([await world.job('x'), await world.job('y')]).toMatchObject([
      { state: 'succeeded' },
      { state: 'succeeded' },
    ]);
  });

  test('ordered jobs keep their order with Multi-Range Read', async () => {
    const entry = defineJob<{ account: string }>()({
      name: 'entry',
      limit: { key: ({ account }) => account, ordered: true },
    });
    const started: string[] = [];
    await world.orm.em.execute(forceMultiRangeRead);
    for (const id of ['z', 'y', 'x']) {
      await world.jobs.submit(['3', '2', '1'].map(account => entry.create({ account }, { id: id + account })));
      clock.advance(1000);
    }

    await world.executor([world.jobs.handler(entry, job => void started.push(job.id))]).runUntilIdle();

    expect(['1', '2', '3'].map(account => started.filter(id => id.endsWith(account)).join())).toEqual([
      'z1,y1,x1',
      'z2,y2,x2',
      'z3,y3,x3',
    ]);
  });

  test('writes work with sql_safe_updates, which stays on for the application', async () => {
    const { jobs, orm } = world;
    await orm.em.execute('set sql_safe_updates = 1');
    await jobs.submit(['fails', 'succeeds'].map(id => receipt!.create({}, { id })));
    await jobs.submit(reminder!.create({}, { id: 'cancelled' }));
    await orm.em.fork().transactional(async em => {
      await jobs.outbox.add(em, { id: 'message', name: 'placed', version: '1', content: '{}' });
      await jobs.in(em).cancel('cancelled');
    });
    const handler = jobs.handler(receipt!, job =>
      job.id === 'fails' ? Promise.reject(new PermanentError('no')) : 'ref',
    );
    const relay = jobs.relay({ transport: { publish: async () => {} } });

    await world.executor([handler]).runUntilIdle();
    await relay.start();
    await until(
      async () => (await orm.em.execute(`select 1 from durable_outbox_message where state = 'sent'`)).length > 0,
    );
    await relay.stop();

    const ids = ['fails', 'succeeds', 'cancelled'];
    expect(await Promise.all(ids.map(async id => (await world.job(id)).state))).toEqual([
      'failed',
      'succeeded',
      'cancelled',
    ]);
    clock.advance(1000);
    await jobs.deadLetters.purge({}, { limit: 'all' });
    expect(await jobs.get('fails')).toBeNull();
    await expect(orm.em.execute('delete from durable_job')).rejects.toThrow('safe update mode');
  });
});
