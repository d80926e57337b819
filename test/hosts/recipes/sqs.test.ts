import { SQS } from '@aws-sdk/client-sqs';
import { MikroORM } from '@mikro-orm/core';
import { Jobs, PermanentError, SnoozeError, type Message } from 'mikro-orm-jobs';
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { afterEach, beforeEach, test } from 'node:test';
import { Database } from './database.js';
import { ormOptions, Payment } from './shop.js';
import { runBilling } from './sqs-billing.js';
import { consumeSqs } from './sqs-consumer.js';
import { until } from './until.js';

// Without an endpoint, the client would contact AWS.
assert.equal(new URL(process.env.SQS_URL!).hostname, '127.0.0.1');
const sqs = new SQS({
  endpoint: process.env.SQS_URL,
  useQueueUrlAsEndpoint: false,
  region: 'us-east-1',
  credentials: { accessKeyId: 'test', secretAccessKey: 'test' },
});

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
    for (let index = 0; index < 25; index++) outbox.add(message(`order-${index}`));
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

test('dead letters and malformed messages reach the dead letter queue', async () => {
  const dead = await createQueue();
  const { Attributes } = await sqs.getQueueAttributes({ QueueUrl: dead, AttributeNames: ['QueueArn'] });
  const RedrivePolicy = JSON.stringify({ deadLetterTargetArn: Attributes!.QueueArn, maxReceiveCount: 2 });
  const queue = await createQueue({ VisibilityTimeout: '1', RedrivePolicy });
  await send(queue, body('permanent'), 'not JSON', 'null', '{"orderId":7}');
  const calls: string[] = [];

  consume(queue, id => {
    calls.push(id);
    throw new PermanentError('invalid');
  });
  await until(async () => (await sizeOf(dead)) === 4);

  assert.deepEqual(calls, ['permanent']);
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

async function createQueue(Attributes: Record<string, string> = {}, QueueName = randomUUID()): Promise<string> {
  return (await sqs.createQueue({ QueueName, Attributes })).QueueUrl!;
}

async function send(QueueUrl: string, ...bodies: string[]): Promise<void> {
  for (const MessageBody of bodies) await sqs.sendMessage({ QueueUrl, MessageBody });
}

async function sizeOf(QueueUrl: string): Promise<number> {
  const { Attributes = {} } = await sqs.getQueueAttributes({ QueueUrl, AttributeNames: ['All'] });
  return Number(Attributes.ApproximateNumberOfMessages) + Number(Attributes.ApproximateNumberOfMessagesNotVisible);
}
