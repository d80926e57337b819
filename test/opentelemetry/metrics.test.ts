import { afterEach, beforeEach, expect, test } from '@jest/globals';
import type { EntityManager } from '@mikro-orm/postgresql';
import { metrics } from '@opentelemetry/api';
import * as conventions from '@opentelemetry/semantic-conventions/incubating';
import { readFileSync } from 'node:fs';
import { defineJob, jobEntities, Jobs, PermanentError } from '../../src/index.ts';
import { attributes, metricNames } from '../../src/opentelemetry/conventions.ts';
import { openTelemetry } from '../../src/opentelemetry/index.ts';
import { EventRecorder } from '../executor/support/event-recorder.ts';
import { latch } from '../executor/support/latch.ts';
import { Log } from '../executor/support/log.ts';
import { createOrm, dropOrm, forEachDriver, type TestOrm } from '../support/orm.ts';
import { Recording } from './support/recording.ts';

const work = defineJob<{ fails: boolean }>()({ name: 'work' });
const later = defineJob<object>()({ name: 'later', queue: 'reports' });
const system = { 'messaging.system.name': 'mikro_orm_jobs' };

function byQueue(values: object): object[] {
  return Object.entries(values).map(([queue, value]) => ({
    attributes: { 'messaging.mikro_orm_jobs.queue': queue },
    value,
  }));
}

test('every name outside our own namespace is in the semantic conventions, and is not deprecated', () => {
  const folder = 'node_modules/@opentelemetry/semantic-conventions/dist';
  const declarations = ['stable_attributes', 'experimental_attributes', 'experimental_metrics']
    .flatMap(file => readFileSync(`${folder}/${file}.d.mts`, 'utf8').split('/**'))
    .filter(text => !text.includes('@deprecated'));
  const names = [...Object.values(attributes), ...Object.values(metricNames)].filter(
    name => !name.includes('mikro_orm_jobs'),
  );

  expect(names.filter(name => !declarations.some(text => text.includes(`: "${name}";`)))).toEqual([]);
});

forEachDriver(driver => {
  let orm: TestOrm;
  let jobs: Jobs<EntityManager>;

  beforeEach(async () => {
    orm = await createOrm(driver, jobEntities);
    jobs = new Jobs({ orm, logger: new Log(), notifications: false, telemetry: openTelemetry() });
  });
  afterEach(() => dropOrm(orm));

  test('metrics count added jobs and their outcomes, and gauges show the backlog', async () => {
    // An SDK that is registered after `new Jobs()` is found, too.
    const recording = new Recording();
    const heard = new EventRecorder(jobs.events);
    const held = latch();
    await jobs.submit([work.create({ fails: false }), work.create({ fails: true }), later.create({}), later.create({})]);
    const executor = jobs.executor({
      handlers: [
        jobs.handler(work, async ({ payload }) => {
          if (payload.fails) throw new PermanentError('no');
          await held.opened;
        }),
      ],
      lease: false,
      concurrency: 7,
    });
    await executor.start();
    await heard.until('attempt_settled');
    const during = await recording.metrics();
    held.open();
    await heard.until('attempt_settled', 2);
    const after = await recording.metrics();
    await executor.stop();
    const stopped = await recording.metrics();
    await recording.end();

    expect(during['mikro_orm_jobs.executor.running']).toEqual([{ attributes: {}, value: 1 }]);
    expect(during['mikro_orm_jobs.executor.limit']).toEqual([{ attributes: {}, value: 7 }]);
    expect(during['mikro_orm_jobs.backlog']).toEqual(byQueue({ reports: 2, default: 0 }));
    expect(during['mikro_orm_jobs.demand']).toEqual(byQueue({ reports: 2, default: 1 }));
    expect(during['mikro_orm_jobs.lag']).toEqual(byQueue({ reports: expect.any(Number), default: 0 }));
    expect(during['mikro_orm_jobs.relay.lag']).toEqual([{ attributes: {}, value: 0 }]);
    expect(after['mikro_orm_jobs.executor.running']).toEqual([{ attributes: {}, value: 0 }]);
    expect(stopped['mikro_orm_jobs.executor.limit']).toEqual([{ attributes: {}, value: 0 }]);
    expect(stopped['mikro_orm_jobs.backlog']).toEqual(byQueue({ reports: 0, default: 0 }));
    expect(stopped['mikro_orm_jobs.demand']).toEqual(byQueue({ reports: -1, default: -1 }));
    expect([during, stopped].map(each => each['mikro_orm_jobs.up']![0]!.value)).toEqual([1, 0]);

    const process = { ...system, 'messaging.operation.name': 'process', 'messaging.destination.name': 'work' };
    expect(after[conventions.METRIC_MESSAGING_PROCESS_DURATION]).toEqual([
      { attributes: { ...process, 'messaging.mikro_orm_jobs.outcome': 'failed', 'error.type': 'permanent_error' }, value: 1 },
      { attributes: { ...process, 'messaging.mikro_orm_jobs.outcome': 'succeeded' }, value: 1 },
    ]);
    const submit = { ...system, 'messaging.operation.name': 'submit' };
    expect(after[conventions.METRIC_MESSAGING_CLIENT_SENT_MESSAGES]).toEqual([
      { attributes: { ...submit, 'messaging.destination.name': 'work' }, value: 2 },
      { attributes: { ...submit, 'messaging.destination.name': 'later' }, value: 2 },
    ]);
    expect(after[conventions.METRIC_MESSAGING_CLIENT_OPERATION_DURATION]).toEqual([{ attributes: submit, value: 1 }]);
    expect(after['mikro_orm_jobs.wait.duration']).toEqual([{ attributes: { ...system, 'messaging.destination.name': 'work' }, value: 2 }]);
  }); // prettier-ignore

  test('jobs that are merged into another are counted', async () => {
    const recording = new Recording();

    await jobs.submit([1, 2, 3].map(() => later.create({}, { dedupe: { key: 'all', while: 'waiting' } })));
    const recorded = await recording.metrics();
    await recording.end();

    expect(recorded['mikro_orm_jobs.merged']).toEqual([
      { attributes: { ...system, 'messaging.destination.name': 'later' }, value: 2 },
    ]);
  });

  test('expired jobs are counted, and have no wait duration', async () => {
    const recording = new Recording();
    const code = defineJob<null>()({ name: 'code', expiresAfter: '5m' });

    await jobs.submit([1, 2].map(() => code.create(null, { notBefore: new Date(0) })));
    await jobs.executor({ handlers: [jobs.handler(code, () => {})], concurrency: 1 }).runUntilIdle();
    const recorded = await recording.metrics();
    await recording.end();

    expect(recorded['mikro_orm_jobs.expired']).toEqual([
      { attributes: { ...system, 'messaging.destination.name': 'code' }, value: 2 },
    ]);
    expect(recorded['mikro_orm_jobs.wait.duration']).toBeUndefined();
  });

  test('jobs run normally without an SDK, and with one that throws', async () => {
    const heard = new EventRecorder(jobs.events);
    const executor = jobs.executor({ handlers: [jobs.handler(work, () => 'done')], lease: false });
    await executor.start();
    await jobs.submit(work.create({ fails: false }, { id: 'without' }));
    await heard.until('attempt_settled');

    const refuse = () => {
      throw new Error('no more spans');
    };
    const recording = new Recording({ sampler: { shouldSample: refuse, toString: () => 'broken' } });
    metrics.disable();
    metrics.setGlobalMeterProvider({ getMeter: refuse });
    await jobs.submit(work.create({ fails: false }, { id: 'broken' }));
    await heard.until('attempt_settled', 2);
    await executor.stop();
    await recording.end();

    const results = await Promise.all(['without', 'broken'].map(id => jobs.get(id)));
    expect(results.map(job => job?.resultRef)).toEqual(['done', 'done']);
  });
});
