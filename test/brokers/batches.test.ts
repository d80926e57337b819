import { AsyncLocalStorage } from 'node:async_hooks';
import { afterAll, afterEach, beforeAll, beforeEach, expect, jest, test } from '@jest/globals';
import type { EntityManager } from '@mikro-orm/core';
import type { EntityManager as SqlEntityManager } from '@mikro-orm/postgresql';
import { z } from 'zod';
import type { Logger } from '../../src/core/basics/logger.ts';
import {
  defineMessage,
  jobEntities,
  Jobs,
  messageBatchHandler,
  messageHandler,
  PermanentError,
  routeMessages,
  type Message,
  type Unit,
  type UnitOfWorkOptions,
} from '../../src/index.ts';
import type { HandleMessage, HandlesMessages } from '../../src/transports/message-handler.ts';
import { Log } from '../executor/support/log.ts';
import { PostgresProxy } from '../faults/outages/support/postgres-proxy.ts';
import { eventually } from '../faults/processes/support/wait.ts';
import { spawnNode } from '../support/child.ts';
import { describeWith } from '../support/describe-with.ts';
import { createOrm, dbNameOf, drivers, dropOrm, type TestOrm } from '../support/orm.ts';
import { ManualTime } from '../unit-of-work/manual-time.ts';
import { LoadBalancer } from './support/load-balancer.ts';
import { brokerAt, sourceAt } from './support/topic-clients.ts';
import { topicServers, type TopicServer } from './support/topics.ts';

const schema = z.object({ n: z.number() });
const placed = defineMessage({ name: 'order.placed', schema, key: null });
const paid = defineMessage({ name: 'order.paid', schema, key: null });
const refunded = defineMessage({ name: 'order.refunded', schema, key: null });

let server: TopicServer;
let proxy: PostgresProxy;
let orm: TestOrm;
let log: Log;
/** The messages of each call of `write()`. */
let calls: Array<readonly Message[]>;
let queues = 0;
const cleanups: Array<() => unknown> = [];

for (const broker of topicServers) {
  const isNats = broker.title === 'NATS';
  const canRun = broker.find() !== null && drivers.includes('postgresql');

  describeWith(broker.program, canRun)(`batches on ${broker.title}`, () => {
    beforeAll(async () => {
      server = await broker.start(broker.find()!);
      proxy = await PostgresProxy.start();
      orm = await createOrm('postgresql', jobEntities, { port: proxy.port, pool: { max: 10 } });
      await query('create table effect (position serial, id text)');
    });
    beforeEach(async () => {
      await query('delete from effect; delete from durable_inbox_message');
      log = new Log();
      calls = [];
    });
    afterEach(async () => {
      for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
    });
    afterAll(async () => {
      await dropOrm(orm);
      await Promise.all([proxy.stop(), server.stop()]);
    });

    test('a backlog fills batches with default options, and a lone message runs too', async () => {
      const queue = await openQueue();
      const [lone, ...backlog] = messagesOf(1001);
      await queue.send(backlog);

      await queue.consume(messageBatchHandler({}, write));
      await expectEffects(backlog);
      await queue.send([lone!]);

      await expectEffects([lone!, ...backlog]);
      expect(largestCall()).toBe(50);
      expect(calls.length).toBeLessThan(40);
      expect(log.troubles).toEqual([]);
    });

    test('a router batches each type apart, keeps the order of keys, and rejects only invalid content', async () => {
      const queue = await openQueue();
      const names = [placed.name, paid.name, refunded.name, 'order.other'];
      const valid = messagesOf(80).map((message, n) => ({ ...message, name: names[Math.floor(n / 20)]! }));
      const invalid = { ...valid.pop()!, name: placed.name, content: '{"n":"0"}' };
      const keyOf = ({ id }: { id: string }) => `key-${numberOf({ id }) % 20}`;
      await queue.send([...valid, invalid], keyOf);

      const handlers = [
        messageBatchHandler(placed, {}, write),
        messageBatchHandler(paid, { size: 4, groupBy: ({ payload }) => payload.n % 2 }, write),
        messageHandler(refunded, (unit, message) => write(unit, [message])),
      ];
      await queue.consume(routeMessages(handlers, { otherwise: messageBatchHandler({}, write) }));

      const committed = await expectEffects(valid);
      const byKey = (all: Array<{ id: string }>) => idsOf(all.toSorted((a, b) => keyOf(a).localeCompare(keyOf(b))));
      expect(byKey(committed)).toEqual(byKey(valid));
      expect(mixedCalls(({ name }) => name)).toEqual([]);
      expect(mixedCalls(message => message.name === paid.name && numberOf(message) % 2)).toEqual([]);
      expect(largestCall(placed.name)).toBeGreaterThan(4);
      expect(largestCall(paid.name)).toBeLessThanOrEqual(4);
      expect(calls.flat().find(({ id }) => id === valid[1]!.id)).toMatchObject({ payload: { n: 1 } });
      expect(JSON.parse(await eventually(() => queue.deadLetters[0]))).toEqual(invalid);
    });

    test("a message that fails its schema is rejected, and doesn't split its batch", async () => {
      const queue = await openQueue();
      const valid = messagesOf(30);
      const invalid = { ...valid.pop()!, content: '{"n":"0"}' };
      await queue.send(valid.toSpliced(15, 0, invalid));

      await queue.consume(messageBatchHandler(placed, {}, write));

      await expectEffects(valid);
      expect(JSON.parse(await eventually(() => queue.deadLetters[0]))).toEqual(invalid);
      expect(await receipts("state <> 'processed'")).toEqual([invalid.id]);
      expect(log.troubles).toEqual(['message_rejected']);
    });

    test('batches that deadlock repeatedly get smaller', async () => {
      const queue = await openQueue();
      const messages = messagesOf(100);
      const clock = new ManualTime();
      await queue.send(messages);

      const handler = messageBatchHandler({ size: 8 }, async (unit, members) => {
        await write(unit, members);
        if (members.length === 1) return;
        clock.advance(100);
        await (unit.em as SqlEntityManager).execute('do $$ begin raise deadlock_detected; end $$');
      });
      await queue.consume(handler, { concurrency: 1 }, new Jobs({ orm, logger: log, notifications: false, clock }));

      await expectEffects(messages);
      expect(log.of('batch_split')).toHaveLength(3);
    });

    test('only the member that throws is blamed, and `concurrency` holds while the others run alone', async () => {
      const queue = await openQueue();
      const messages = messagesOf(30);
      const bad = messages[20]!;
      await queue.send(messages);
      let [running, most, startedAlone] = [0, 0, 0];

      const handler = messageBatchHandler({}, async (unit, members) => {
        most = Math.max(most, ++running);
        // Short handlers overlap only by chance, so the first lone member after the split waits for the second.
        const isAloneAfterSplit = members.length === 1 && log.of('batch_split').length > 0;
        if (isAloneAfterSplit && ++startedAlone === 1) await eventually(() => startedAlone > 1);
        await write(unit, members);
        running--;
        if (idsOf(members).includes(bad.id)) throw new PermanentError('bad');
      });
      await queue.consume(handler, { concurrency: 2 });

      await expectEffects(messages.filter(message => message !== bad));
      expect(JSON.parse(await eventually(() => queue.deadLetters[0]))).toEqual(bad);
      expect(await receipts('failure_count > 0')).toEqual([bad.id]);
      expect(most).toBe(2);
      expect(log.troubles).toEqual(['batch_split', 'message_rejected']);
    });

    test("a member that hangs holds up no other, and its abandoned batch doesn't block stop()", async () => {
      const queue = await openQueue();
      const messages = messagesOf(20);
      const hung = messages[15]!;
      await queue.send(messages);
      let isReleased = false;

      const handler = messageBatchHandler({ splitAfter: 200 }, async (unit, members) => {
        await write(unit, members);
        if (!idsOf(members).includes(hung.id)) return;
        await (members.length > 1 ? new Promise(() => {}) : eventually(() => isReleased));
      });
      const consumer = await queue.consume(handler);
      await expectEffects(messages.filter(message => message !== hung));
      await eventually(async () => (await queue.unacknowledged()) === 1);
      isReleased = true;
      await consumer.stop();

      await expectEffects(messages);
      expect(new Set(log.troubles)).toEqual(new Set(['batch_split']));
    });

    test('stop() finishes the running batch, and the next consumer batches the redeliveries in order', async () => {
      const queue = await openQueue();
      const messages = messagesOf(60);
      await queue.send(messages, message => `key-${numberOf(message) % 20}`);
      let isStopping = false;
      const handler = messageBatchHandler({}, async (unit, members) => {
        await write(unit, members);
        await eventually(() => isStopping);
      });
      const consumer = await queue.consume(handler, { concurrency: 1 });
      await eventually(() => calls.length > 0);

      isStopping = true;
      await consumer.stop();
      await expectEffects(calls[0]!);
      await queue.consume(handler, { concurrency: 1 });

      expect(idsOf(await expectEffects(messages))).toEqual(idsOf(messages));
      expect(calls.length).toBeLessThan(10);
    });

    test('a lost connection during a batch repeats no effect', async () => {
      const queue = await openQueue(500);
      const messages = messagesOf(100);
      await queue.send(messages);
      const balancer = await LoadBalancer.start([server.url]);
      cleanups.push(() => balancer.stop());
      let isCut = false;

      const handler = messageBatchHandler({}, async (unit, members) => {
        if (!isCut && members.length > 1) {
          isCut = true;
          balancer.cut();
        }
        await write(unit, members);
      });
      await queue.consume(handler, {}, createJobs(), server.url.replace(/\d+$/, String(balancer.port)));

      await log.until('consumer_connected');
      await eventually(async () => (await queue.unacknowledged()) === 0);
      await expectEffects(messages);
    });

    test('a database outage pauses the consumer, and counts no failure', async () => {
      const queue = await openQueue();
      const messages = messagesOf(60);
      await queue.consume(messageBatchHandler({}, write));
      // Only the database can make a replica the receiver.
      await queue.send(messages.slice(0, 1));
      await expectEffects(messages.slice(0, 1));

      proxy.goAway();
      await queue.send(messages.slice(1));
      await log.until('message_not_handled');
      proxy.comeBack();

      await log.until('consumer_resumed');
      await expectEffects(messages);
      expect(await receipts('failure_count > 0')).toEqual([]);
    });

    const tenantOf = (message: Message) => numberOf(message) % 3;
    test.each([
      ['share batches with `groupBy`', tenantOf, []],
      ['run alone without `groupBy`', undefined, ['batch_limited']],
      ['run alone if `groupBy` throws', () => JSON.parse('') as string, ['batch_limited']],
    ])("a tenant's messages %s", async (_, groupBy, troubles) => {
      const queue = await openQueue();
      const messages = messagesOf(30);
      await queue.send(messages);
      const tenant = new AsyncLocalStorage<number>();
      cleanups.push(() => tenant.disable());
      const strays: Message[] = [];

      const handler = messageBatchHandler({ groupBy }, (unit, members) => {
        strays.push(...members.filter(member => tenantOf(member) !== tenant.getStore()));
        return write(unit, members);
      });
      const jobs = createJobs({ requestContext: ({ message }, next) => tenant.run(tenantOf(message!), next) });
      await queue.consume(handler, {}, jobs);

      await expectEffects(messages);
      expect(strays).toEqual([]);
      expect(largestCall() > 1).toBe(groupBy === tenantOf);
      expect(log.troubles).toEqual(troubles);
    });

    test.each(['replacement', 'proxy', 'patch'])(
      'a %s of consume(), which batches would bypass, is refused',
      async kind => {
        const queue = await openQueue();
        let { unitOfWork }: HandlesMessages<EntityManager> = createJobs();
        const consume = unitOfWork.consume.bind(unitOfWork);
        const get = (target: object, name: string): unknown =>
          name === 'consume' ? consume : Reflect.get(target, name);

        if (kind === 'proxy') unitOfWork = new Proxy<typeof unitOfWork>(unitOfWork, { get });
        if (kind === 'patch') {
          const spy = jest.spyOn(Object.getPrototypeOf(unitOfWork) as typeof unitOfWork, 'consume');
          cleanups.push(() => spy.mockRestore());
        }
        if (kind === 'replacement') unitOfWork.consume = consume;

        await expect(queue.consume(messageBatchHandler({}, write), {}, { unitOfWork })).rejects.toMatchObject({
          option: 'jobs',
        });
      },
    );

    test('a limit of the broker below `size` is reported once', async () => {
      const queue = await openQueue(undefined, 5);
      const messages = messagesOf(60);
      await queue.send(messages);

      await queue.consume(messageBatchHandler({}, write), isNats ? {} : { prefetch: 5 });

      await expectEffects(messages);
      expect(log.of('batch_limited')).toMatchObject([{ option: isNats ? 'max_ack_pending' : 'prefetch' }]);
    });

    test('a limit of one is reported with the order that raising it would end', async () => {
      const queue = await openQueue(undefined, 1);
      const warn = jest.spyOn(log as Logger, 'warn');

      await queue.consume(messageBatchHandler({}, write), isNats ? {} : { prefetch: 1 });

      expect(warn).toHaveBeenCalledWith(
        expect.objectContaining({ event: 'batch_limited' }),
        expect.stringMatching(/raise it to \d+, unless you rely on the order that this limit keeps$/),
      );
    });

    test('after SIGKILL during 200 messages, only the one that kills is dead-lettered', async () => {
      const queue = await openQueue(1000);
      const messages = messagesOf(200);
      const killer = messages[30]!;
      await queue.send(messages);
      const start = async (crowd: number) => {
        const args = [dbNameOf(orm), server.url, queue.name, killer.id, String(crowd)];
        const child = spawnNode('test/brokers/programs/batch-consumer.ts', args);
        cleanups.push(() => child.kill());
        const exit = await child.exited;
        // Skips the 20 s after which the receiver's lease expires.
        await query("update durable_inbox_content set due_at = 0 where consumer = ''");
        return exit;
      };

      expect(await start(200)).toMatchObject({ signal: 'SIGKILL' });
      expect(await receipts("state = 'processing'")).toHaveLength(200);
      expect(await start(0)).toMatchObject({ signal: 'SIGKILL' });
      await queue.consume(messageBatchHandler({}, write), {}, createJobs({ maxFailures: 1 }));

      expect(JSON.parse(await eventually(() => queue.deadLetters[0]))).toEqual(killer);
      await expectEffects(messages.filter(message => message !== killer));
      expect(await receipts("state <> 'processed'")).toEqual([killer.id]);
    });
  });
}

async function openQueue(ackWaitMs?: number, maxAckPending?: number) {
  const name = `queue-${++queues}`;
  const destination = `order.${name}`;
  const sender = brokerAt(server.url);
  cleanups.push(() => sender.close());

  return {
    ...(await server.bind(name, destination, ackWaitMs, maxAckPending)),
    name,
    async send(messages: readonly Message[], keyOf: (message: Message) => string | null = () => null) {
      const metadata = { destination, correlationId: null, traceParent: null, traceState: null };
      const outgoing = messages.map(each => ({
        ...each,
        ...metadata,
        key: keyOf(each),
        document: JSON.stringify(each),
      }));
      await sender.publish(outgoing, new AbortController().signal);
    },
    async consume(handle: HandleMessage<EntityManager>, options = {}, jobs = createJobs(), url = server.url) {
      const consumer = await brokerAt(url, log).consume(jobs, { ...sourceAt(url, name), ...options } as never, handle);
      cleanups.push(() => consumer.stop());
      return consumer;
    },
  };
}

function createJobs(unitOfWork: UnitOfWorkOptions = {}): HandlesMessages<EntityManager> {
  return new Jobs({ orm, logger: log, notifications: false, unitOfWork });
}

/** The ids differ between queues, because a NATS stream drops duplicates. */
function messagesOf(length: number): Message[] {
  return Array.from({ length }, (_, n) => ({
    id: `${queues}-${n}`,
    name: placed.name,
    version: '1',
    content: `{"n":${n}}`,
  }));
}

function numberOf({ id }: { id: string }): number {
  return Number(id.split('-')[1]);
}

function idsOf(rows: ReadonlyArray<{ id: string }>): string[] {
  return rows.map(({ id }) => id);
}

async function write({ em }: Unit<EntityManager>, messages: readonly Message[]): Promise<void> {
  calls.push(messages);
  await (em as SqlEntityManager).execute('insert into effect (id) select unnest(array[?])', [idsOf(messages)]);
}

function largestCall(name: string = placed.name): number {
  return Math.max(...calls.filter(([first]) => first!.name === name).map(({ length }) => length));
}

function mixedCalls(valueOf: (message: Message) => unknown) {
  return calls.filter(messages => new Set(messages.map(valueOf)).size > 1);
}

/** Waits until each message has had its effect, exactly once. Returns the effects in order. */
async function expectEffects(messages: readonly Message[]) {
  const read = () => query('select id from effect order by position');
  await eventually(async () => (await read()).length >= messages.length);
  const effects = await read();

  expect(idsOf(effects).sort()).toEqual(idsOf(messages).sort());
  return effects;
}

async function receipts(condition: string): Promise<string[]> {
  return idsOf(await query(`select message_id as id from durable_inbox_message where ${condition}`));
}

function query(sql: string): Promise<Array<{ id: string }>> {
  return orm.em.fork().execute(sql);
}
