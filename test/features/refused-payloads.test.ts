import { expect, test } from '@jest/globals';
import { z } from 'zod';
import {
  defineJob,
  defineWorkflow,
  RetryAfterError,
  transactionalBatch,
  type DefinitionOptions,
} from '../../src/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { until } from '../support/until.ts';
import { forEachStore } from './steps/support.ts';

const minute = 60_000;
const hour = 60 * minute;
const ignore = () => {};
const report = defineJob<unknown>()({ name: 'report' });

/** A job in two releases, of which only the newer accepts null. */
function releases(options: Partial<DefinitionOptions<string, string | null, string | null>> = {}) {
  const define = (schema: z.ZodType) => defineJob({ name: 'charge', schema, ...(options as object) });
  return { older: define(z.string()), newer: define(z.string().nullable()) };
}

forEachStore(world => {
  const job = async (id = 'j') => (await world.jobs.get(id))!;
  const dueInMs = async (id?: string) => (await job(id)).nextRunAt.getTime() - world.clock.now() / 1000;

  /** Submits a payload that the older release then refuses once. */
  async function refused(options?: Parameters<typeof releases>[0], submission: object = {}) {
    const { older, newer } = releases(options);
    const ran: unknown[] = [];
    const handlerOf = (definition: typeof older) =>
      world.jobs.handler(definition, ({ payload }) => void ran.push(payload));
    await world.jobs.submit(newer.create(null, { id: 'j', ...submission }));
    await world.drain(handlerOf(older));

    return { newer, ran, old: handlerOf(older), next: handlerOf(newer) };
  }

  test.each([{}, { retry: false as const }, { maxAttempts: 1 }])(
    'with %j, a refused job uses no attempt, and runs in a release that accepts it',
    async options => {
      const { ran, next } = await refused(options);
      expect(await job()).toMatchObject({
        state: 'queued',
        attemptCount: 0,
        failureCount: 0,
        failureReason: 'payload_invalid',
        lastErrorMessage: expect.stringContaining('does not fit the schema'),
      });
      expect(await world.jobs.attempts('j')).toEqual([]);
      expect(await world.jobs.whyWaiting('j')).toMatchObject({ reason: 'due_later', problem: 'payload_refused' });

      world.clock.advance(5000);
      await world.drain(next);
      expect(ran).toEqual([null]);
      expect(await job()).toMatchObject({ state: 'succeeded', attemptCount: 1, failureReason: null });
    },
  );

  test('a job fails an hour after its first refusal, however old it is, and only then runs `onFailure`', async () => {
    const { old } = await refused(
      { onFailure: report },
      { notBefore: new Date(world.clock.now() / 1000 + 7 * 24 * hour) },
    );
    const reported: unknown[] = [];
    const handlers = [old, world.jobs.handler(report, ({ failure }) => void reported.push(failure?.reason))];
    world.clock.advance(7 * 24 * hour);

    // Each drain is a new executor, which knows only what is stored.
    await world.drain(...handlers);
    world.clock.advance(50 * minute);
    await world.drain(...handlers);
    expect(await dueInMs()).toBe(5 * minute);
    world.clock.advance(9 * minute);
    await world.drain(...handlers);
    expect([await dueInMs(), reported]).toEqual([minute, []]);

    world.clock.advance(minute);
    await world.drain(...handlers);
    expect(await job()).toMatchObject({ state: 'failed', failureReason: 'payload_invalid', attemptCount: 1 });
    expect(reported).toEqual(['payload_invalid']);

    await world.jobs.retry('j');
    await world.drain(old);
    expect([(await job()).state, await dueInMs()]).toEqual(['queued', 5000]);
  });

  test.each([{ expiresAfter: '1m' as const }, { retry: { lifetime: '1m' as const } }])(
    'with %j, the wait ends by that deadline',
    async options => {
      const { old } = await refused(options);
      world.clock.advance(58_000);
      await world.drain(old);
      expect(await dueInMs()).toBe(2000);

      world.clock.advance(2000);
      await world.drain(old);
      expect(await job()).toMatchObject({ state: 'failed', failureReason: 'payload_invalid' });
    },
  );

  test('a refused job keeps its place in an ordered key', async () => {
    const { newer, ran, old, next } = await refused({ limit: { ordered: true } });
    await world.jobs.submit(newer.create('later'));
    await world.drain(old);
    expect(ran).toEqual([]);

    world.clock.advance(5000);
    await world.drain(next);
    expect(ran).toEqual([null, 'later']);
  });

  test('a refusal uses no start of a rate limit', async () => {
    const { newer, ran, old } = await refused({ limit: { rate: { max: 1, per: '1h' } } });
    await world.jobs.submit(newer.create('healthy'));
    await world.drain(old);

    expect(ran).toEqual(['healthy']);
  });

  test.each([
    [false, [null, 'second']],
    [true, ['second']],
  ])('a refused job absorbs no duplicate, and with `replace: %s` the runs are %j', async (replace, expected) => {
    const dedupe = { key: 'k', while: 'waiting', replace } as const;
    const { newer, ran, old, next } = await refused({}, { id: undefined, dedupe });
    await world.jobs.submit(newer.create('second', { dedupe }));
    await world.drain(old);

    world.clock.advance(5000);
    await world.drain(next);
    expect(ran).toEqual(expected);
  });

  test('a submission takes the key of a refused job only if its own definition refuses that job too', async () => {
    const dedupe = { key: 'k' };
    const { newer, ran, old } = await refused({}, { dedupe });
    const submit = async (definition: typeof newer) => world.jobs.submit(definition.create('valid', { dedupe }));

    expect(await submit(newer)).toMatchObject({ created: false });
    expect(await submit(releases().older)).toMatchObject({ created: true });
    expect(await submit(releases().older)).toMatchObject({ created: false });
    await world.drain(old);
    expect(ran).toEqual(['valid']);
  });

  test('a job that no executor has refused keeps its key', async () => {
    const { older, newer } = releases();
    await world.jobs.submit(newer.create(null, { dedupe: { key: 'k' } }));

    expect(await world.jobs.submit(older.create('', { dedupe: { key: 'k' } }))).toMatchObject({ created: false });
  });

  test("a refused job holds up a schedule with `overlap: 'skip'` only until its payload is corrected", async () => {
    const { older, newer } = releases();
    const runWith = async (payload: string | null) => {
      await world.jobs.recurring.upsert('s', { every: '1h', overlap: 'skip', job: newer.create(payload) });
      return (await world.jobs.recurring.runNow('s'))!.id;
    };
    const first = await runWith(null);
    await world.drain(world.jobs.handler(older, ignore));
    expect(await runWith(null)).toBe(first);

    const second = await runWith('valid');
    expect(second).not.toBe(first);
    expect(await runWith('other')).toBe(second);
  });

  test.each([
    ['5m', 'failed'],
    ['2h', 'succeeded'],
  ] as const)('with `expiresAfter: %j`, a job that is accepted after its wait has %s', async (expiresAfter, state) => {
    const { old, next } = await refused({ expiresAfter });
    world.clock.advance(4 * minute);
    await world.drain(old);
    world.clock.advance(state === 'failed' ? 4 * minute : hour);
    await world.drain(next);

    expect((await job()).state).toBe(state);
  });

  test("one member's `RetryAfterError` doesn't delay the rest of its batch", async () => {
    const { older } = releases();
    await world.jobs.submit(['a', 'b'].map(id => older.create(id, { id })));
    const batched = transactionalBatch({ size: 2 }, (_, batch) => {
      if (batch.some(({ id }) => id === 'b')) throw new RetryAfterError('5h');
    });
    await world.start([world.jobs.handler(older, batched)]);
    await until(() => world.eventsOf('attempt_settled').length === 2);

    expect(await job('a')).toMatchObject({ state: 'succeeded' });
    expect(await dueInMs('b')).toBe(5 * hour);
  });

  test("a payload that isn't JSON fails its job at once", async () => {
    const { older } = releases();
    await world.jobs.store.submit([{ ...older.create('', { id: 'j' }), payload: '{not json' }]);

    expect(await world.drain(world.jobs.handler(older, ignore))).toMatchObject({ failed: 1 });
  });

  test('a repaired job runs at once', async () => {
    const { newer, ran, old } = await refused();
    await world.jobs.repair('j', { repaired: newer.create('repaired') });
    await world.drain(old);

    expect(ran).toEqual(['repaired']);
  });

  test('a refused job can be cancelled', async () => {
    await refused();

    expect(await world.jobs.cancel('j')).toBe('cancelled');
  });

  test('a workflow waits for longer than an hour, also before its first step', async () => {
    const flowOf = (schema: z.ZodType) => defineWorkflow({ name: 'flow', schema, steps: ['a'] });
    const [older, newer] = [flowOf(z.string()), flowOf(z.null())];
    await world.jobs.submit(newer.create(null, { id: 'j' }));
    await world.drain(world.jobs.handler(older, ignore));
    world.clock.advance(48 * hour);
    await world.drain(world.jobs.handler(older, ignore));
    expect(await dueInMs()).toBe(10 * minute);

    world.clock.advance(10 * minute);
    expect(await world.drain(world.jobs.handler(newer, ignore))).toMatchObject({ succeeded: 1 });
  });

  test('a batch handler gets the members that its schema accepts, and the others wait', async () => {
    const { older, newer } = releases();
    const batches: unknown[] = [];
    await world.jobs.submit(['a', null, 'b'].map(payload => newer.create(payload, { id: payload ?? 'j' })));
    const batched = transactionalBatch({ size: 3 }, (_, batch) => void batches.push(batch.map(({ id }) => id)));
    await world.start([world.jobs.handler(older, batched)]);
    await Promise.all(['a', 'j', 'b'].map(id => world.settled(id)));

    expect(batches.flat()).toEqual(['a', 'b']);
    expect(await job()).toMatchObject({ state: 'queued', failureReason: 'payload_invalid' });
  });

  test('an executor spreads the tries of many refused jobs, logs one, and is degraded but not down', async () => {
    const { older, newer } = releases();
    const ids = Array.from({ length: 120 }, (_, index) => `j${index}`);
    await world.jobs.submit(ids.map(id => newer.create(null, { id })));
    await world.start([world.jobs.handler(older, ignore)]);
    await until(() => world.eventsOf('attempt_settled').length === ids.length);
    await until(async () => (await world.jobs.health()).status === 'degraded');

    const latest = Math.max(...world.eventsOf('attempt_settled').map(({ nextRunAt }) => nextRunAt!.getTime()));
    expect(latest - world.clock.now() / 1000).toBe(5950);
    expect(world.log.of('payload_refused')).toHaveLength(1);
    expect((await world.jobs.health()).checks.executors.active[0]!.problems).toMatchObject([
      { code: 'payload_refused' },
    ]);
  });

  test('the test kit reports a refusal as an error', async () => {
    const { older, newer } = releases();
    const handlers = [world.jobs.handler(older, ignore)];
    await world.jobs.submit(newer.create(null, { id: 'j' }));
    expect((await world.drain(...handlers)).errors).toMatchObject([{ id: 'j', error: { code: 'PAYLOAD_INVALID' } }]);

    await world.jobs.runNow('j');
    const kit = testJobs(world.jobs);
    kit.clock.restore();
    await expect(kit.drain({ handlers, throwErrors: true })).rejects.toThrow('does not fit the schema');
    await expect(kit.runToEnd('j', { handlers })).rejects.toThrow('refuses its payload');
  });
});
