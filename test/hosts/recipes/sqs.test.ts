import { SQS } from '@aws-sdk/client-sqs';
import { MikroORM } from '@mikro-orm/core';
import { Jobs, SnoozeError, type Message } from 'mikro-orm-jobs';
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import { basename } from 'node:path';
import { afterEach, beforeEach, describe, test } from 'node:test';
import { orderIds } from './application.js';
import { Database } from './database.js';
import { ormOptions, Payment, sendReceipt } from './shop.js';
import { consumeSqsBatches } from './sqs-batches.js';
import { runBilling } from './sqs-billing.js';
import { clientOptions, orderedSqs, sqs } from './sqs-client.js';
import { consumeSqs } from './sqs-consumer.js';
import { orderPaid } from './sqs-messages.js';
import { sqsTransport } from './sqs-transport.js';
import { until } from './until.js';

let database: Database;
let orm: MikroORM;
let jobs: Jobs;
let stopping: AbortController;
let running: Promise<void>;

beforeEach(async () => {
  database = await new Database().create();
  orm = await MikroORM.init(ormOptions(database.url));
  jobs = new Jobs({ orm });
  stopping = new AbortController();
});
afterEach(async () => {
  stopping.abort();
  await running;
  await orm.close();
  await database.drop();
});

test('outbox messages become jobs, and one that is too large goes to review', async () => {
  const queue = await createQueue();
  await jobs.unitOfWork.execute(async ({ outbox }) => {
    outbox.add({ ...message('large'), content: 'x'.repeat(1_100_000) });
    for (let index = 0; index < 25; index++) {
      outbox.add(orderPaid.create({ orderId: String(index) }, { id: `order-${index}` }));
    }
  });

  running = runBilling(jobs, sqs, queue, stopping.signal);
  await until(
    async () =>
      (await database.count(`durable_outbox_message where state = 'sent'`)) === 25 && (await sizeOf(queue)) === 0,
  );
  await until(async () => (await jobs.outbox.get('large'))?.state === 'review');

  assert.equal(await database.count('durable_job'), 25);
  assert.match((await jobs.outbox.get('order-0'))!.receipt!, /^[\da-f-]{36}$/);
});

test('duplicates, failures and snoozes take effect once, without waiting for the visibility timeout', async () => {
  const queue = await createQueue({ VisibilityTimeout: '3600' });
  const errors = new Map([
    ['failed', new Error('declined')],
    ['snoozed', new SnoozeError('1s')],
  ]);
  await send(queue, ...['twice', 'twice', 'failed', 'snoozed'].map(body));

  consume(queue, id => {
    const error = errors.get(id);
    if (errors.delete(id)) throw error;
  });
  await until(async () => (await sizeOf(queue)) === 0);

  await database.assertOnce('payment', ['twice', 'failed', 'snoozed']);
});

test('a missing queue counts no failure, even against the only pending message', async () => {
  const queue = await createQueue();
  await sqs.deleteQueue({ QueueUrl: queue });
  await jobs.unitOfWork.execute(async ({ outbox }) => outbox.add(message('early')));

  running = runBilling(jobs, sqs, queue, stopping.signal);
  await until(() => database.count('durable_outbox_message where send_count >= 2'));
  await createQueue({}, basename(queue));
  await until(() => database.count('durable_job'));

  assert.equal(await database.count('durable_outbox_message where failure_count > 0'), 0);
});

test('a silent server counts no failure, even against the only pending message', async () => {
  const server = createServer(socket => socket.resume()).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  await jobs.unitOfWork.execute(async ({ outbox }) => outbox.add(message('waiting')));

  const relay = jobs.relay({ transport: sqsTransport(new SQS({ ...clientOptions, endpoint }), `${endpoint}/queue`) });
  await Promise.all([once(server, 'connection'), relay.start()]);
  await relay.stop();
  server.close();

  assert.equal(await database.count(`durable_outbox_message where state = 'pending' and failure_count = 0`), 1);
});

test('one failed send repeats no other message of its batch', async t => {
  const queue = await createQueue();
  t.mock.method(sqs, 'sendMessage', () => Promise.reject(new Error('throttled')), { times: 1 });
  await jobs.unitOfWork.execute(async ({ outbox }) => ['a', 'b', 'c'].forEach(id => outbox.add(message(id))));

  const relay = jobs.relay({ transport: sqsTransport(sqs, queue) });
  await relay.start();
  await until(async () => (await database.count(`durable_outbox_message where state = 'sent'`)) === 3);
  await relay.stop();

  assert.equal(await sizeOf(queue), 3);
});

test('invalid messages are dead-lettered at their first delivery, and an unknown name is retried', async () => {
  const queue = await createQueue({ VisibilityTimeout: '3600' });
  const dead = await createQueue({}, `${basename(queue)}-dead`);
  const changed = (id: string, changes: Partial<Message>) => JSON.stringify({ ...message(id), ...changes });
  const invalid = [
    'not JSON',
    'null',
    changed('no id', { id: undefined }),
    changed('first', { content: '{"orderId":"other"}' }),
    changed('number', { content: '{"orderId":42}' }),
  ];
  await send(queue, body('first'));
  running = runBilling(jobs, sqs, queue, stopping.signal);
  await until(() => database.count('durable_job'));

  await send(queue, ...invalid, changed('unknown', { name: 'order.lost' }), body('the last'));
  await until(async () => (await sizeOf(queue)) === 1);
  await until(() => database.count(`durable_inbox_message where message_id = 'unknown' and failure_count > 1`));

  const { Messages = [] } = await sqs.receiveMessage({ QueueUrl: dead, MaxNumberOfMessages: 10 });
  assert.deepEqual(Messages.map(({ Body }) => Body!).sort(), invalid.sort());
  assert.equal(await database.count('durable_job'), 2);
});

test('a message whose job is invalid runs once, and waits for a missing dead letter queue', async t => {
  const { mock } = t.mock.method(console, 'error', () => {});
  const queue = await createQueue({ VisibilityTimeout: '1' });
  const MessageAttributes = { origin: { DataType: 'String', StringValue: 'shop' } };
  await sqs.sendMessage({ QueueUrl: queue, MessageBody: body('not a job id'), MessageAttributes });
  let calls = 0;

  consume(queue, id => {
    calls++;
    sendReceipt.create({ orderId: id }, { id });
  });
  await until(() => mock.calls.some(call => String(call.arguments[0]).includes('Could not handle')));
  const dead = await createQueue({}, `${basename(queue)}-dead`);
  await until(async () => (await sizeOf(queue)) === 0);

  const { Messages } = await sqs.receiveMessage({ QueueUrl: dead, MessageAttributeNames: ['All'] });
  assert.deepEqual(Messages![0]!.MessageAttributes, MessageAttributes);
  assert.equal(calls, 1);
  await database.assertOnce('payment', []);
});

test('the consumer outlasts a failed receive and a database outage', async t => {
  const { mock } = t.mock.method(console, 'error', () => {});
  const untilLogged = (text: string) => until(() => mock.calls.some(call => String(call.arguments[0]).includes(text)));
  const name = randomUUID();
  const queue = await createQueue({}, name);
  await sqs.deleteQueue({ QueueUrl: queue });

  consume(queue);
  await untilLogged('Could not receive');
  await createQueue({ VisibilityTimeout: '1' }, name);
  await database.duringOutage(async () => {
    await send(queue, body('outage'));
    await untilLogged('Could not handle');
  });
  await until(async () => (await sizeOf(queue)) === 0);

  await database.assertOnce('payment', ['outage']);
});

test('a stop lets a running callback commit, and deletes its message', async () => {
  const queue = await createQueue();
  await send(queue, body('running'));

  consume(queue, () => stopping.abort());
  await running;

  await database.assertOnce('payment', ['running']);
  assert.equal(await sizeOf(queue), 0);
});

describe('batches', () => {
  beforeEach(() => database.trackJobs());

  for (const [kind, create] of [
    ['standard', createQueue],
    ['FIFO', createFifoQueue],
  ] as const) {
    test(`${kind}: the messages of a receive share a transaction, and a duplicate has no effect`, async () => {
      const queue = await create();
      await send(queue, ...orderIds(15).map(body), body('order-3'));

      consumeBatches(queue);
      await until(async () => (await sizeOf(queue)) === 0);

      assert.deepEqual(await database.jobsPerTransaction(), [10, 5]);
    });

    test(`${kind}: only the invalid messages are dead-lettered`, async () => {
      const name = randomUUID();
      const queue = await create({ VisibilityTimeout: '3600' }, name);
      const dead = await create({}, `${name}-dead`);
      const invalid = [
        'not JSON',
        'not JSON',
        'null',
        JSON.stringify({ ...message('other'), id: 'first' }),
        JSON.stringify({ ...message('number'), content: '{"orderId":42}' }),
      ];
      await send(queue, body('first'), ...invalid, body('last'));

      consumeBatches(queue);
      await until(async () => (await sizeOf(queue)) === 0);

      const { Messages = [] } = await sqs.receiveMessage({ QueueUrl: dead, MaxNumberOfMessages: 10 });
      assert.deepEqual(Messages.map(({ Body }) => Body!).sort(), invalid.sort());
      assert.deepEqual(await database.staged(), ['first', 'last']);
    });

    test(`${kind}: a failing message delays ${kind === 'FIFO' ? 'only its group' : 'no other'}`, async () => {
      const queue = await create({ VisibilityTimeout: '3600' });
      await send(queue, ...['before', 'failing', 'behind'].map(body));
      await sendToGroup(queue, 'other', body('other'));

      await database.whileRefusingJob('failing', async () => {
        consumeBatches(queue);
        await until(async () => (await database.failedMessageIds(2)).length);
        assert.deepEqual(await database.failedMessageIds(), ['failing']);
      });
      await until(async () => (await sizeOf(queue)) === 0);

      const rest = kind === 'FIFO' ? ['other', 'failing', 'behind'] : ['behind', 'other', 'failing'];
      assert.deepEqual(await database.staged(), ['before', ...rest]);
    });
  }

  test('a database outage deletes no message', async t => {
    const { mock } = t.mock.method(console, 'error', () => {});
    const queue = await createQueue({ VisibilityTimeout: '1' });
    await send(queue, ...orderIds(3).map(body));

    await database.duringOutage(async () => {
      consumeBatches(queue);
      await until(() => mock.calls.some(call => String(call.arguments[0]).includes('Could not handle')));
    });
    await until(async () => (await sizeOf(queue)) === 0);

    assert.deepEqual((await database.staged()).sort(), orderIds(3));
  });

  test('after SIGKILL in a batch, each message takes effect once and in group order', async t => {
    const queue = await createFifoQueue({ VisibilityTimeout: '30' });
    await send(queue, ...orderIds(25).map(body));
    await database.block('durable_job', message('order-15').content);
    const env = { ...process.env, DATABASE_URL: database.url };
    const child = spawn(process.execPath, ['compiled/start-sqs.js', queue], { env, stdio: 'inherit' });
    t.after(() => child.kill('SIGKILL'));
    await database.untilBlocked();

    child.kill('SIGKILL');
    await once(child, 'close');
    await database.unblock();
    consumeBatches(queue);
    await until(async () => (await sizeOf(queue)) === 0);

    assert.deepEqual(await database.staged(), orderIds(25));
  });
});

function consumeBatches(queueUrl: string): void {
  const client = queueUrl.endsWith('.fifo') ? orderedSqs : sqs;
  running = consumeSqsBatches(jobs, { sqs: client, queueUrl, consumer: 'billing', signal: stopping.signal });
}

function consume(queueUrl: string, afterWrite?: (id: string) => void): void {
  running = consumeSqs(
    jobs,
    { sqs, queueUrl, consumer: 'billing', signal: stopping.signal },
    async ({ em }, { id }) => {
      await em.persist(new Payment(id)).flush();
      afterWrite?.(id);
    },
  );
}

function message(id: string): Message {
  return { id, name: 'order.paid', version: '1', content: JSON.stringify({ orderId: id }) };
}

function body(id: string): string {
  return JSON.stringify(message(id));
}

async function createQueue(Attributes: Record<string, string> = {}, QueueName: string = randomUUID()): Promise<string> {
  return (await sqs.createQueue({ QueueName, Attributes })).QueueUrl!;
}

function createFifoQueue(attributes: Record<string, string> = {}, name: string = randomUUID()): Promise<string> {
  return createQueue({ ...attributes, FifoQueue: 'true' }, `${name}.fifo`);
}

async function send(queue: string, ...bodies: string[]): Promise<void> {
  for (const text of bodies) await sendToGroup(queue, 'customer', text);
}

/** A standard queue gets no group. */
async function sendToGroup(QueueUrl: string, MessageGroupId: string, MessageBody: string): Promise<void> {
  const fifo = QueueUrl.endsWith('.fifo') && { MessageGroupId, MessageDeduplicationId: randomUUID() };
  await sqs.sendMessage({ QueueUrl, MessageBody, ...fifo });
}

async function sizeOf(QueueUrl: string): Promise<number> {
  const { Attributes = {} } = await sqs.getQueueAttributes({ QueueUrl, AttributeNames: ['All'] });
  return Number(Attributes.ApproximateNumberOfMessages) + Number(Attributes.ApproximateNumberOfMessagesNotVisible);
}
