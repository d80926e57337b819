import { describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { definitionsMetadata } from '../../src/core/rules/executor-metadata.ts';
import {
  defineJob,
  defineWorkflow,
  InvalidOptionError,
  NoResultError,
  PermanentError,
  RepairMismatchError,
  transactionalBatch,
  type RunningJob,
} from '../../src/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { anExecutor } from '../support/builders.ts';
import { until } from '../support/until.ts';
import { forEachDatabase, forEachStore } from './steps/support.ts';

type Old = { order: string };

const hour = 3_600_000;
const schema = z.object({ orderId: z.string() });
const convert = (old: Old) => ({ orderId: old.order });
const from = { '1': convert };

const oldName = defineJob<Old>()({ name: 'mail.receipt' });
const oldVersion = defineJob<Old>()({ name: 'receipt.send' });
const alert = defineJob({ name: 'receipt.failed', version: '2', schema });
const options = { name: 'receipt.send', version: '2', schema, from: { ...from, 'mail.receipt': from } };
const receipt = defineJob({ ...options, onFailure: alert });

function refuse(): never {
  throw new PermanentError('refused');
}

forEachStore(world => {
  const recorder = (definition = receipt) => {
    const seen: Array<RunningJob<unknown, unknown>> = [];
    return [world.jobs.handler(definition, job => void seen.push(job)), seen] as const;
  };

  describe('a job of an older version or a former name', () => {
    test('runs as a job of the current definition, and stays stored as it was', async () => {
      const [handler, seen] = recorder();
      await world.jobs.submit(oldName.create({ order: 'a' }, { id: 'a' }));
      await world.jobs.submit(oldVersion.create({ order: 'b' }, { id: 'b', after: [{ scope: '', id: 'a' }] }));

      await world.jobs.executor({ handlers: [handler], lease: false }).runUntilIdle();

      const current = { name: 'receipt.send', version: '2' };
      expect(seen).toMatchObject([
        { ...current, payload: { orderId: 'a' }, payloadText: '{"orderId":"a"}' },
        { ...current, payload: { orderId: 'b' } },
      ]);
      const stored = { name: 'mail.receipt', version: '1' };
      expect(await world.jobs.get('a', { payload: true })).toMatchObject({ ...stored, payload: '{"order":"a"}' });
      expect(await world.settled('a')).toMatchObject(stored);
    });

    test('counts as served, unless the definition omits its version', async () => {
      await world.start([recorder()[0]]);
      await world.jobs.queues.pause('default');
      const older = defineJob<Old>()({ name: 'mail.receipt', version: '0' });
      await world.jobs.submit([oldName, oldVersion, older].map(each => each.create({ order: 'a' })));

      expect(await world.jobs.admin.unknown()).toMatchObject([{ name: 'mail.receipt', version: '0' }]);
    });

    test('goes to a handler of exactly its version, if the executor has one', async () => {
      const [handler, seen] = recorder();
      await world.jobs.submit(oldVersion.create({ order: 'a' }));

      const drained = await world.drain(
        handler,
        world.jobs.handler(oldVersion, () => {}),
      );

      expect([drained.succeeded, seen]).toEqual([1, []]);
    });

    test('runs after it has failed under the old code, and as a copy', async () => {
      const [handler, seen] = recorder();
      await world.jobs.submit(oldName.create({ order: 'a' }, { id: 'a' }));
      await world.drain(world.jobs.handler(oldName, refuse));

      await world.jobs.retry('a');
      await world.drain(handler);
      await world.jobs.runAgain('a');
      await world.drain(handler);

      expect(seen.map(job => job.payload)).toEqual([{ orderId: 'a' }, { orderId: 'a' }]);
    });

    test('is read through the current definition, with its result if that fits', async () => {
      const old = defineJob<Old, unknown>()({ name: 'mail.receipt', result: true });
      const current = defineJob({ ...options, result: z.number() });
      await world.jobs.submit(['1', 'x'].map(order => old.create({ order }, { id: order })));
      await world.drain(world.jobs.handler(old, ({ id }) => (id === '1' ? 1 : id)));

      expect(await world.jobs.get(current, '1')).toMatchObject({ payload: { orderId: '1' }, result: 1 });
      expect(await world.jobs.wait(current, '1', { timeout: '5s' })).toBe(1);
      await expect(world.jobs.wait(current, 'x', { timeout: '5s' })).rejects.toThrow(NoResultError);
      const staged = await testJobs(world.jobs).staged(world.orm?.em.fork(), current);
      expect(staged.map(job => job.payload)).toEqual([{ orderId: '1' }, { orderId: 'x' }]);
    });

    test('is cancelled by its subject and the current name', async () => {
      const other = defineJob<null>()({ name: 'other' });
      await world.jobs.submit([oldName.create({ order: 'a' }, { subject: 's' }), other.create(null, { subject: 's' })]);

      expect(await world.jobs.cancelBySubject('s', { names: [receipt.name] })).toMatchObject({ cancelled: 1 });
    });

    test('gets the current name and version with a repaired payload, which is not converted', async () => {
      const [handler, seen] = recorder();
      await world.jobs.submit(oldName.create({ order: 'a' }, { id: 'a' }));

      await expect(world.jobs.repair('a', { repaired: alert.create({ orderId: 'b' }) })).rejects.toThrow(
        RepairMismatchError,
      );
      await world.jobs.repair('a', { repaired: receipt.create({ orderId: 'b' }) });
      await world.drain(handler, world.jobs.handler(oldName, refuse));

      expect(seen).toMatchObject([{ payload: { orderId: 'b' } }]);
    });
  });

  describe('the failure job of a converted job gets the current payload and name', () => {
    const expected = [{ payload: { orderId: 'a' }, version: '2', failure: { id: 'a', name: 'receipt.send' } }];

    test("in an executor without the original's handler", async () => {
      const [handler, seen] = recorder(alert as never);
      await world.jobs.submit(oldName.create({ order: 'a' }, { id: 'a' }));

      await world.drain(world.jobs.handler(receipt, refuse));
      await world.drain(handler);

      expect(seen).toMatchObject(expected);
    });

    test("if recovery enqueues it from a dead executor's row", async () => {
      const [handler, seen] = recorder(alert as never);
      const { store } = world.jobs;
      const metadata = definitionsMetadata([receipt], [{ name: 'mail.receipt', version: '1', definition: receipt }]);
      await store.register(anExecutor({ id: 'dead', leaseUntil: 1, metadata }));
      await world.jobs.submit(oldName.create({ order: 'a' }, { id: 'a' }));
      await store.claim({ executorId: 'dead', definitions: [oldName], queues: null, limit: 1 });
      await store.retire('dead');

      await store.recoverLapsed(10);
      await world.drain(handler);

      expect(seen).toMatchObject(expected);
    });
  });

  describe.each(['onFailure', 'onCancel'] as const)('the `%s` job of a definition that converts', option => {
    const failed = (version: string) => defineJob({ name: 'pay.failed', version, schema, from: { '0': convert } });
    const pay = (version: number, failure: object) => {
      const from = { [version - 1]: convert };
      return defineWorkflow({ name: 'pay', version: String(version), schema, from, [option]: failure });
    };
    const run = (definition: unknown) =>
      world.jobs.executor({ handlers: [recorder(definition as never)[0]] }).runUntilIdle();

    test('is refused at its first version', () => {
      expect(() => pay(2, failed('1'))).toThrow(/Give "pay.failed" a new `version` too, and `from: \{ '1'/);
    });

    test('is refused by the executors of both, unless its version has changed too', async () => {
      await run(pay(2, failed('2')));
      await run(pay(2, failed('2')));
      const unchanged = failed('2');

      await expect(run(pay(3, unchanged))).rejects.toThrow(/a new `version` too, and `from: \{ '2'/);
      await expect(run(unchanged)).rejects.toThrow(InvalidOptionError);
      await run(pay(3, failed('3')));
    });

    test('may also belong to the kept definition of the old version', async () => {
      const shared = failed('2');
      const kept = (failure: object) => defineWorkflow({ name: 'pay', schema, [option]: failure });
      await run(kept(failed('1')));
      const handlers = [kept(shared), pay(2, shared)].map(definition => recorder(definition as never)[0]);
      await world.jobs.executor({ handlers }).runUntilIdle();

      await expect(world.jobs.executor({ handlers }).runUntilIdle()).resolves.toBeDefined();
    });

    test('is refused if it has changed only for another definition', async () => {
      for (const version of ['1', '2']) await run(defineWorkflow({ name: 'pay', schema, [option]: failed(version) }));

      await expect(run(pay(2, failed('2')))).rejects.toThrow(/a new `version` too/);
    });
  });

  test('a failure job with its own `from` gets the current payload of a job that failed under the old code', async () => {
    const old = defineJob<Old>()({ name: 'pay', onFailure: defineJob<Old>()({ name: 'pay.failed' }) });
    const onFailure = defineJob({ name: 'pay.failed', version: '2', schema, from });
    const current = defineJob({ name: 'pay', version: '2', schema, from, onFailure });
    const [handler, seen] = recorder(onFailure as never);
    await world.jobs.submit(old.create({ order: 'a' }));
    await world.drain(world.jobs.handler(old, refuse));

    await world.drain(handler, world.jobs.handler(current, refuse));

    expect(seen).toMatchObject([{ payload: { orderId: 'a' } }]);
  });

  test("a workflow's batch gets the result of a member that was converted", async () => {
    const old = defineJob<Old, string>()({ name: 'mail.receipt', result: true });
    const current = defineJob({ ...options, result: z.string() });
    const owner = defineWorkflow<null>()({ name: 'owner', steps: ['stage', 'mails'] });
    const results: unknown[] = [];
    const ownerHandler = world.jobs.handler(owner, async job => {
      const members = [old.create({ order: 'a' })];
      const ids = await job.transactionalStep('stage', em => job.stageBatch(em, 'mails', members));
      await job.waitForBatch('mails', { timeout: '1h' });
      results.push(await job.resultOf(current, ids));
    });
    await world.jobs.submit(owner.create(null));

    await world.drain(
      ownerHandler,
      world.jobs.handler(current, job => job.payload.orderId),
    );

    expect(results).toEqual([['a']]);
  });

  test('an executor refuses two definitions that convert one version', () => {
    const handlers = [receipt, defineJob({ ...options, version: '3' })].map(each => world.jobs.handler(each, refuse));

    expect(() => world.jobs.executor({ handlers })).toThrow(InvalidOptionError);
  });

  describe('a workflow', () => {
    const shape = { steps: ['charge'], signals: { go: z.string() } } as const;
    const undo = defineJob({ name: 'undo', version: '2', schema });
    const v1 = defineWorkflow<Old>()({ name: 'order', ...shape, signals: { go: true, gone: true } });
    const v2 = defineWorkflow({
      name: 'order.fulfil',
      version: '2',
      schema,
      ...shape,
      onCancel: undo,
      from: { order: from },
    });
    const v3 = defineWorkflow({ name: 'order.fulfil', version: '3', schema, ...shape, from: { order: from } });

    function setUp() {
      const calls: string[] = [];
      const handlerOf = (definition: typeof v1 | typeof v2) => {
        return world.jobs.handler(definition as typeof v2, async job => {
          await job.step('charge', () => void calls.push(`charge ${job.version} ${job.payloadText}`));
          await job.waitForSignal('go', { timeout: '1w' });
          calls.push(`end ${job.version}`);
        });
      };
      const drain = (...definitions: Array<Parameters<typeof handlerOf>[0]>) => {
        world.clock.advance(hour);
        return world.drain(...definitions.map(handlerOf));
      };

      return { calls, handlerOf, drain, submitted: world.jobs.submit(v1.create({ order: 'a' }, { id: 'a' })) };
    }

    test("that has steps of the older version waits for that version's handler, and is reported", async () => {
      const { calls, handlerOf, drain, submitted } = setUp();
      await submitted;
      await drain(v1);
      await world.jobs.signal(v2, 'a', 'go', 'yes');

      await world.start([handlerOf(v2)]);
      expect(await world.settled('a', 2)).toMatchObject({ outcome: 'snoozed' });
      expect(await world.log.until('workflow_unknown')).toMatchObject({ id: 'a' });
      expect((await world.jobs.whyWaiting('a'))?.text).toContain('workflow_unknown');
      await until(async () => JSON.stringify(await world.jobs.health()).includes('workflow_unknown'));
      await world.stop();
      await drain(v1, v2);

      expect(calls).toEqual(['charge 1 {"order":"a"}', 'end 1']);
    });

    test('that has steps is not converted by a plain job', async () => {
      const { drain, submitted } = setUp();
      const [handler, seen] = recorder(defineJob({ name: 'order', version: '2', schema, from }) as never);
      await submitted;
      await drain(v1);
      await world.jobs.runNow('a');

      await world.drain(handler);

      expect([seen, await world.stateOf('a')]).toEqual([[], 'queued']);
    });

    test("that has begun under a conversion is not repeated by a plain job's handler after a rollback", async () => {
      const { calls, drain, submitted } = setUp();
      const [handler, seen] = recorder(defineJob<Old>()({ name: 'order' }) as never);
      await submitted;
      await drain(v2);
      await world.jobs.signal(v2, 'a', 'go', 'yes');

      await world.drain(handler);
      await drain(v2);

      expect([seen, calls]).toEqual([[], ['charge 2 {"orderId":"a"}', 'end 2']]);
    });

    test('that has begun under a conversion continues only under that definition', async () => {
      const { calls, drain, submitted } = setUp();
      await submitted;
      await drain(v2);
      await world.jobs.signal(v2, 'a', 'go', 'yes');

      await drain(v1);
      await drain(v3);
      expect(await world.stateOf('a')).toBe('queued');
      await drain(v1, v2);

      expect(calls).toEqual(['charge 2 {"orderId":"a"}', 'end 2']);
      expect((await world.jobs.steps('a')).map(step => step.name)).toEqual(['charge', 'go']);
    });

    test.each([
      ['is converted if it can read', 'go', 'yes', 'end 2'],
      ['is not converted if its schema refuses', 'go', 1, undefined],
      ["is not converted if it doesn't declare", 'gone', 'yes', undefined],
    ] as const)('%s a signal that came before its start', async (_, name, value, end) => {
      const { calls, drain, submitted } = setUp();
      await submitted;
      await world.jobs.signal(v1, 'a', name, value);

      await drain(v2);

      expect(calls.at(-1)).toBe(end);
    });

    test("is not converted while another executor has the older version's handler", async () => {
      const { calls, drain, submitted } = setUp();
      await submitted;
      const metadata = definitionsMetadata([v1]);
      await world.jobs.store.register(anExecutor({ id: 'old', leaseUntil: Number.MAX_SAFE_INTEGER, metadata }));

      await drain(v2);
      expect(calls).toEqual([]);
      await world.jobs.store.retire('old');
      await drain(v2);

      expect(calls).toEqual(['charge 2 {"orderId":"a"}']);
    });

    test('whose conversion throws can still begin under the older version', async () => {
      const { calls, drain, submitted } = setUp();
      await submitted;

      await drain(defineWorkflow({ name: 'order', version: '2', schema, ...shape, from: { '1': refuse } }) as never);
      await drain(v1);

      expect(calls).toEqual(['charge 1 {"order":"a"}']);
    });

    test('that has steps of the older version refuses a payload of the current one', async () => {
      const { drain, submitted } = setUp();
      await submitted;
      await drain(v1);

      await expect(world.jobs.repair('a', { repaired: v2.create({ orderId: 'b' }) })).rejects.toThrow(
        RepairMismatchError,
      );
    });

    test('that is converted and cancelled gives its `onCancel` job the current payload', async () => {
      const { drain, submitted } = setUp();
      const [handler, seen] = recorder(undo as never);
      await submitted;
      await drain(v2);

      await world.jobs.cancel('a');
      await world.drain(handler);

      expect(seen).toMatchObject([{ payload: { orderId: 'a' }, failure: { name: 'order.fulfil' } }]);
    });
  });
});

forEachDatabase(world => {
  test('a batch handler gets the converted payloads of a batch', async () => {
    const batches: unknown[] = [];
    const handler = world.jobs.handler(
      receipt,
      transactionalBatch({ size: 10 }, async (_, batch) => void batches.push(batch.map(job => job.payload))),
    );
    await world.jobs.submit(['a', 'b'].map(order => oldName.create({ order })));

    await world.jobs.executor({ handlers: [handler], lease: false }).runUntilIdle();

    expect(batches).toEqual([[{ orderId: 'a' }, { orderId: 'b' }]]);
  });
});
