import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import type { EntityManager } from '@mikro-orm/postgresql';
import { SpanKind, SpanStatusCode } from '@opentelemetry/api';
import { resolveBatching } from '../../src/core/job/batching.ts';
import {
  defineJob,
  jobEntities,
  Jobs,
  transactionalBatch,
  type BatchingOptions,
  type JobMiddleware,
  type OutgoingMessage,
  type TraceContext,
} from '../../src/index.ts';
import { openTelemetry, type OpenTelemetryOptions } from '../../src/opentelemetry/index.ts';
import { BrokerInbox } from '../../src/unit-of-work/broker-inbox.ts';
import { Log } from '../executor/support/log.ts';
import { PostgresProxy } from '../faults/outages/support/postgres-proxy.ts';
import { eventually } from '../faults/processes/support/wait.ts';
import { createOrm, dropOrm, forEachDriver, type TestOrm } from '../support/orm.ts';
import { activeBaggage, inBaggage } from './support/baggage.ts';
import { placeOf, Recording } from './support/recording.ts';

type Work = (em: EntityManager, ids: string[]) => Promise<unknown> | void;

const book = defineJob<object>()({ name: 'book', maxAttempts: 1 });
const followUp = defineJob<object>()({ name: 'follow-up' });
const messageCount = 'messaging.batch.message_count';
const outcome = 'messaging.mikro_orm_jobs.outcome';
const oneGroup = { groupBy: () => '' };

let orm: TestOrm;
let recording: Recording;
let jobs: Jobs<EntityManager>;

forEachDriver(driver => {
  beforeEach(async () => {
    recording = new Recording();
    orm = await createOrm(driver, jobEntities);
    jobs = jobsWith({});
  });
  afterEach(async () => {
    await recording.end();
    await dropOrm(orm);
    expect(recording.unbalanced).toBe(0);
  });

  describe.each([
    ['messages', consume],
    ['jobs', run],
  ])('a batch of %s', (_, handle) => {
    test('has a trace of its own, and passes on only the baggage that all members have', async () => {
      const senders = [sender(1, 'tenant=a%20b,user=1,plan=pro,tag=x;p=1'), sender(2, 'user=2,tag=x,tenant=%61%20b')];
      await recording.request('poll', () => handle(senders, oneGroup, enqueue));

      const [span, ...others] = batchSpans();
      const { traceId } = span!.spanContext();
      expect(others).toEqual([]);
      expect(span).toMatchObject({ name: 'process book', kind: SpanKind.CONSUMER });
      expect(span!.attributes).toEqual({
        'messaging.system.name': 'mikro_orm_jobs',
        'messaging.operation.name': 'process',
        'messaging.operation.type': 'process',
        'messaging.destination.name': 'book',
        [messageCount]: 2,
      });
      expect(placeOf(span!)).toEqual({ parent: undefined, links: ['1'.repeat(16), '2'.repeat(16)] });
      expect(recording.named('process book')).toHaveLength(3);
      expect((await recording.metrics())['messaging.process.duration']).toMatchObject([{ value: 2 }]);
      const passedOn = { traceParent: expect.stringContaining(traceId), baggage: 'tenant=a%20b' };
      expect(await enqueued()).toMatchObject([passedOn, passedOn]);
    });

    test.each([
      ['a member has none', {}, undefined],
      ['baggage is turned off', { baggage: false }, sender(2, 'tenant=a')],
    ])('has no baggage if %s', async (_, options, second) => {
      jobs = jobsWith(options);
      const seen: unknown[] = [];
      await handle([sender(1, 'tenant=a'), second], oneGroup, () => void seen.push(activeBaggage()));

      expect(seen).toEqual([{}]);
    });

    test('keeps different baggage apart without `groupBy`', async () => {
      const seen: Record<string, unknown> = {};
      const senders = ['a', 'b', 'a', 'b', 'c'].map((tenant, index) => sender(index + 1, `tenant=${tenant}`));
      await handle(senders, {}, (_, ids) => void (seen[ids.join()] = activeBaggage().tenant));

      expect(seen).toEqual({ '0,2': 'a', '1,3': 'b', 4: 'c' });
      expect(batchSpans()).toHaveLength(2);
    });

    test('shows the error of a split, after which each member has its own span and baggage', async () => {
      await handle([sender(1, 'user=1'), sender(2, 'user=2')], oneGroup, async (em, ids) => {
        await enqueue(em);
        if (ids.includes('0')) throw new RangeError('no such account');
      });

      const failed = { code: SpanStatusCode.ERROR, message: 'RangeError: no such account' };
      expect(batchSpans()).toMatchObject([{ status: failed, attributes: { 'error.type': 'RangeError' } }]);
      expect([spanOf('0').status, spanOf('1').status]).toEqual([failed, { code: SpanStatusCode.UNSET }]);
      const passedOn = { traceParent: expect.stringContaining(spanOf('1').spanContext().traceId), baggage: 'user=2' };
      expect(await enqueued()).toMatchObject([passedOn, passedOn]);
    });

    test('ends its span although its callback hangs', async () => {
      await handle([sender(1), sender(2)], { splitAfter: 50 }, async (_, ids) => {
        if (ids.length > 1) await new Promise(() => {});
      });

      expect(batchSpans()).toMatchObject([{ status: { code: SpanStatusCode.ERROR } }]);
    });

    test('is sampled like a single member, whatever its senders have decided', async () => {
      await handle([unsampled(1), unsampled(2)], {}, () => {});

      expect(recording.named('process book')).toHaveLength(3);
    });
  });

  test('a batch has the baggage that its caller or middleware gives to all members', async () => {
    const seen: unknown[] = [];
    const record = () => void seen.push(activeBaggage());
    const senders = [sender(1, 'user=1'), sender(2)];
    await inBaggage({ tenant: 'a', user: '0' }, () => consume(senders, oneGroup, record));
    await run(senders, oneGroup, record, [(job, next) => inBaggage({ tenant: 'b', job: job.id }, next)]);

    expect(seen).toEqual([{ tenant: 'a' }, { tenant: 'b' }]);
  });

  test('a broker consumer counts a member once after a split, and again for a later try', async () => {
    const inbox = new BrokerInbox(jobs, {
      consumer: 'book',
      stopping: new AbortController().signal,
      concurrency: null,
    });
    const [good, bad] = [messageWith('0'), messageWith('1')];
    const fail = () => Promise.reject(new RangeError('no such account'));

    await inbox.attemptBatch([{ message: good }, { message: bad }], resolveBatching({}), fail);
    await inbox.attempt(good, async () => {});
    await inbox.attempt(bad, fail);
    await inbox.attempt(good, fail);

    const metrics = await recording.metrics();
    expect(metrics['messaging.client.consumed.messages']).toMatchObject([{ value: 3 }]);
    expect(metrics['messaging.process.duration']).toMatchObject(
      ['processed', 'failed', 'already_processed'].map(each => ({ attributes: { [outcome]: each }, value: 1 })),
    );
    expect(recording.spans.filter(({ attributes }) => attributes[outcome] === 'split')).toHaveLength(2);
  });

  describe('with `continueTrace`, a batch of jobs', () => {
    beforeEach(() => void (jobs = jobsWith({ continueTrace: true })));

    test('continues a trace that all members have', async () => {
      await run([sender(1), sender(1)], {}, () => {});

      expect(batchSpans().map(placeOf)).toEqual([{ parent: '1'.repeat(16), links: ['1'.repeat(16)] }]);
    });

    test('takes neither the trace nor the sampling decision of its first member', async () => {
      await run([unsampled(1), sender(2, 'tenant=a')], {}, () => {});

      expect(batchSpans().map(placeOf)).toMatchObject([{ parent: undefined }]);
    });

    test("isn't sampled if no member is, and still passes on baggage", async () => {
      await run([unsampled(1), unsampled(2)], {}, enqueue);

      expect(recording.spans.map(({ name }) => name)).toEqual(['submit book']);
      const passedOn = { traceParent: expect.stringMatching(/^00-(?!1{32}|2{32}).*-00$/), baggage: 'tenant=a' };
      expect(await enqueued()).toMatchObject([passedOn, passedOn]);
    });
  });

  if (driver === 'postgresql') {
    test.each(['messages', 'jobs'])('every span of a batch of %s ends in an outage', async kind => {
      const proxy = await PostgresProxy.start();
      const remote = await createOrm(driver, jobEntities, { port: proxy.port });
      const senders = [sender(1), sender(2)];
      jobs = jobsWith({}, remote);

      try {
        if (kind === 'messages') {
          await expect(consume(senders, {}, () => proxy.stop())).rejects.toThrow();
        } else {
          await submit(senders);
          const handlers = [
            jobs.handler(
              book,
              transactionalBatch({}, () => proxy.stop()),
            ),
          ];
          const executor = jobs.executor({ handlers, drainTimeout: 0, abortGrace: 0 });
          await executor.start();
          await eventually(() => batchSpans().length > 0);
          await executor.stop();
        }
        expect(recording.named('process book').map(({ status }) => status.code)).toEqual(
          Array(3).fill(SpanStatusCode.ERROR),
        );
      } finally {
        await dropOrm(remote);
      }
    });
  }
});

function jobsWith(options: OpenTelemetryOptions, on = orm): Jobs<EntityManager> {
  return new Jobs({ orm: on, logger: new Log(), notifications: false, telemetry: openTelemetry(options) });
}

function sender(digit: number, baggage?: string, flags = '01'): TraceContext {
  return { traceParent: `00-${String(digit).repeat(32)}-${String(digit).repeat(16)}-${flags}`, baggage };
}

function unsampled(digit: number): TraceContext {
  return sender(digit, 'tenant=a', '00');
}

/** Consumes one message per sender, with its index as the id. */
async function consume(senders: Array<TraceContext | undefined>, options: BatchingOptions<object>, work: Work) {
  const messages = senders.map((_, index) => messageWith(String(index)));
  await jobs.unitOfWork.consumeBatch(messages, 'book', async ({ em }, batch) => void (await work(em, idsOf(batch))), {
    ...options,
    trace: (_, index) => senders[index],
  });
}

/** Like `consume`, for jobs. */
async function run(
  senders: Array<TraceContext | undefined>,
  options: BatchingOptions<object>,
  work: Work,
  middleware: Array<JobMiddleware<EntityManager>> = [],
) {
  await submit(senders);
  const handler = jobs.handler(
    book,
    transactionalBatch(options, (em, batch) => work(em, idsOf(batch))),
  );
  await jobs.executor({ handlers: [handler], middleware }).runUntilIdle();
}

async function submit(senders: Array<TraceContext | undefined>): Promise<void> {
  await jobs.submit(senders.map((trace, index) => book.create({}, { id: String(index), trace })));
}

function idsOf(members: ReadonlyArray<{ readonly id: string }>): string[] {
  return members.map(({ id }) => id);
}

function messageWith(id: string) {
  return { id, name: 'order.paid', version: '1', content: '{}' };
}

async function enqueue(em: EntityManager): Promise<void> {
  await jobs.stage(em, followUp.create({}));
  await jobs.outbox.add(em, messageWith('booked'));
}

/** The trace contexts with which the job and the message of `enqueue()` arrive. */
async function enqueued(): Promise<unknown[]> {
  const arrived: unknown[] = [];
  const publish = async (messages: readonly OutgoingMessage[]) => void arrived.push(...messages);
  await jobs.executor({ handlers: [jobs.handler(followUp, job => void arrived.push(job.trace))] }).runUntilIdle();
  const relay = jobs.relay({ transport: { publish } });
  await relay.start();
  await eventually(() => arrived.length > 1).finally(() => relay.stop());

  return arrived;
}

function batchSpans() {
  return recording.named('process book').filter(({ attributes }) => messageCount in attributes);
}

function spanOf(id: string) {
  return recording.named('process book').find(({ attributes }) => attributes['messaging.message.id'] === id)!;
}
