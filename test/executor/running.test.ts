import { FlushMode } from '@mikro-orm/core';
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { defineJob } from '../../src/core/job/define-job.ts';
import type { RunningJob } from '../../src/core/attempts/handler.ts';
import { forEachDriver } from '../support/orm.ts';
import { until } from '../support/until.ts';
import { latch, turns } from './support/latch.ts';
import { Note } from './support/note.entity.ts';
import { World } from './support/world.ts';

const greet = defineJob<{ name: string }>()({ name: 'greet' });

forEachDriver(driver => {
  let world: World;
  beforeEach(async () => void (world = await World.open(driver)));
  afterEach(() => world.close());

  test("a due job runs, and the handler's return value is its result reference", async () => {
    const ran = latch();
    await world.jobs.submit(greet.create({ name: 'Ada' }, { id: 'a' }));
    const executor = world.executor([
      world.jobs.handler(greet, async job => {
        ran.open();
        return `greeting/${job.payload.name}`;
      }),
    ]);

    await executor.start();
    await ran.opened;
    await executor.stop();

    expect(await world.job('a')).toMatchObject({ state: 'succeeded', resultRef: 'greeting/Ada', attemptCount: 1 });
    expect(await world.jobs.scope('').attempts('a')).toMatchObject([{ attempt: 1, state: 'succeeded' }]);
    expect(world.log.troubles).toEqual([]);
  });

  test('an executor created by Jobs runs the jobs submitted to it', async () => {
    const ran = latch();
    await world.jobs.submit(greet.create({ name: 'Ada' }, { id: 'a' }));
    const executor = world.jobs.executor({
      handlers: [world.jobs.handler(greet, async job => job.transactional(async () => ran.open()))],
      concurrency: 2,
    });

    await executor.start();
    await ran.opened;
    await executor.stop();

    expect((await world.job('a')).state).toBe('succeeded');
  });

  test('a job keeps its EntityManager and signal when it is spread, inherited from or proxied', async () => {
    const seen = latch<boolean[]>();
    await world.jobs.submit(greet.create({ name: 'Ada' }));
    const executor = world.executor([
      world.jobs.handler(greet, async job => {
        const copies = [{ ...job }, Object.create(job) as typeof job, new Proxy(job, {})];
        seen.open(copies.map(({ em, signal }) => em === job.em && signal === job.signal && !signal.aborted));
      }),
    ]);

    await executor.start();

    expect(await seen.opened).toEqual([true, true, true]);
  });

  test("a handler receives all of its job's fields, and methods that work unbound", async () => {
    const seen = latch<RunningJob<{ name: string }, unknown>>();
    const notBefore = new Date('2026-01-01T00:00:00Z');
    await world.jobs.submit(
      greet.create(
        { name: 'Ada' },
        { id: 'a', scope: 'acme', queue: 'q', metadata: { by: 'test' }, notBefore, maxAttempts: 3 },
      ),
    );
    const executor = world.executor([
      world.jobs.handler(greet, async job => {
        const { progress } = job;
        progress(10);
        seen.open(job);
      }),
    ]);

    await executor.start();
    const job = await seen.opened;
    await executor.stop();

    const { scope, id, payload, payloadText, name, version, queue, attempt, maxAttempts, scheduledFor, metadata } = job;
    expect({
      scope,
      id,
      payload,
      payloadText,
      name,
      version,
      queue,
      attempt,
      maxAttempts,
      scheduledFor,
      metadata,
    }).toEqual({
      scope: 'acme',
      id: 'a',
      payload: { name: 'Ada' },
      payloadText: '{"name":"Ada"}',
      name: 'greet',
      version: '1',
      queue: 'q',
      attempt: 1,
      maxAttempts: 3,
      scheduledFor: notBefore,
      metadata: { by: 'test' },
    });
    expect(Object.isFrozen(job)).toBe(true);
  });

  test('an attempt has its own EntityManager, and injected repositories use it', async () => {
    const managers: unknown[] = [];
    const bothIn = latch();
    await world.jobs.submit([greet.create({ name: 'Ada' }), greet.create({ name: 'Bob' })]);
    const executor = world.executor([
      world.jobs.handler(greet, async job => {
        managers.push(job.em, world.orm.em.getContext());
        if (managers.length === 4) bothIn.open();
        await bothIn.opened;
        job.em.persist(job.em.create(Note, { id: job.payload.name, text: '' }));
        await world.orm.em.flush();
      }),
    ]);

    await executor.start();
    await bothIn.opened;
    await executor.stop();

    const [first, firstAmbient, second, secondAmbient] = managers;
    expect([first === firstAmbient, second === secondAmbient, first === second]).toEqual([true, true, false]);
    expect(await world.notes()).toEqual(['Ada', 'Bob']);
  });

  test('an EntityManager is created only for handlers that access it', async () => {
    const made = jest.spyOn(world.orm.em, 'fork');
    await world.jobs.submit(['Ada', 'Bob', 'Cyd'].map(name => greet.create({ name })));
    const executor = world.executor([
      world.jobs.handler(greet, async job => (job.payload.name === 'Bob' ? job.em.name : 'none')),
    ]);
    made.mockClear();

    await executor.start();
    await until(async () => (await world.jobs.admin.counts()).byState.succeeded === 3);
    await executor.stop();

    expect(made).toHaveBeenCalledTimes(1);
    made.mockRestore();
  });

  test("first accessing the EntityManager in a transaction does not change that transaction's flush mode", async () => {
    const found = latch<number>();
    const executor = world.executor([
      world.jobs.handler(greet, async job => {
        const own = world.orm.em.fork({ disableContextResolution: true, flushMode: FlushMode.COMMIT });
        await own.transactional(async em => {
          em.persist(em.create(Note, { id: 'pending', text: '' }));
          expect(job.em.isInTransaction()).toBe(true);
          found.open((await em.find(Note, {})).length);
        });
      }),
    ]);
    await world.jobs.submit(greet.create({ name: 'Ada' }));

    await executor.start();

    // Only the commit writes it.
    expect(await found.opened).toBe(0);
  });

  test('a job whose definition no executor knows stays queued', async () => {
    const other = defineJob<object>()({ name: 'greet', version: '2' });
    const ran = latch();
    await world.jobs.submit([other.create({}, { id: 'unknown' }), greet.create({ name: 'Ada' })]);
    const executor = world.executor([world.jobs.handler(greet, async () => ran.open())]);

    await executor.start();
    await ran.opened;
    await executor.stop();

    expect(await world.job('unknown')).toMatchObject({ state: 'queued', attemptCount: 0 });
  });

  test('an executor serves its queues only', async () => {
    const ran: string[] = [];
    const done = latch();
    await world.jobs.submit(greet.create({ name: 'elsewhere' }, { queue: 'other', id: 'elsewhere' }));
    await world.jobs.submit(greet.create({ name: 'here' }, { queue: 'mail' }));
    const executor = world.executor(
      [
        world.jobs.handler(greet, async job => {
          ran.push(job.payload.name);
          done.open();
        }),
      ],
      { queues: ['mail'] },
    );

    await executor.start();
    await done.opened;
    await executor.stop();

    expect(ran).toEqual(['here']);
    expect((await world.job('elsewhere')).state).toBe('queued');
  });

  test('no more handlers run at once than `concurrency` allows', async () => {
    let running = 0;
    let most = 0;
    let ended = 0;
    const gate = latch();
    const full = latch();
    await world.jobs.submit(Array.from({ length: 20 }, () => greet.create({ name: 'x' })));
    const executor = world.executor(
      [
        world.jobs.handler(greet, async () => {
          most = Math.max(most, ++running);
          if (running === 3) full.open();
          await gate.opened;
          running--;
          ended++;
        }),
      ],
      // Polling alone would take minutes.
      { concurrency: 3, pollInterval: '5m' },
    );

    await executor.start();
    await full.opened;
    await world.jobs.submit(greet.create({ name: 'one more' }));
    await turns(500);
    expect(running).toBe(3);
    gate.open();
    await until(() => ended === 21);
    await executor.stop();

    expect(most).toBe(3);
    expect((await world.jobs.store.running({ limit: 1 })).length).toBe(0);
  });

  test('a slot is free when its handler has ended, before the outcome is written', async () => {
    const second = latch();
    const ran: string[] = [];
    await world.jobs.submit([greet.create({ name: 'first' }), greet.create({ name: 'second' })]);
    const executor = world.executor(
      [
        world.jobs.handler(greet, async job => {
          ran.push(job.payload.name);
          if (ran.length === 2) second.open();
          // The executor has found its only slot taken by then.
          await turns(50);
        }),
      ],
      { concurrency: 1, pollInterval: '5m' },
      { settle: call => second.opened.then(call) },
    );

    await executor.start();
    await second.opened;
    await executor.stop();

    expect(ran).toEqual(['first', 'second']);
    expect(await world.jobs.store.running({ limit: 1 })).toEqual([]);
  });

  test('a payload that fails validation postpones its job without calling the handler', async () => {
    let calls = 0;
    const strict = defineJob({
      name: 'greet',
      schema: {
        '~standard': {
          version: 1,
          vendor: 'test',
          validate: (value: unknown) =>
            (value as { age?: number }).age === undefined
              ? { issues: [{ message: 'age is missing' }] }
              : { value: value as { age: number } },
        },
      },
    });
    await world.jobs.submit(greet.create({ name: 'Ada' }, { id: 'a' }));
    const executor = world.executor([world.jobs.handler(strict, async () => void calls++)]);

    await executor.start();
    await until(async () => (await world.job('a')).failureReason !== null);
    await executor.stop();

    expect(calls).toBe(0);
    const { failureReason, lastError } = await world.job('a');
    expect(failureReason).toBe('payload_invalid');
    expect(lastError).toContain('age is missing');
  });

  test('a return value that is not a valid result reference fails the job without a retry', async () => {
    await world.jobs.submit(greet.create({ name: 'Ada' }, { id: 'a' }));
    const executor = world.executor([world.jobs.handler(greet, async () => 'x'.repeat(2049))]);

    await executor.start();
    await until(async () => (await world.job('a')).state !== 'queued' && (await world.job('a')).state !== 'running');
    await executor.stop();

    expect(await world.job('a')).toMatchObject({ state: 'failed', failureReason: 'result_invalid', attemptCount: 1 });
  });
});
