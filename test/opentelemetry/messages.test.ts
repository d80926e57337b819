import { afterEach, beforeEach, expect, test } from '@jest/globals';
import type { EntityManager } from '@mikro-orm/postgresql';
import { SpanKind, SpanStatusCode, trace } from '@opentelemetry/api';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { defineJob, defineMessage, Jobs, jobEntities, type OutgoingMessage, type Relay } from '../../src/index.ts';
import { messagingProblemsOf } from '../../src/core/events/problems.ts';
import { openTelemetry } from '../../src/opentelemetry/index.ts';
import { sendWebhook } from '../../src/transports/webhook/index.ts';
import { EventRecorder } from '../executor/support/event-recorder.ts';
import { Log } from '../executor/support/log.ts';
import { createOrm, dropOrm, forEachDriver, type TestOrm } from '../support/orm.ts';
import { activeBaggage, inBaggage } from './support/baggage.ts';
import { placeOf, Recording } from './support/recording.ts';

const refund = defineJob<object>()({ name: 'refund' });
const paid = { id: 'm-1', name: 'order.paid', version: '1', content: '{}' };

test('an instrumented HTTP client sees the trace of a webhook, but not its baggage', async () => {
  const recording = new Recording();
  const server = createServer((_, response) => response.end()).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const secret = `whsec_${Buffer.alloc(32, 1).toString('base64')}`;
  const seen: unknown[] = [];
  const instrumentation = () => void seen.push(activeBaggage(), trace.getActiveSpan()?.spanContext().spanId);
  subscribe('undici:request:create', instrumentation);

  try {
    await recording.request('job', async span => {
      await inBaggage({ tenant: 'acme' }, () =>
        sendWebhook({ url, secret, id: 'w-1', body: '{}', allowPrivate: true }),
      );
      expect(seen).toEqual([{}, span.spanContext().spanId]);
    });
  } finally {
    unsubscribe('undici:request:create', instrumentation);
    server.close().closeAllConnections();
    await recording.end();
  }
});

forEachDriver(driver => {
  let orm: TestOrm;
  let recording: Recording;
  let jobs: Jobs<EntityManager>;
  let relay: Relay;
  let sent: OutgoingMessage[];

  beforeEach(async () => {
    recording = new Recording();
    orm = await createOrm(driver, jobEntities);
    jobs = new Jobs({ orm, logger: new Log(), notifications: false, telemetry: openTelemetry() });
    sent = [];
    relay = jobs.relay({ transport: { publish: async messages => void sent.push(...messages) }, pollInterval: 10 });
  });
  afterEach(async () => {
    await relay.stop();
    expect(recording.unbalanced).toBe(0);
    await recording.end();
    await dropOrm(orm);
  });

  test("a trace propagates through the outbox, a relay and a broker to the consumer's jobs", async () => {
    const request = await recording.request('POST /payments', async span => {
      await orm.em.fork().transactional(em => jobs.outbox.add(em, paid, { destination: 'events' }));
      await jobs.unitOfWork.execute(async ({ outbox }) => {
        outbox.add({ ...paid, id: 'm-2' }, { destination: 'events' });
      });
      return span.spanContext();
    });
    await relayed(2);
    const { traceParent, traceState } = sent[0]!;
    await jobs.unitOfWork.consume(paid, 'billing', ({ stage }) => stage(refund.create({})).then(() => {}), {
      trace: { traceParent: traceParent!, traceState: traceState! },
    });

    expect(sent.map(message => message.traceParent)).toEqual(
      Array(2).fill(`00-${request.traceId}-${request.spanId}-01`),
    );
    const published = recording.named('send events')[0]!;
    expect(published.kind).toBe(SpanKind.CLIENT);
    expect(placeOf(published)).toEqual({ parent: undefined, links: [request.spanId] });
    const processed = recording.one('process billing');
    expect(processed).toMatchObject({
      kind: SpanKind.CONSUMER,
      attributes: { 'messaging.message.id': 'm-1', 'messaging.mikro_orm_jobs.outcome': 'processed' },
    });
    expect(placeOf(processed)).toEqual({ parent: undefined, links: [request.spanId] });
    expect(placeOf(recording.one('stage refund')).parent).toBe(processed.spanContext().spanId);
  });

  test('a failed message\'s span has an error, and a duplicate\'s has none', async () => {
    const consume = (work: () => Promise<void>) => jobs.unitOfWork.consume(paid, 'billing', work);
    await jobs.unitOfWork.consume({ ...paid, id: 'm-3' }, 'billing', () => Promise.reject(new Error('no account')));
    await consume(async () => {});
    await consume(async () => {});

    expect(recording.spans.map(({ attributes, status }) => [attributes['messaging.mikro_orm_jobs.outcome'], status])).toEqual([
      ['failed', { code: SpanStatusCode.ERROR, message: 'Error: no account' }],
      ['processed', { code: SpanStatusCode.UNSET }],
      ['already_processed', { code: SpanStatusCode.UNSET }],
    ]);
  }); // prettier-ignore

  test('messages with a trace context of their own keep it, and a broken one stops neither relay nor consumer', async () => {
    const own = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01';
    await recording.request('POST /payments', () =>
      jobs.unitOfWork.execute(async ({ outbox }) => {
        outbox.add({ ...paid, id: 'own' }, { traceParent: own, destination: 'events' });
        outbox.add({ ...paid, id: 'none' }, { traceParent: null, destination: 'events' });
        outbox.add({ ...paid, id: 'broken' }, { traceParent: 'broken', traceState: '=,=', destination: 'events' });
      }),
    );
    await relayed(3);
    const handled: string[] = [];
    for (const { id, name, version, content, traceParent, traceState } of sent) {
      const trace = { traceParent: traceParent!, traceState: traceState ?? 'x'.repeat(9000) };
      await jobs.unitOfWork.consume({ id, name, version, content }, 'billing', async () => void handled.push(id), { trace });
    }

    expect(Object.fromEntries(sent.map(({ id, traceParent }) => [id, traceParent]))).toEqual({ own, none: null, broken: 'broken' });
    expect(handled.toSorted()).toEqual(['broken', 'none', 'own']);
    expect(recording.named('send events').flatMap(span => placeOf(span).links)).toEqual(['b7ad6b7169203331']);
    expect(recording.named('process billing').flatMap(span => placeOf(span).links)).toEqual(['b7ad6b7169203331']);
  }); // prettier-ignore

  test('baggage goes from a request without a span through a message to the handler of a staged job', async () => {
    const entries = { tenant: 'acme', 'odd (key)': 'a=b, "c" \\ ü;%' };
    const seen: unknown[] = [];
    await inBaggage(entries, () => orm.em.fork().transactional(em => jobs.outbox.add(em, paid)));
    await inBaggage({ tenant: 'other' }, () => orm.em.fork().transactional(em => jobs.outbox.add(em, paid)));
    await relayed(1);

    await jobs.unitOfWork.consume(paid, 'billing', async ({ stage }) => {
      seen.push(activeBaggage());
      await stage(refund.create({}));
    }, { trace: { baggage: sent[0]!.baggage! } });
    const heard = new EventRecorder(jobs.events);
    const handler = jobs.handler(refund, () => void seen.push(activeBaggage()));
    const executor = jobs.executor({ handlers: [handler], lease: false });
    await executor.start();
    await heard.until('attempt_settled');
    await executor.stop();

    expect(sent).toMatchObject([{ traceParent: null, traceState: null }]);
    expect(seen).toEqual([entries, entries]);
  }); // prettier-ignore

  test("each subscriber's job is counted once, and gets its message's baggage even without a span", async () => {
    const book = defineJob()({ name: 'book', limit: { key: () => 'account', ordered: true } });
    const booked = defineMessage()({ name: 'booked', key: () => 'account', subscribers: [book] });
    const seen: unknown[] = [];

    await inBaggage({ call: 'direct' }, () => jobs.outbox.addAndFlush(orm.em.fork(), booked.create({})));
    await jobs.unitOfWork.execute(async ({ em, outbox, stage }) => {
      inBaggage({ call: 'early' }, () => outbox.add(booked.create({})));
      await inBaggage({ call: 'stage' }, () => stage(book.create({})));
      inBaggage({ call: 'buffered' }, () => outbox.add(booked.create({})));
      await inBaggage({ call: 'deferred' }, () => jobs.outbox.add(em, booked.create({})));
    });
    await jobs.executor({ handlers: [jobs.handler(book, () => void seen.push(activeBaggage().call))] }).runUntilIdle();

    expect(seen).toEqual(['direct', 'early', 'stage', 'buffered', 'deferred']);
    expect(recording.named('stage book')).toHaveLength(5);
    expect((await recording.metrics())['messaging.client.sent.messages']).toMatchObject([{ value: 5 }]);
  });

  test('oversize baggage is dropped by whole entries and logged once, and none is stored by default', async () => {
    const log = new Log();
    const logged = new Jobs({ orm, logger: log, notifications: false, telemetry: openTelemetry() });
    const off = new Jobs({ orm, logger: log, notifications: false, telemetry: openTelemetry({ baggage: false }) });
    await inBaggage({ large: 'x'.repeat(600), tenant: 'acme', plan: 'pro' }, async () => {
      await logged.submit(refund.create({}, { id: 'a' }));
      await logged.submit(refund.create({}, { id: 'b' }));
      await off.submit(refund.create({}, { id: 'c' }));
      await logged.unitOfWork.execute(async ({ outbox }) => outbox.add(paid, { baggage: null }));
    });
    await logged.submit(refund.create({}, { id: 'd' }));
    const repeated = await inBaggage({ tenant: 'other' }, () => logged.submit(refund.create({}, { id: 'a' })));
    await relayed(1);

    const rows = await orm.em.fork().execute<Array<{ trace_state: unknown }>>('select trace_state from durable_job order by id');
    const stored = 'mikro-orm-jobs=tenant"acme\\plan"pro';
    expect(rows.map(row => row.trace_state)).toEqual([stored, stored, null, null]);
    expect(repeated.created).toBe(false);
    expect(sent[0]).not.toHaveProperty('baggage');
    expect(log.of('baggage_truncated')).toHaveLength(1);
  }); // prettier-ignore

  test('a transport that calls consume() itself gets a span, and passes the baggage on to its jobs', async () => {
    await inBaggage({ tenant: 'acme' }, () => jobs.unitOfWork.execute(async ({ outbox }) => outbox.add(paid)));
    const heard = new EventRecorder(jobs.events);
    const publish = async ([message]: readonly OutgoingMessage[]) => {
      await jobs.unitOfWork.consume(paid, 'billing', ({ stage }) => stage(refund.create({})).then(() => {}), {
        trace: { baggage: message!.baggage! },
      });
    };
    relay = jobs.relay({ transport: { publish } });

    await relay.start();
    await heard.until('messages_sent');

    expect(placeOf(recording.one('process billing')).parent).toBeUndefined();
    expect(await orm.em.fork().execute('select trace_state from durable_job')).toEqual([
      { trace_state: 'mikro-orm-jobs=tenant"acme' },
    ]);
  });

  test('a refused message is measured with its error, and the others of its batch as sent', async () => {
    await jobs.unitOfWork.execute(async ({ outbox }) => {
      ['a', 'b', 'refused'].forEach(id => outbox.add({ ...paid, id }, { destination: 'events' }));
    });
    const heard = new EventRecorder(jobs.events);
    relay = jobs.relay({
      transport: { publish: async all => all.map(({ id }) => (id === 'refused' ? new RangeError('too large') : 'ok')) },
      maxFailures: 1,
    });
    await relay.start();
    await heard.until('messages_sent');
    await relay.stop();

    const counted = (await recording.metrics())['messaging.client.sent.messages']!;
    expect(Object.fromEntries(counted.map(({ attributes, value }) => [attributes['error.type'] ?? 'none', value]))).toEqual({ none: 2, RangeError: 1 });
    expect(recording.one('send events').status).toEqual({ code: SpanStatusCode.ERROR, message: 'RangeError: too large' });
  }); // prettier-ignore

  test('a process that only consumes reports its problems as a gauge, until they end', async () => {
    const gauge = async () => (await recording.metrics())['mikro_orm_jobs.problems'];
    const attributes = { 'messaging.mikro_orm_jobs.problem': 'messaging_unhealthy' };
    const reporter = messagingProblemsOf(jobs).reporter();

    reporter.report('consumer_full', 'The consumer of "billing" is full.');
    const during = await gauge();
    reporter.clear('consumer_full');
    const after = await gauge();
    reporter.close();

    expect(during).toEqual([{ attributes, value: 1 }]);
    expect(after).toEqual([{ attributes, value: 0 }]);
  });

  async function relayed(count: number): Promise<void> {
    const heard = new EventRecorder(jobs.events);
    await relay.start();
    while (sent.length < count) {
      await heard.until('messages_sent', heard.of('messages_sent').length + 1);
    }
    await relay.stop();
  }
});
