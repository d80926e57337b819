import { expect, test } from '@jest/globals';
import { EntityManager } from '@mikro-orm/core';
import type * as Decorators from '@mikro-orm/decorators/legacy';
import { MemoryJobs } from '../../src/memory/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { Log } from '../executor/support/log.ts';
import { mikroOrmMajor } from '../support/orm.ts';
import { charge, step } from './shop.ts';

test('in-memory jobs can be staged, drained and advanced in time too', async () => {
  const jobs = new MemoryJobs({ logger: new Log() });
  const kit = testJobs(jobs);
  const ran: string[] = [];
  const handlers = [
    jobs.handler(step, async job => {
      ran.push(job.payload.label);
      if (job.attempt === 1 && job.payload.label === 'fails once') throw new Error('busy');
      await job.transactional(async () => 'done');
    }),
  ];
  await jobs.submit([
    step.create({ label: 'fails once' }, { id: 'a' }),
    step.create({ label: 'later' }, { delay: '1h' }),
    step.create({ label: 'urgent' }, { priority: 1 }),
    charge.create({ orderId: '1', due: '2026-12-01' }),
  ]);

  expect(await kit.staged(undefined, charge)).toMatchObject([{ payload: { due: new Date('2026-12-01') } }]);
  expect((await kit.staged(undefined)).map(({ state }) => state)).toEqual(['queued', 'queued', 'queued', 'queued']);
  expect(await kit.drain({ handlers })).toMatchObject({ succeeded: 1, rescheduled: 1 });
  kit.clock.advance('1h');
  expect(await kit.drain({ handlers })).toEqual({ succeeded: 2, failed: 0 });
  expect(ran).toEqual(['urgent', 'fails once', 'fails once', 'later']);
});

test('stageAndFlush() enqueues after the flush of a mock, unless that fails', async () => {
  const jobs = new MemoryJobs({ logger: new Log() });
  let label = 'unflushed';
  const make = () => step.create({ label });

  await jobs.stageAndFlush({ flush: () => Promise.resolve().then(() => (label = 'flushed')) }, make);
  await expect(jobs.stageAndFlush({ flush: () => Promise.reject(new Error('busy')) }, make)).rejects.toThrow('busy');

  expect(await jobs.stageAndFlush(undefined, [])).toEqual([]);
  expect(await testJobs(jobs).staged(undefined, step)).toMatchObject([{ payload: { label: 'flushed' } }]);
});

test("a service with @Transactional() runs on the manual's mock EntityManager", async () => {
  const { Transactional } = (await import(
    mikroOrmMajor === 6 ? '@mikro-orm/core' : '@mikro-orm/decorators/legacy'
  )) as typeof Decorators;
  const jobs = new MemoryJobs({ logger: new Log() });
  const methods = { transactional: (work: (em: EntityManager) => unknown) => work(em) };
  const em: EntityManager = Object.assign(Object.create(EntityManager.prototype) as EntityManager, methods);
  const place = { value: async () => jobs.stage(em, step.create({ label: 'placed' })) };
  Transactional()({}, 'place', place);

  await expect(place.value.call({ em: methods })).rejects.toThrow('can only be applied');
  await place.value.call({ em });

  expect(await testJobs(jobs).staged(undefined, step)).toHaveLength(1);
});

test('a staged job is shown with its repaired payload', async () => {
  const jobs = new MemoryJobs({ logger: new Log() });
  await jobs.submit(step.create({ label: 'wrong' }, { id: 'a' }));
  await jobs.scope('').cancel('a');
  await jobs.scope('').resurrect('a', { repaired: step.create({ label: 'right' }) });

  expect(await testJobs(jobs).staged(undefined, step)).toMatchObject([{ payload: { label: 'right' } }]);
});

test("a cancel in memory aborts the running handler's signal", async () => {
  const jobs = new MemoryJobs({ logger: new Log() });
  await jobs.submit(step.create({ label: 'a' }, { id: 'a' }));

  const result = await testJobs(jobs).drain({
    handlers: [
      jobs.handler(step, async job => {
        await jobs.scope('').cancel('a');
        job.signal.throwIfAborted();
      }),
    ],
  });

  expect(result).toEqual({ succeeded: 0, failed: 0, cancelled: 1 });
});
