import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import type { JobsTelemetry } from '../../src/core/telemetry/telemetry.ts';
import { jobEntities, RetryAfterError, SnoozeError } from '../../src/index.ts';
import { latch } from '../executor/support/latch.ts';
import { eventually } from '../faults/processes/support/wait.ts';
import { describeWith } from '../support/describe-with.ts';
import { createOrm, dbNameOf, drivers, dropOrm, openOrm, type TestOrm } from '../support/orm.ts';
import { postgresUrl } from '../support/postgres-databases.ts';
import { Billing, fail, readWith, type Options } from './support/billing.ts';
import { rawServers, type RawServer } from './support/raw-queues.ts';

// A replay doesn't involve the broker, so one is enough.
const broker = rawServers.find(({ title }) => title === 'NATS')!;
let server: RawServer;
let orm: TestOrm;
let billing: Billing;

describeWith(broker.program, broker.find() !== null)('replays of stored dead letters', () => {
  beforeAll(async () => void (server = await broker.start(broker.find()!)));
  afterAll(() => server.stop());

  describe.each(drivers)('with %s', driver => {
    /** A waiting handler would hold SQLite's only connection. */
    const onServers = driver === 'sqlite' ? () => {} : test;

    beforeAll(async () => void (orm = await createOrm(driver, jobEntities)));
    afterEach(() => billing.stop());
    afterAll(() => dropOrm(orm));

    test('a replay has the trace, the baggage and what `read` has added', async () => {
      const received: unknown[] = [];
      const tenants: unknown[] = [];
      await service({
        telemetry: onReceive((message, next) => (received.push(message), next())),
        unitOfWork: { requestContext: ({ message }, next) => (tenants.push(Reflect.get(message!, 'tenant')), next()) },
      });
      const traceParent = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01';
      await billing.send(['paid'], null, { traceparent: traceParent, tracestate: 'a=1', baggage: 'plan=pro' });
      const read = readWith(() => ({ tenant: Buffer.from('acme'), offset: 2n ** 60n }));
      await billing.reject(1, { read });
      await replayAll({ read });

      const trace = { traceParent, traceState: 'a=1' };
      expect(received[1]).toMatchObject({ trace, baggage: 'plan=pro', message: { offset: 2n ** 60n } });
      expect(tenants.map(tenant => Buffer.isBuffer(tenant) && tenant.toString())).toEqual(['acme', 'acme']);
    });

    test('a running consumer finds a replay, even if a newer message of its key was processed', async () => {
      await service();
      let isBad = true;
      await billing.start(id => id === 'paid' && isBad && fail());
      await billing.send(['paid', 'shipped']);
      await eventually(() => billing.ids.includes('shipped'));
      isBad = false;
      await billing.replay('paid');

      await billing.untilNoContent();
      expect(billing.ids).toEqual(['shipped', 'paid']);
    });

    test('a replay gets fresh retries, and a new dead letter keeps its content and holds its key', async () => {
      await deadLetters(['placed', 'paid'], { unitOfWork: { maxFailures: 1 } });
      const tries: string[] = [];
      await billing.replayAll();
      await billing.start(id => tries.push(id) && id === 'placed' && Promise.reject(new RetryAfterError('1ms')));

      await untilHeldBy('placed');
      expect(tries).toEqual(['placed', 'placed']);
      expect((await billing.listed()).find(({ id }) => id === 'placed')).toMatchObject({ failureCount: 2 });
    });

    test('failing replays block the later ones of their keys, but not other keys', async () => {
      await service();
      const keys = Array.from({ length: 30 }, (_, index) => `order:${index}`);
      for (const key of keys) await billing.send([`${key} placed`, `${key} paid`], key);
      await billing.send(['healthy', 'last'], null);
      await billing.reject(62);
      await billing.jobs.inbox.replayAll({ consumers: [billing.name] }, { limit: 61, outOfOrder: true });
      const failFirst = (id: string) => id.endsWith('placed') && Promise.reject(new RetryAfterError('1h'));
      const consumer = await billing.start(failFirst);
      await eventually(() => billing.ids.includes('healthy'));
      await consumer.stop();

      // A new scan passes all blocked messages on its way to this one.
      await billing.replay('last');
      await billing.start(failFirst);
      await eventually(() => billing.ids.includes('last'));
      expect(billing.ids).toEqual(['healthy', 'last']);
    });

    test('without an order, the sender’s key finds a message, but blocks no replay', async () => {
      await service();
      await billing.send(['paid', 'placed']);
      await billing.reject(2, { key: () => null });
      const filter = { consumers: [billing.name], keys: ['order:42'] };
      expect(await billing.jobs.inbox.replayAll(filter, { limit: 'all' })).toEqual({ matched: 2, affected: 2 });
      await billing.start(id => id === 'paid' && Promise.reject(new RetryAfterError('1h')), { key: () => null });

      await eventually(() => billing.ids.includes('placed'));
    });

    test('only the queue that received a message replays it, although another has the same consumer name', async () => {
      await deadLetters(['placed']);
      const refunds = await new Billing(server, orm).declare();
      await refunds.send(['refunded'], 'order:43');
      await refunds.reject(1, { consumer: billing.name });
      await billing.replayAll();
      await refunds.start(() => {}, { consumer: billing.name });

      await eventually(async () => !(await billing.states()).refunded).finally(() => refunds.stop());
      expect([refunds.ids, await billing.states()]).toEqual([['refunded'], { placed: 'queued' }]);
    });

    test('a key waits for the replay of a retired queue, until a redelivery moves that to the new one', async () => {
      await deadLetters(['paid']);
      const next = await new Billing(server, orm).declare();
      const options = { consumer: billing.name };
      await next.send(['refunded']);
      await next.send(['other'], 'other');
      await next.reject(2, options);
      await billing.replayAll();
      await next.start(() => {}, options);
      await eventually(() => next.ids.includes('other'));
      await next.send(['paid']);

      await billing.untilNoContent().finally(() => next.stop());
      expect(next.ids).toEqual(['other', 'paid', 'refunded']);
    });

    test('messages with equal positions, as from a recreated stream, are all replayed', async () => {
      const ids = Array.from({ length: 5 }, (_, index) => `m-${index}`);
      await deadLetters(ids);
      await update('content', 'ordinal = 1', ids);
      await replayAll();

      expect(billing.ids.toSorted()).toEqual(ids);
    });

    test('a replay goes before a live message that waits for it, even if the broker redelivers it behind that one', async () => {
      await deadLetters(['placed']);
      await billing.start(id => id === 'paid' && Promise.reject(new SnoozeError('1h')));
      await billing.send(['paid', 'placed']);
      await eventually(async () => (await billing.states('message')).paid === 'failed');
      await billing.replay('placed');

      await billing.untilNoContent();
      expect(billing.ids).toEqual(['placed']);
    });

    onServers('a replay waits for a running live message of its key', async () => {
      await deadLetters(['placed']);
      await billing.send(['other'], 'other');
      await billing.reject(2);
      const [running, release] = [latch(), latch()];
      await billing.start(id => id === 'paid' && (running.open(), release.opened));
      await billing.send(['paid']);
      await running.opened;
      await billing.replayAll();

      await eventually(async () => !(await billing.states()).other);
      expect(billing.ids).toEqual(['other']);
      release.open();
      await billing.untilNoContent();
      expect(billing.ids).toEqual(['other', 'paid', 'placed']);
    });

    onServers('an earlier replay waits for a later one that is running', async () => {
      await deadLetters(['placed', 'paid']);
      await billing.send(['other'], 'other');
      await billing.reject(3);
      const [running, release] = [latch(), latch()];
      await billing.replay('paid');
      await billing.start(id => id === 'paid' && (running.open(), release.opened));
      await running.opened;
      await billing.replayAll();

      await eventually(async () => !(await billing.states()).other);
      expect(billing.ids).toEqual(['other']);
      release.open();
      await billing.untilNoContent();
      expect(billing.ids).toEqual(['other', 'paid', 'placed']);
    });

    onServers('the claim of a slow replay is renewed, also during a stop', async () => {
      await deadLetters(['paid'], { unitOfWork: { lease: '3s' } });
      const [running, release] = [latch(), latch()];
      const claim = async () =>
        (await billing.sql('select due_at from durable_inbox_content where consumer = ?', [billing.name]))[0]!.due_at;
      await billing.replayAll();
      const consumer = await billing.start(() => (running.open(), release.opened));
      await running.opened;
      const [stopped, first] = [consumer.stop(), Number(await claim())];

      await eventually(async () => Number(await claim()) > first);
      release.open();
      await stopped;
      expect(await billing.states()).toEqual({});
    });

    onServers('a stop returns the claims that have not started', async () => {
      await service();
      await billing.send(['a', 'b'], null);
      await billing.reject(2);
      const [running, release] = [latch(), latch()];
      await billing.replayAll();
      const consumer = await billing.start(() => (running.open(), release.opened), { concurrency: 1 });
      await running.opened;
      const stopped = consumer.stop();
      release.open();
      await stopped;

      expect(await billing.states()).toEqual({ b: 'queued' });
      await billing.start();
      await billing.untilNoContent();
    });

    test('an expired claim is taken over, and a processed message does not run again', async () => {
      await deadLetters(['placed', 'paid']);
      await billing.send(['other'], 'other');
      await billing.reject(3);
      await billing.replayAll();
      await update('content', "state = 'running', due_at = 1, token = 'crashed'", ['placed', 'other']);
      await update('message', "state = 'processed'", ['other']);
      await billing.start();

      await billing.untilNoContent();
      expect(billing.ids).toEqual(['placed', 'paid']);
    });

    test('the broker’s copy neither overtakes an earlier replay nor cancels its own', async () => {
      await deadLetters(['placed', 'paid']);
      await billing.replayAll();
      await update('content', 'due_at = 9000000000000000', ['placed']);
      await billing.send(['paid']);
      await billing.send(['other'], 'other');
      await billing.start(undefined, { concurrency: 1 });
      await eventually(() => billing.ids.includes('other'));
      expect(await billing.states()).toEqual({ placed: 'queued', paid: 'queued' });
      await update('content', 'due_at = 1', ['placed']);

      await billing.untilNoContent();
      expect(billing.ids).toEqual(['other', 'placed', 'paid']);
    });

    test('a message that is discarded just before it would be stored leaves no content', async () => {
      const discard = () => billing.jobs.inbox.discard({ consumers: [billing.name] }, { limit: 'all' });
      await service({ telemetry: onReceive((_, next) => next().finally(discard)) });
      await billing.send(['paid', 'shipped']);
      await billing.start(id => id === 'paid' && fail());

      await eventually(() => billing.ids.includes('shipped'));
      expect([await billing.states(), billing.queue.rejected()]).toEqual([{}, 0]);
    });

    test('content follows receipts that were changed without it', async () => {
      await deadLetters(['replayed', 'processed', 'pruned', 'untouched']);
      await billing.queue.send('<order/>');
      await billing.reject(5);
      const { id } = (await billing.listed()).find(({ name }) => name === 'unreadable')!;
      await update('message', "state = 'failed', failure_count = 0, finished_at = null", ['replayed', id]);
      await update('message', "state = 'processed'", ['processed']);
      await billing.sql("delete from durable_inbox_message where message_id = 'pruned'");
      await billing.start();

      await eventually(async () => Object.keys(await billing.states()).length === 2);
      expect(billing.ids).toEqual(['replayed']);
      expect((await billing.listed()).map(message => message.id).sort()).toEqual([id, 'untouched']);
    });

    test('a replay whose retry is not due, as after a crash, stays before the live messages of its key', async () => {
      await deadLetters(['placed']);
      await billing.replayAll();
      await update('message', "state = 'failed', finished_at = null, next_attempt_at = 9000000000000000", ['placed']);
      await billing.start(undefined, { concurrency: 1 });
      const isTried = 'select 1 from durable_inbox_content where consumer = ? and due_at > ?';
      await eventually(async () => (await billing.sql(isTried, [billing.name, Date.now() * 1000])).length > 0);
      await billing.send(['paid']);
      await billing.send(['other'], 'other');
      await eventually(() => billing.ids.includes('other'));
      await update('message', 'next_attempt_at = 1', ['placed']);
      await update('content', 'due_at = 1', ['placed']);

      await eventually(() => billing.ids.includes('paid'));
      expect(billing.ids).toEqual(['other', 'placed', 'paid']);
    });

    test.each([
      ['cannot be decoded', '{"content":"","key":null,"added":"AAAA"}'],
      ['was edited', '{"content":"edited","key":null}'],
    ])('content that %s stays a dead letter, and holds its key', async (_, document) => {
      await deadLetters(['placed', 'paid']);
      await update('content', `document = '${document}'`, ['placed']);
      await billing.replayAll();
      await billing.start();

      await untilHeldBy('placed');
      expect(billing.ids).toEqual([]);
    });

    test('three replicas replay each message once, and each key in order, although tries fail', async () => {
      await service();
      const keys = Array.from({ length: 25 }, (_, index) => `order:${index}`);
      const steps = ['d', 'c', 'b', 'a'];
      for (const step of steps) for (const key of keys) await billing.send([`${key} ${step}`], key);
      await billing.reject(100);
      await billing.replayAll();
      const failed = new Set<string>();
      const failOnce = (id: string) => /[27] c/.test(id) && !failed.has(id) && failed.add(id) && Promise.reject(new RetryAfterError('1ms')); // prettier-ignore
      await Promise.all([1, 2, 3].map(() => billing.start(failOnce)));

      await billing.untilNoContent();
      const stepsOf = (key: string) => billing.ids.filter(id => id.startsWith(`${key} `)).map(id => id.at(-1));
      expect(keys.map(stepsOf)).toEqual(keys.map(() => steps));
    });

    (driver === 'postgresql' ? test : () => {})(
      'a consumer that lacks a privilege is refused at its start',
      async () => {
        await service();
        const role = `${dbNameOf(orm)}_app`;
        await billing.sql(
          `create role ${role} login password 'secret'; grant all on all tables in schema public to ${role}`,
        );
        await billing.sql(`revoke delete on durable_inbox_content from ${role}`);
        const url = new URL(postgresUrl());
        [url.username, url.password] = [role, 'secret'];
        const limited = await openOrm(driver, jobEntities, { dbName: dbNameOf(orm), clientUrl: url.href } as never);

        try {
          await expect((await new Billing(server, limited).declare()).start()).rejects.toThrow(/Grant it .*delete/);
        } finally {
          await limited.close();
          await billing.sql(`drop owned by ${role}; drop role ${role}`);
        }
      },
    );
  });
});

async function service(options?: Options): Promise<void> {
  billing = await new Billing(server, orm, options).declare();
}

/** Dead-letters messages of one key. */
async function deadLetters(ids: readonly string[], options?: Options): Promise<void> {
  await service(options);
  await billing.send(ids);
  await billing.reject(ids.length);
}

async function replayAll(options: object = {}): Promise<void> {
  await billing.replayAll();
  await billing.start(undefined, options);
  await billing.untilNoContent();
}

async function untilHeldBy(id: string): Promise<void> {
  const held = async () => (await billing.jobs.inbox.heldKeys({ consumers: [billing.name] })).keys;
  await eventually(async () => (await held()).some(({ holderId }) => holderId === id));
}

async function update(table: 'content' | 'message', set: string, ids: readonly string[]): Promise<void> {
  for (const id of ids) {
    await billing.sql(`update durable_inbox_${table} set ${set} where consumer = ? and message_id = ?`, [
      billing.name,
      id,
    ]);
  }
}

function onReceive(receive: JobsTelemetry['receive']): Options['telemetry'] {
  const last = (...all: unknown[]) => (all.at(-1) as () => never)();
  return () => ({
    send: last,
    handle: last,
    publish: last,
    detached: last,
    trace: () => undefined,
    listen() {},
    receive,
  });
}
