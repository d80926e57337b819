import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { NotFoundError } from '@mikro-orm/core';
import type { EntityManager } from '@mikro-orm/postgresql';
import { SpanKind, SpanStatusCode, trace } from '@opentelemetry/api';
import * as conventions from '@opentelemetry/semantic-conventions/incubating';
import {
  defineJob,
  defineWorkflow,
  Jobs,
  PermanentError,
  ResultInvalidError,
  SnoozeError,
  StepFailedError,
  type Executor,
  type RegisteredHandler,
} from '../../src/index.ts';
import { errorSummary } from '../../src/opentelemetry/spans.ts';
import { openTelemetry, type OpenTelemetryOptions } from '../../src/opentelemetry/index.ts';
import { EventRecorder } from '../executor/support/event-recorder.ts';
import { Log } from '../executor/support/log.ts';
import { World } from '../executor/support/world.ts';
import { forEachDriver } from '../support/orm.ts';
import { until } from '../support/until.ts';
import { placeOf, Recording } from './support/recording.ts';

const charge = defineJob<{ card: string }>()({
  name: 'card.charge',
  queue: 'billing',
  retry: { base: 1, jitter: 0 },
  onInterrupt: 'hold',
});
const receipt = defineJob<{ card: string }>()({ name: 'receipt.send' });
const secret = { card: 'secret-4242' };

forEachDriver(driver => {
  let world: World;
  let recording: Recording;
  let heard: EventRecorder;
  let jobs: Jobs<EntityManager>;
  const executors: Array<Executor<EntityManager>> = [];

  beforeEach(async () => {
    recording = new Recording();
    world = await World.open(driver);
    use();
  });
  afterEach(async () => {
    await stop();
    expect(recording.unbalanced).toBe(0);
    expect(JSON.stringify(recording.spans.map(({ attributes, status, events }) => ({ attributes, status, events })))).not.toContain('secret');
    await recording.end();
    await world.close();
  }); // prettier-ignore

  test('span links connect a request to the last job that it caused', async () => {
    const request = await recording.request('POST /orders', async span => {
      await world.orm.em.fork().transactional(em => jobs.stage(em, charge.create(secret, { id: 'a', scope: 'shop' })));
      return span.spanContext();
    });
    await run([jobs.handler(charge, () => jobs.submit(receipt.create(secret)).then(() => {})), jobs.handler(receipt, () => {})], 2);

    const [staged, charged, submitted, sent] = ['stage card.charge', 'process card.charge', 'submit receipt.send', 'process receipt.send'].map(name => recording.one(name)) as [Span, Span, Span, Span];
    expect(staged).toMatchObject({ kind: SpanKind.PRODUCER, status: { code: SpanStatusCode.UNSET } });
    expect(placeOf(staged)).toEqual({ parent: request.spanId, links: [] });
    expect(charged).toMatchObject({ kind: SpanKind.CONSUMER, status: { code: SpanStatusCode.UNSET } });
    expect(placeOf(charged)).toEqual({ parent: undefined, links: [staged.spanContext().spanId] });
    expect(charged.links[0]!.context.traceId).toBe(request.traceId);
    expect(charged.spanContext().traceId).not.toBe(request.traceId);
    expect(placeOf(submitted)).toEqual({ parent: charged.spanContext().spanId, links: [] });
    expect(placeOf(sent)).toEqual({ parent: undefined, links: [submitted.spanContext().spanId] });
  }); // prettier-ignore

  test("a failure job's span links to the same span as the original's, and names the original", async () => {
    const refund = defineJob<{ card: string }>()({ name: 'card.refund', onFailure: receipt });
    await jobs.submit(refund.create(secret, { id: 'a' }));
    await run([jobs.handler(refund, () => Promise.reject(new PermanentError('declined'))), jobs.handler(receipt, () => {})], 2);

    const links = [recording.one('submit card.refund').spanContext().spanId];
    expect(placeOf(recording.one('process card.refund')).links).toEqual(links);
    expect(placeOf(recording.one('process receipt.send')).links).toEqual(links);
    expect(recording.one('process receipt.send').attributes['messaging.mikro_orm_jobs.failed_job_id']).toBe('a');
  }); // prettier-ignore

  test('spans have the attributes of the conventions, and samplers know most of them from the start', async () => {
    await jobs.submit(charge.create(secret, { id: 'a', scope: 'shop' }));
    await jobs.submit([charge.create(secret, { id: 'b' }), receipt.create(secret), receipt.create(secret)]);
    await run([jobs.handler(charge, () => {})], 2);

    const ofJob = {
      [conventions.ATTR_MESSAGING_SYSTEM_NAME]: 'mikro_orm_jobs',
      [conventions.ATTR_MESSAGING_DESTINATION_NAME]: 'card.charge',
      [conventions.ATTR_MESSAGING_MESSAGE_ID]: 'a',
      'messaging.mikro_orm_jobs.queue': 'billing',
      'messaging.mikro_orm_jobs.version': '1',
      'messaging.mikro_orm_jobs.scope': 'shop',
    };
    expect(recording.one('submit card.charge').attributes).toEqual({
      ...ofJob,
      [conventions.ATTR_MESSAGING_OPERATION_NAME]: 'submit',
      [conventions.ATTR_MESSAGING_OPERATION_TYPE]: conventions.MESSAGING_OPERATION_TYPE_VALUE_SEND,
    });
    expect(recording.one('submit').attributes).toEqual({
      [conventions.ATTR_MESSAGING_SYSTEM_NAME]: 'mikro_orm_jobs',
      [conventions.ATTR_MESSAGING_OPERATION_NAME]: 'submit',
      [conventions.ATTR_MESSAGING_OPERATION_TYPE]: conventions.MESSAGING_OPERATION_TYPE_VALUE_SEND,
      [conventions.ATTR_MESSAGING_BATCH_MESSAGE_COUNT]: 3,
    });
    expect(recording.named('process card.charge').find(({ attributes }) => attributes['messaging.message.id'] === 'a')?.attributes).toEqual({
      ...ofJob,
      [conventions.ATTR_MESSAGING_OPERATION_NAME]: 'process',
      [conventions.ATTR_MESSAGING_OPERATION_TYPE]: conventions.MESSAGING_OPERATION_TYPE_VALUE_PROCESS,
      'messaging.mikro_orm_jobs.attempt': 1,
      'messaging.mikro_orm_jobs.outcome': 'succeeded',
      'messaging.mikro_orm_jobs.state': 'succeeded',
    });
  }); // prettier-ignore

  test('with `continueTrace`, all spans share one trace, and the links remain', async () => {
    use({ continueTrace: true });
    const request = await recording.request('POST /orders', async span => {
      await jobs.submit(charge.create(secret));
      return span.spanContext();
    });
    await run([jobs.handler(charge, () => {})], 1);

    const submitted = recording.one('submit card.charge').spanContext();
    const charged = recording.one('process card.charge');
    expect(placeOf(charged)).toEqual({ parent: submitted.spanId, links: [submitted.spanId] });
    expect(charged.spanContext().traceId).toBe(request.traceId);
  });

  test('each attempt has its own span, which records the error and never a payload', async () => {
    await jobs.submit(charge.create(secret));
    const errors = [new Error('the bank is closed\nsecret'), await databaseError(), new PermanentError('declined')];
    await run([jobs.handler(charge, job => Promise.reject(errors[job.attempt - 1]!))], 3);

    const submitted = recording.one('submit card.charge').spanContext().spanId;
    const tries = recording.named('process card.charge');
    expect(tries.map(placeOf)).toEqual(Array(3).fill({ parent: undefined, links: [submitted] }));
    expect(tries.map(({ status }) => status)).toEqual([
      { code: SpanStatusCode.ERROR, message: 'Error: the bank is closed' },
      { code: SpanStatusCode.ERROR, message: expect.stringMatching(/^\w+Exception( \w+)?$/) },
      { code: SpanStatusCode.ERROR, message: 'PermanentError: declined' },
    ]);
    expect(tries.map(({ attributes }) => [attributes['messaging.mikro_orm_jobs.outcome'], attributes[conventions.ATTR_ERROR_TYPE]])).toEqual([
      ['rescheduled', 'handler_error'],
      ['rescheduled', 'handler_error'],
      ['failed', 'permanent_error'],
    ]);
  }); // prettier-ignore

  test('a snoozed attempt hasn’t failed, and one whose payload is invalid has a span although no handler was called', async () => {
    const strict = defineJob({
      name: 'strict',
      schema: { '~standard': { version: 1, vendor: 'test', validate: () => ({ issues: [{ message: 'secret' }] }) } },
    });
    await jobs.submit(charge.create(secret));
    await jobs.submit(defineJob<object>()({ name: 'strict' }).create({}));
    const snooze = () => Promise.reject(new SnoozeError(new Date(Date.now() + 3_600_000)));
    await run([jobs.handler(charge, snooze), jobs.handler(strict, () => {})], 2);

    expect(recording.one('process card.charge')).toMatchObject({
      status: { code: SpanStatusCode.UNSET },
      attributes: { 'messaging.mikro_orm_jobs.outcome': 'snoozed', 'messaging.mikro_orm_jobs.state': 'queued' },
    });
    const invalid = recording.one('process strict');
    expect(invalid.status).toEqual({ code: SpanStatusCode.ERROR, message: 'PayloadInvalidError' });
    expect(placeOf(invalid).links).toEqual([recording.one('submit strict').spanContext().spanId]);
  });

  test('a continuation belongs to the code that staged it, and the job of a recurring one begins a trace', async () => {
    const first = charge.create(secret, { id: 'first' });
    await jobs.submit([first, receipt.create(secret, { id: 'second', after: [first] })]);
    await jobs.recurring.upsert('always', {
      cron: '* * * * * *',
      job: defineJob<object>()({ name: 'tick' }).create({}),
    });
    const tick = jobs.handler(defineJob<object>()({ name: 'tick' }), async () => {
      await jobs.recurring.remove('always');
    });
    await run([jobs.handler(charge, () => {}), jobs.handler(receipt, () => {}), tick], 3);
    // On a slow machine, `tick` fires more than once.
    await until(() => recording.named('process receipt.send').length > 0 && recording.named('process tick').length > 0);

    const submitted = recording.one('submit').spanContext().spanId;
    expect(placeOf(recording.one('process receipt.send'))).toEqual({ parent: undefined, links: [submitted] });
    expect(placeOf(recording.named('process tick')[0]!)).toEqual({ parent: undefined, links: [] });
  });

  test('a step has a span when it runs, without its suffix or value', async () => {
    const order = defineWorkflow<null>()({ name: 'order', steps: ['charge', 'lines', 'book'], retry: { base: 1, jitter: 0 } });
    await jobs.submit(order.create(null));
    await run([jobs.handler(order, async job => {
      await job.step('charge:secret', () => jobs.submit(receipt.create(secret)).then(() => secret));
      await job.iterate('lines', 0, async (_, page) => (page < 2 ? page + 1 : null));
      await job.transactionalStep('book', async () => (job.attempt === 1 ? Promise.reject(new RangeError('full')) : secret));
    })], 2);

    const [first, second] = recording.named('process order').map(span => span.spanContext().spanId);
    const charged = recording.one('step charge');
    expect([charged, recording.one('step lines')].map(span => placeOf(span).parent)).toEqual([first, first]);
    expect(placeOf(recording.one('submit receipt.send')).parent).toBe(charged.spanContext().spanId);
    expect(new Map(recording.named('step book').map(span => [placeOf(span).parent, span.status]))).toEqual(new Map([
      [first, { code: SpanStatusCode.ERROR, message: 'RangeError: full' }],
      [second, { code: SpanStatusCode.UNSET }],
    ]));
  }); // prettier-ignore

  test("a step that has failed permanently is reported without its cause's message", async () => {
    const order = defineWorkflow<null>()({ name: 'order', steps: ['book'] });
    await jobs.submit(order.create(null));
    await run([jobs.handler(order, async job => {
      await job.step('book', () => Promise.reject(NotFoundError.findOneFailed('Card', secret)), { maxAttempts: 1 });
    })], 2);

    expect(recording.named('process order').at(-1)!.status.message).toBe('StepFailedError: The step "book" failed: NotFoundError');
  }); // prettier-ignore

  test('spans end for a handler interrupted by a stop and for an attempt that lost its job', async () => {
    await jobs.submit(charge.create(secret));
    const hangs = jobs.handler(charge, job => new Promise((_, reject) => job.signal.addEventListener('abort', () => reject(job.signal.reason as Error))));
    const executor = jobs.executor({ handlers: [hangs], lease: false, drainTimeout: 0 });
    await executor.start();
    await heard.until('attempt_started');
    await executor.stop();

    expect(recording.one('process card.charge')).toMatchObject({
      status: { code: SpanStatusCode.ERROR },
      attributes: { 'messaging.mikro_orm_jobs.outcome': 'interrupted', 'error.type': 'shutdown' },
    });
  }); // prettier-ignore

  test('an executor’s own statements belong to no trace, those of handlers do', async () => {
    const executor = await run([jobs.handler(charge, job => job.em.execute('select 1').then(() => {}))], 0);
    let statements = 0;
    const logger = world.orm.config.getLogger();
    logger.setDebugMode(['query']);
    logger.logQuery = () => {
      statements++;
      trace.getTracer('driver').startSpan('sql').end();
    };

    await until(() => statements > 5);
    expect(recording.spans).toEqual([]);
    await jobs.submit(charge.create(secret));
    await heard.until('attempt_settled');
    await executor.stop();

    const [submitted, charged] = ['submit card.charge', 'process card.charge'].map(name => recording.one(name).spanContext().spanId);
    const parents = recording.named('sql').map(span => placeOf(span).parent);
    expect(parents.filter(parent => parent !== submitted)).toEqual([charged]);
  }); // prettier-ignore

  test('jobs submitted outside a trace have none, and jobs with a broken trace context still run', async () => {
    const traceParent = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01';
    const broken = [{ traceParent: '00-xyz-1-01' }, { traceParent: '' }, { traceParent: undefined as never }, { traceParent: 5 as never }];
    await jobs.submit(broken.map((context, index) => charge.create(secret, { id: `broken-${index}`, trace: context })));
    await jobs.submit(charge.create(secret, { id: 'long', trace: { traceParent, traceState: `a=${'x'.repeat(600)}` } }));
    await jobs.submit(charge.create(secret, { id: 'odd', trace: { traceParent, traceState: 'no list,,=;a=b' } }));
    await run([jobs.handler(charge, () => {})], 6);

    const submitted = recording.named('submit card.charge')[0]!.spanContext().spanId;
    const links = Object.fromEntries(recording.named('process card.charge').map(span => [span.attributes['messaging.message.id'], placeOf(span).links]));
    expect(links).toEqual({
      ...Object.fromEntries(broken.map((_, index) => [`broken-${index}`, [submitted]])),
      long: ['b7ad6b7169203331'],
      odd: ['b7ad6b7169203331'],
    });
  }); // prettier-ignore

  function use(options?: OpenTelemetryOptions): void {
    jobs = new Jobs({ orm: world.orm, logger: new Log(), notifications: false, telemetry: openTelemetry(options) });
    heard = new EventRecorder(jobs.events);
  }

  /** Starts an executor, and resolves when the given number of attempts have ended. */
  async function run(handlers: ReadonlyArray<RegisteredHandler<EntityManager>>, attempts: number) {
    const executor = jobs.executor({ handlers, lease: false, pollInterval: 20 });
    executors.push(executor);
    await executor.start();
    await heard.until('attempt_settled', attempts);

    return executor;
  }

  async function stop(): Promise<void> {
    await Promise.all(executors.splice(0).map(executor => executor.stop()));
  }

  async function databaseError(): Promise<Error> {
    const insert = () => world.orm.em.fork().execute("insert into durable_job_queue (name, nothing) values ('secret', 'secret')");
    return insert().then(
      () => new Error('it is there'),
      (error: Error) => error,
    );
  } // prettier-ignore
});

type Span = ReturnType<Recording['one']>;

test.each([
  [{ code: 'EPIPE' }, 'Error: details'],
  [{ code: 'E2BIG' }, 'Error: details'],
  [{ code: '23505' }, 'Error 23505'],
  [{ code: 'P0001' }, 'Error P0001'],
  [{ code: 'EX001', severity: 'ERROR' }, 'Error EX001'],
  [{ code: 'SQLITE_BUSY' }, 'Error SQLITE_BUSY'],
])('only a database error loses its message: %j is summarized as %p', (fields, summary) => {
  expect(errorSummary(Object.assign(new Error('details'), fields))).toBe(summary);
});

const refused = Object.assign(new Error(`invalid input "secret" ${'x'.repeat(50)}\ndetail`), { code: '22P02' });
const stepFailed = new StepFailedError('book:secret', 1, refused);

test.each([
  [stepFailed, 'StepFailedError: The step "book" failed: Error 22P02'],
  [new Error(stepFailed.message, { cause: stepFailed }), 'Error: The step "book" failed: Error 22P02'],
  [
    new ResultInvalidError(`Not stored: ${refused.message}`, { cause: refused }),
    'ResultInvalidError: Not stored: Error 22P02',
  ],
  [new Error(`Shortened: ${refused.message.slice(0, 50)}…`, { cause: refused }), 'Error: Shortened: Error 22P02'],
  [new Error('Not quoted', { cause: refused }), 'Error: Not quoted'],
  [new Error('Failed: timeout', { cause: new Error('timeout') }), 'Error: Failed: timeout'],
])('an error loses the message of a database error that it quotes (%#)', (error, summary) => {
  expect(errorSummary(error)).toBe(summary);
});
