import { AsyncLocalStorage } from 'node:async_hooks';
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { MessagingProblems } from '../../src/core/events/problems.ts';
import { ConsumerStatus } from '../../src/transports/held/consumer-status.ts';
import { fetchWindowFor } from '../../src/transports/held/fetch-window.ts';
import type { Batchable } from '../../src/transports/held/held-message.ts';
import { HeldMessages } from '../../src/transports/held/held-messages.ts';
import type { Answer, DeliveryHandle } from '../../src/transports/source.ts';
import type { TryResult } from '../../src/unit-of-work/broker-inbox.ts';
import { Log } from '../executor/support/log.ts';
import { randomNumbers } from '../support/random.ts';

const processed: TryResult = { outcome: 'processed', reply: 'ack' };
const unavailable: TryResult = { outcome: 'unavailable', reply: 'requeue', error: new Error('down') };
const failed = (ms: number): TryResult => {
  return { outcome: 'failed', reply: 'requeue', retryAt: new Date(Date.now() + ms), error: 'x', isNewFailure: true };
};
const after = (ms: number) => new Promise(resolve => setTimeout(resolve, ms));
const never = () => new Promise<never>(() => {});

let log: Log;
let problems: MessagingProblems;

beforeEach(() => {
  jest.useFakeTimers();
  log = new Log();
  problems = new MessagingProblems();
});
afterEach(() => void jest.useRealTimers());

function create(concurrency: number, probe: () => Promise<boolean> = async () => true, batchSize = 1): HeldMessages {
  const status = new ConsumerStatus({ broker: 'test', queue: 'q', logger: log }, problems.reporter());
  return new HeldMessages({ concurrency, window: fetchWindowFor(concurrency, batchSize), status, inbox: { probe } });
}

function deliver(
  held: HeldMessages,
  {
    id = 'm',
    key = null as string | null,
    content = '',
    isRedelivery = false,
    canDelay = false,
    batch = undefined as Batchable | undefined,
    isNearLimit = false,
    isReplay = false,
    order = {} as Pick<DeliveryHandle, 'position'>,
  },
  attempt: () => Promise<TryResult>,
  onAnswer: (answer: Answer) => void = () => {},
): DeliveryHandle {
  const handle = {
    isOpen: true,
    isRedelivery,
    canDelay,
    isNearLimit,
    isLast: false,
    ...order,
    answer(answer: Answer) {
      if (!handle.isOpen) return;
      handle.isOpen = false;
      onAnswer(answer);
    },
  };
  const keeper = isNearLimit ? ({ storeAtLimit: async () => true, close() {} } as never) : undefined;
  held.add({ message: { id, name: 'n', version: '1', content }, key, batch, isReplay, keeper, attempt }, handle);
  return handle;
}

test.each(Array.from({ length: 60 }, (_, seed) => seed))(
  'each key finishes in order under failures, redeliveries, outages, stops and batches (seed %d)',
  async seed => {
    const random = randomNumbers(seed);
    const below = (limit: number) => Math.floor(random() * limit);
    const concurrency = 1 + below(6);
    const handler = { size: seed < 40 ? 1 : 2 + below(8) };
    const canDelay = seed % 2 === 0;
    const messages = Array.from({ length: 60 }, (_, index) => ({
      id: `m-${index}`,
      key: [null, 'a', 'b', 'c'][below(4)] ?? null,
      isRedelivery: false,
      handle: null as DeliveryHandle | null,
      result: null as 'ack' | 'reject' | null,
      isSettled: false,
      isRunning: false,
    }));
    const violations: string[] = [];
    let isDown = false;
    let isStopping = false;
    const probe = async () => !isDown;
    let running = 0;
    let held = create(concurrency, probe, handler.size);

    type Simulated = (typeof messages)[number];
    const outcomeOf = (message: Simulated): TryResult => {
      const retryAt = new Date(Date.now() + below(3000));
      const setbacks: TryResult[] = [
        failed(below(3000)),
        { outcome: 'snoozed', reply: 'requeue', retryAt },
        { outcome: 'busy', reply: 'requeue', retryAt },
        { outcome: 'lost', reply: 'requeue' },
        { outcome: 'behind_suspect', reply: 'requeue' },
        { outcome: 'refused', reply: 'requeue', error: 'x' },
      ];
      const setback = message.result === null ? setbacks[below(14)] : undefined;
      if (setback !== undefined) return setback;

      message.result ??= below(10) === 0 ? 'reject' : 'ack';
      return message.result === 'ack' ? processed : { outcome: 'dead_lettered', reply: 'reject' };
    };
    const start = (message: Simulated) => {
      const first = messages.find(({ key, result }) => key === message.key && result === null);
      if (message.key !== null && message.result === null && first !== message) {
        violations.push(`${message.id} overtook`);
      }
      if (message.isRunning) violations.push(`${message.id} ran twice at once`);
      if (isStopping) violations.push(`${message.id} started during a stop`);
      message.isRunning = true;
    };
    const run = async (members: readonly Simulated[]) => {
      members.forEach(start);
      if (++running > concurrency || members.length > handler.size) violations.push('too many ran');
      await after(below(300));
      running--;
      for (const member of members) member.isRunning = false;
      return members.map(member => (isDown ? unavailable : outcomeOf(member)));
    };
    const attempt = async (message: Simulated) => (await run([message]))[0]!;
    const attemptBatch: Batchable['attempt'] = async members => {
      const results = await run(members.map(({ message }) => messages.find(({ id }) => id === message.id)!));
      return results.map(result => (result.reply === 'requeue' ? undefined : result));
    };
    const batch = handler.size === 1 ? undefined : { handler, group: '', bytes: 0, attempt: attemptBatch };
    const fetch = () => {
      const ready = messages.filter(({ isSettled, handle }) => !isSettled && !handle?.isOpen);
      for (const message of ready.slice(0, held.freeCapacity())) {
        const onAnswer = ({ kind }: Answer) => {
          message.isSettled = kind !== 'requeue';
          if (message.isSettled && kind !== message.result) violations.push(`${message.id} got a wrong ${kind}`);
        };
        const order = canDelay ? { position: messages.indexOf(message) } : {};
        message.handle = deliver(held, { ...message, canDelay, batch, order }, () => attempt(message), onAnswer);
        message.isRedelivery = true;
      }
    };
    const disconnect = () => messages.forEach(({ handle }) => handle?.answer({ kind: 'requeue', afterMs: 0 }));
    const stop = async () => {
      isStopping = true;
      await Promise.all([held.stop(), jest.advanceTimersByTimeAsync(300)]);
      expect(jest.getTimerCount()).toBe(0);
      expect(new Set(held.unanswered())).toEqual(
        new Set(messages.map(({ handle }) => handle).filter(each => each?.isOpen)),
      );
      isStopping = false;
    };

    for (let step = 0; step < 5000 && messages.some(({ isSettled }) => !isSettled); step++) {
      fetch();
      await jest.advanceTimersByTimeAsync(below(400));
      const event = below(50);
      const { handle } = messages[below(messages.length)]!;
      if (event === 0 || (isDown && event < 8)) isDown = !isDown;
      if (event === 10) disconnect();
      if (event > 30 && handle?.isOpen) held.requeueKey(handle);
      if (event === 11) {
        await stop();
        disconnect();
        held = create(concurrency, probe, handler.size);
      }
    }

    expect(violations).toEqual([]);
    expect(messages.filter(({ isSettled }) => !isSettled)).toEqual([]);
    expect(held.size).toBe(0);
  },
);

test('a redelivery with a position goes before the later messages of its key, but not beside a running one', async () => {
  const held = create(4);
  const started: number[] = [];
  for (const position of [2, 3, 1]) {
    const attempt = () => (started.push(position), after(10).then(() => processed));
    deliver(held, { id: `m-${position}`, key: 'a', isRedelivery: true, order: { position } }, attempt);
  }
  expect(started).toEqual([2]);

  await jest.advanceTimersByTimeAsync(30);
  expect(started).toEqual([2, 1, 3]);
});

test('slow retries leave half of the slots to new messages', () => {
  const held = create(4);
  const started: string[] = [];
  for (const id of ['retry-1', 'retry-2', 'retry-3', 'retry-4', 'new-1', 'new-2', 'new-3']) {
    deliver(held, { id, isRedelivery: id.startsWith('retry') }, () => (started.push(id), never()));
  }

  expect(started).toEqual(['retry-1', 'retry-2', 'new-1', 'new-2']);
});

test.each([
  { title: '64 MiB of content', count: 64, content: 'x'.repeat(2 ** 20), idOf: String },
  { title: '1,000 duplicates of one message', count: 1000, content: '', idOf: () => 'm' },
])('the bound is reached by $title', ({ count, content, idOf }) => {
  const held = create(4);
  for (let index = 0; index < count; index++) {
    expect(held.freeCapacity()).toBeGreaterThan(0);
    deliver(held, { id: idOf(index), key: 'a', content }, never);
  }

  expect(held.freeCapacity()).toBe(0);
  expect(log.troubles).toEqual(['consumer_full']);
});

test('a failed message without a key is not requeued during an outage', async () => {
  let isDown = false;
  const held = create(2, async () => !isDown);
  const results = [failed(5000), processed];
  const answers: string[] = [];
  deliver(
    held,
    { id: 'failed' },
    async () => results.shift()!,
    ({ kind }) => answers.push(kind),
  );
  await jest.advanceTimersByTimeAsync(1000);
  isDown = true;
  deliver(held, { id: 'other' }, async () => (isDown ? unavailable : processed));
  await jest.advanceTimersByTimeAsync(3_600_000);
  expect(answers).toEqual([]);

  isDown = false;
  await jest.advanceTimersByTimeAsync(30_000);
  expect(answers).toEqual(['ack']);
});

test('a pause lasts while the probe succeeds and tries fail, and ends when a callback starts', async () => {
  const held = create(2);
  let isFull = true;
  deliver(held, {}, async () => (isFull ? unavailable : (held.inboxReached(), never())));
  await jest.advanceTimersByTimeAsync(600_000);
  expect(log.entries.map(({ event }) => event)).toEqual(['message_not_handled']);
  expect(held.freeCapacity()).toBe(1);

  isFull = false;
  await jest.advanceTimersByTimeAsync(30_000);
  expect(held.isPaused).toBe(false);
});

test('a database that hangs pauses the consumer until it answers', async () => {
  let hangs = true;
  const held = create(2, async () => (hangs ? never() : true));
  await Promise.all([held.checkInbox(), jest.advanceTimersByTimeAsync(30_000)]);
  expect(held.isPaused).toBe(true);

  hangs = false;
  await jest.advanceTimersByTimeAsync(1000);
  expect(held.isPaused).toBe(false);
});

test('a delivery at the hold limit is requeued with the others of its key, in order', () => {
  const held = create(2);
  const requeued: string[] = [];
  const handles = ['a1', 'b1', 'a2', 'a3'].map(id => deliver(held, { id, key: id[0] }, never, () => requeued.push(id)));
  held.requeueKey(handles[2]!);

  expect(requeued).toEqual(['a1', 'a2', 'a3']);
});

test('a consumer is stalled while messages wait and no callback has ended for five minutes', async () => {
  const held = create(1);
  for (const [index, ms] of [299_000, 400_000, 1000].entries()) {
    deliver(held, { id: `m-${index}` }, () => after(ms).then(() => processed));
  }
  await jest.advanceTimersByTimeAsync(598_000);
  expect(problems.current).toEqual([]);

  await jest.advanceTimersByTimeAsync(2000);
  expect(problems.current).toMatchObject([{ code: 'consumer_stalled' }]);
  await jest.advanceTimersByTimeAsync(600_000);
  expect(problems.current).toEqual([]);
  expect(log.of('consumer_stalled')).toHaveLength(1);
});

test('a try does not start in the async context of the callback that ends a pause', async () => {
  const held = create(2);
  const transaction = new AsyncLocalStorage<string>();
  const seen: unknown[] = [];
  deliver(held, { id: 'slow' }, never);
  deliver(held, { id: 'other' }, async () => (seen.push(transaction.getStore()) === 1 ? unavailable : processed));
  await jest.advanceTimersByTimeAsync(0);

  transaction.run('slow', () => held.inboxReached());

  expect(seen).toEqual([undefined, undefined]);
});

test('a pause ends when the only held message turns out to be invalid', async () => {
  const held = create(2);
  const results: TryResult[] = [unavailable, { outcome: 'invalid', reply: 'reject', error: 'x' }];
  deliver(held, {}, async () => results.shift()!);
  await jest.advanceTimersByTimeAsync(30_000);

  expect([held.size, held.isPaused]).toEqual([0, false]);
});

test('a message whose error only looks like an outage does not stop the others', async () => {
  const held = create(2);
  let isBroken = true;
  const broken = deliver(held, { id: 'broken' }, async () => (isBroken ? unavailable : processed));
  await jest.advanceTimersByTimeAsync(60_000);
  expect(held.freeCapacity()).toBe(1);

  const healthy = deliver(held, { id: 'healthy' }, async () => processed);
  expect(held.freeCapacity()).toBe(0);
  await jest.advanceTimersByTimeAsync(600_000);
  expect([healthy.isOpen, broken.isOpen, held.isPaused]).toEqual([false, true, false]);
  expect(log.troubles).toEqual(['message_not_handled', 'message_not_handled']);

  isBroken = false;
  await jest.advanceTimersByTimeAsync(30_000);
  expect(held.size).toBe(0);
});

/** A consumer with a batch handler of the default size, whose tries never end. */
function createBatching(concurrency = 10) {
  const held = create(concurrency, undefined, 50);
  const handler = { size: 50 };
  const sizes: number[] = [];
  const attempt = ({ length }: readonly unknown[] = [null]) => (sizes.push(length), never());
  const add = (count: number, { content = '', group = '', isNearLimit = false } = {}) => {
    const batch = { handler, group, bytes: content.length, attempt };
    for (let index = 0; index < count; index++) {
      deliver(held, { id: `m-${held.size}`, content, isNearLimit, batch }, attempt);
    }
  };

  return { held, sizes, add };
}

test('a burst that arrives in small reads fills batches although slots are free', async () => {
  const { sizes, add } = createBatching();

  for (let reads = 0; reads < 23; reads++) {
    add(5);
    await jest.advanceTimersByTimeAsync(1);
  }
  await jest.advanceTimersByTimeAsync(250);

  expect(sizes).toEqual([5, 5, 50, 50, 5]);
});

test.each([0, 100])('a trickle of messages starts without a delay, beside %d in batches that hang', async count => {
  const { sizes, add } = createBatching();
  add(count);
  sizes.length = 0;

  for (let started = 1; started <= 5; started++) {
    add(1);
    await jest.advanceTimersByTimeAsync(0);
    expect(sizes).toHaveLength(started);
    await jest.advanceTimersByTimeAsync(2);
  }
});

test("a deferred batch doesn't delay another group's lone message, and starts soon after it stops growing", async () => {
  const { sizes, add } = createBatching();

  add(110);
  add(1, { group: 'other' });
  await jest.advanceTimersByTimeAsync(0);
  expect(sizes).toEqual([50, 50, 1]);

  await jest.advanceTimersByTimeAsync(10);
  expect(sizes).toEqual([50, 50, 1, 10]);
});

test('the suspects of a crash follow each other without a pause, and rarely poll meanwhile', async () => {
  const held = create(10);
  let isRunning = false;
  let tries = 0;
  const attempt = async (): Promise<TryResult> => {
    tries++;
    if (isRunning) return { outcome: 'behind_suspect', reply: 'requeue' };
    isRunning = true;
    await after(100);
    isRunning = false;
    return processed;
  };

  for (let n = 0; n < 250; n++) deliver(held, { id: `m-${n}`, isRedelivery: true }, attempt);
  await jest.advanceTimersByTimeAsync(250 * 100 + 1000);

  expect(held.size).toBe(0);
  expect(tries).toBeLessThan(250 * 8);
});

test('large messages make batches and pulls smaller', () => {
  const { held, sizes, add } = createBatching();

  add(held.freeCapacity(), { content: 'x'.repeat(2 ** 20) });

  expect(sizes).toEqual(Array(10).fill(4));
  expect(held.size + held.freeCapacity()).toBe(64);
});

test('a message near its delivery limit runs alone', async () => {
  const { sizes, add } = createBatching();

  add(3);
  add(1, { isNearLimit: true });
  await jest.advanceTimersByTimeAsync(0);

  expect(sizes.toSorted((a, b) => a - b)).toEqual([1, 3]);
});

test.each([
  { concurrency: 1, batchSize: 1, count: 2 },
  { concurrency: 10, batchSize: 1, count: 20 },
  { concurrency: 10, batchSize: 50, count: 50 },
])(
  'the first fetch asks for $count messages with $concurrency slots and batches of $batchSize',
  ({ concurrency, batchSize, count }) => {
    expect(create(concurrency, undefined, batchSize).freeCapacity()).toBe(count);
  },
);

test("a replay whose receipt is busy returns to the database, and doesn't block its key", async () => {
  const held = create(2);
  const answers: string[] = [];
  const busy: TryResult = { outcome: 'busy', reply: 'requeue', retryAt: new Date(Date.now() + 3_600_000) };
  const record = ({ kind }: Answer) => answers.push(kind);
  deliver(held, { id: 'replayed', key: 'a', isReplay: true }, async () => busy, record);
  deliver(held, { id: 'live', key: 'a' }, async () => processed, record);
  await jest.advanceTimersByTimeAsync(0);

  expect(answers).toEqual(['requeue', 'ack']);
});

test("other messages' results don't make a waiting suspect poll", async () => {
  const held = create(4);
  let polls = 0;
  deliver(held, { id: 'suspect' }, async () => (polls++, { outcome: 'behind_suspect', reply: 'requeue' }));
  for (let index = 0; index < 20; index++) {
    deliver(held, { id: `m-${index}` }, async () => processed);
    await jest.advanceTimersByTimeAsync(1);
  }

  expect(polls).toBe(1);
});

test('the only member of a batch keeps its turn', async () => {
  const { sizes, add } = createBatching(1);

  add(1, { group: 'first' });
  add(2, { group: 'second' });
  await jest.advanceTimersByTimeAsync(10);

  expect(sizes).toEqual([1]);
});
