import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { definitionsMetadata, failureJobLookup } from '../../src/core/rules/executor-metadata.ts';
import {
  defineJob,
  type Executor,
  PermanentError,
  RetryAfterError,
  SnoozeError,
  type DefinitionOptions,
  type JobDefinition,
  type JobFailure,
  type RunningJob,
} from '../../src/index.ts';
import { MemoryJobs } from '../../src/memory/index.ts';
import { testJobs, type TestKit } from '../../src/testing/index.ts';
import { anExecutor } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';
import { until } from '../support/until.ts';
import { latch } from './support/latch.ts';
import { Log } from './support/log.ts';
import { World } from './support/world.ts';

type Job = RunningJob<unknown, unknown>;

const reportFailed = defineJob<unknown>()({ name: 'report.failed' });
const report = reportWith({});

describe('in memory', () => onEveryStore(async () => ({ jobs: new MemoryJobs({ logger: new Log() }) })));

forEachDriver(driver => {
  let world: World;
  beforeEach(async () => void (world = await World.open(driver)));
  afterEach(() => world.close());

  onEveryStore(async () => ({ jobs: world.jobs as unknown as MemoryJobs, em: world.orm.em.fork() as never }));

  test('a drain inside a transaction runs the failure job, and a rollback removes it', async () => {
    const { jobs } = world;
    const kit = testJobs(jobs);
    const handlers = [jobs.handler(report, refuse), jobs.handler(reportFailed, () => {})];
    const em = world.orm.em.fork();

    await em.begin();
    await jobs.stage(em, report.create(1));
    const drained = await kit.drain({ em, handlers }).finally(() => em.rollback());

    expect(drained).toMatchObject({ succeeded: 1, failed: 1 });
    expect(await kit.staged(world.orm.em.fork())).toEqual([]);
  });

  test('a failure job that no executor handles stays queued, and is reported', async () => {
    await world.executor([world.jobs.handler(report, refuse)], { maintenanceInterval: '50ms' }).start();
    await world.jobs.submit(report.create(1));

    const unserved = [{ queue: 'default', name: 'report.failed', version: '1', queued: 1 }];
    expect(await world.log.until('jobs_unserved')).toMatchObject({ jobs: unserved });
    expect(await world.jobs.admin.unknown()).toMatchObject(unserved);
  });
});

function onEveryStore(open: () => Promise<{ jobs: MemoryJobs; em?: undefined }>): void {
  let jobs: MemoryJobs;
  let em: undefined;
  let kit: TestKit<undefined>;
  let handled: Job[];
  let executors: Executor[];

  beforeEach(async () => {
    ({ jobs, em } = await open());
    kit = testJobs(jobs);
    handled = [];
    executors = [];
  });

  const recorder = (definition: JobDefinition<unknown, unknown> = reportFailed) =>
    jobs.handler(definition, job => void handled.push(job));
  const failures = () => handled.map(({ failure }) => failure);
  const drain = (definition: typeof report, run: (job: Job) => Promise<void> | void) => {
    return kit.drain({ handlers: [jobs.handler(definition, run), recorder()] });
  };
  const start = async (options: Parameters<MemoryJobs['executor']>[0]) => {
    kit.clock.restore();
    executors.push(jobs.executor({ lease: false, pollInterval: '1d', ...options }));
    await executors.at(-1)!.start();
  };
  const stop = () => Promise.all(executors.map(executor => executor.stop()));

  test.each<[JobFailure['reason'], Partial<DefinitionOptions<string>>, Error]>([
    ['permanent_error', {}, new PermanentError('no data')],
    ['attempts_exhausted', { maxAttempts: 1 }, new Error('no data\nat all')],
    ['handler_error', { retry: false }, new Error('no data')],
    ['throttled', { maxAttempts: 1 }, new RetryAfterError('1s', 'no data')],
    ['retry_lifetime_expired', { retry: { base: '1m', lifetime: '1s' } }, new Error('no data')],
  ])('a job that fails with %s gets one failure job', async (reason, options, error) => {
    const definition = reportWith(options);
    await jobs.submit(definition.create(1, { id: 'a' }));

    expect(await drain(definition, () => Promise.reject(error))).toMatchObject({ failed: 1, succeeded: 1 });

    const message = expect.stringMatching(/Error: no data$/);
    expect(failures()).toEqual([{ id: 'a', idempotencyKey: ':a', name: 'report', state: 'failed', reason, message }]);
  });

  test('a job with an invalid payload gets a failure job with that payload', async () => {
    await jobs.submit(report.create('text'));

    const strict = defineJob({ name: 'report', schema: z.number(), onFailure: reportFailed }) as never;
    await drain(strict, () => {});
    kit.clock.advance('1h');
    await drain(strict, () => {});

    expect(handled).toMatchObject([{ payload: 'text', failure: { reason: 'payload_invalid' } }]);
  });

  test('a failure job has the scope, current payload, metadata and trace of the original, and its own options', async () => {
    const options = { version: '2', queue: 'alerts', priority: -3, maxAttempts: 4, onInterrupt: 'requeue' } as const;
    const alert = defineJob<unknown>()({ name: 'alert', ...options, keep: 'job', retry: { lifetime: '1h' } });
    const definition = reportWith({ onFailure: alert, queue: 'reports', priority: 9 });
    const trace = { traceParent: `00-${'1'.repeat(32)}-${'2'.repeat(16)}-01`, traceState: 'a=b' };
    const copied = { scope: "o'neill?", metadata: { userId: '7' }, trace };
    const payload = '{"n": 9007199254740993}';
    await jobs.submit(definition.create(1, { ...copied, id: 'a', dedupe: { key: 'k' }, timeout: '1h' }));
    await jobs.scope(copied.scope).repair('a', { repaired: definition.createFromJson(payload) });

    await kit.drain({ handlers: [jobs.handler(definition, refuse), recorder(alert)] });

    const [{ id, failure: given }] = handled as [Job];
    const { idempotencyKey, ...failure } = given!;
    expect(idempotencyKey).toBe(`${copied.scope}:a`);
    expect(handled).toMatchObject([{ ...copied, payloadText: payload }]);
    expect(id).toMatch(/^[\da-f]{8}-[\da-f]{4}-7[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$/);
    expect(await jobs.scope(copied.scope).get(id, { payload: true })).toMatchObject({
      ...options,
      failure,
      keep: 'job',
      retryUntil: new Date(kit.clock.now.getTime() + 3_600_000),
      uniqueKey: null,
      timeoutMs: null,
      isRepaired: false,
    });
    expect(await jobs.scope(copied.scope).get('a', { payload: true })).not.toHaveProperty('failure');
  });

  test('a success, a retry, a snooze, a cancel and a cancelled child get no failure job', async () => {
    const ids = ['succeeds', 'retried', 'snoozed', 'cancelled while running', 'cancelled'];
    await jobs.submit(ids.map(id => report.create(id, { id: id.replaceAll(' ', '-') })));
    await jobs.submit(report.create('child', { after: [{ scope: '', id: 'cancelled' }] }));
    await jobs.cancel('cancelled');

    await drain(report, async ({ id, payload }) => {
      if (payload === 'retried') throw new Error('busy');
      if (payload === 'snoozed') throw new SnoozeError('1h');
      if (payload === 'cancelled while running') await jobs.cancel(id).then(refuse);
    });

    expect(await kit.staged(em, reportFailed)).toEqual([]);
    expect((await kit.staged(em, report)).map(({ state }) => state).sort().join()).toBe(
      'cancelled,cancelled,cancelled,queued,queued,succeeded',
    ); // prettier-ignore
  });

  test('a resurrected job that fails again gets another failure job', async () => {
    await jobs.submit(report.create(1, { id: 'a' }));
    const fail = ({ attempt }: Job) => Promise.reject(new PermanentError(`attempt ${attempt}`));

    await drain(report, fail);
    await jobs.resurrect('a');
    await drain(report, fail);

    expect(failures()).toMatchObject([1, 2].map(n => ({ id: 'a', message: `PermanentError: attempt ${n}` })));
  });

  test('a job of a schedule gets a failure job', async () => {
    await jobs.recurring.upsert('hourly', { cron: '0 * * * *', job: report.create(1) });
    kit.clock.advance('1h');

    await drain(report, refuse);

    expect(await kit.staged(em, reportFailed)).toMatchObject([{ state: 'succeeded', recurringId: null }]);
  });

  test('job.failure is null in a job that was submitted, and a retried failure job keeps it', async () => {
    await jobs.submit([reportFailed.create(1), report.create(2, { id: 'a' })]);
    const flaky = jobs.handler(reportFailed, job => {
      handled.push(job);
      if (job.failure !== null && job.attempt === 1) throw new Error('busy');
    });

    await kit.drain({ handlers: [jobs.handler(report, refuse), flaky] });
    await jobs.resurrect('a');
    kit.clock.advance('1h');
    await kit.drain({ handlers: [flaky] });

    const failure = { id: 'a', message: 'PermanentError: refused' };
    expect(failures()).toMatchObject([null, failure, failure]);
  });

  test('a process without the definition inserts the failure jobs of a dead executor, unless it requeues', async () => {
    const { store } = jobs;
    await store.register(anExecutor({ id: 'dead', leaseUntil: 1, metadata: definitionsMetadata([report]) }));
    await jobs.submit([
      report.create(1, { id: 'held' }),
      report.create(2, { id: 'requeued', onInterrupt: 'requeue' }),
      report.create(3, { id: 'spent', onInterrupt: 'requeue', maxAttempts: 1 }),
    ]);
    await store.claim({ executorId: 'dead', definitions: [report], queues: null, limit: 3 });
    await store.retire('dead');

    await store.recoverLapsed(10);
    await kit.drain({ handlers: [recorder()] });

    const interrupted = { name: 'report', state: 'interrupted', reason: 'lease_lapsed', message: null };
    expect(failures().sort((a, b) => a!.id.localeCompare(b!.id))).toEqual([
      { id: 'held', idempotencyKey: ':held', ...interrupted },
      { id: 'spent', idempotencyKey: ':spent', ...interrupted },
    ]);
  });

  test('a handler that is abandoned after its timeout gets a failure job', async () => {
    const slow = reportWith({ timeout: 1 });
    const mayEnd = latch();
    await jobs.submit(slow.create(1));

    await start({ handlers: [jobs.handler(slow, () => mayEnd.opened), recorder()], abortGrace: 1 });
    await until(() => handled.length > 0);
    mayEnd.open();
    await stop();

    expect(failures()).toMatchObject([{ state: 'failed', reason: 'timeout' }]);
  });

  test('a job that a shutdown interrupts gets a failure job, of which another executor is notified', async () => {
    const [started, mayEnd] = [latch(), latch()];
    await start({ handlers: [recorder()] });
    await jobs.submit(report.create(1));
    const hang = jobs.handler(report, () => (started.open(), mayEnd.opened));
    await start({ handlers: [hang], drainTimeout: 0, abortGrace: 1 });
    await started.opened;

    await executors[1]!.stop();
    await until(() => handled.length > 0);
    mayEnd.open();
    await stop();

    expect(failures()).toMatchObject([{ state: 'interrupted', reason: 'shutdown', message: null }]);
  });
}

test.each<[string, unknown]>([
  ['be a definition created by `defineJob`', 'report.failed'],
  ['be a definition created by `defineJob`', null],
  ['be a definition created by `defineJob`', () => {}],
  ['be a definition that has no `onFailure` itself', reportWith({ name: 'other' })],
  ['have another name or version than the job itself', defineJob()({ name: 'report' })],
])('onFailure must %s: %p', (rule, onFailure) => {
  expect(() => reportWith({ onFailure: onFailure as never })).toThrow(
    expect.objectContaining({ code: 'INVALID_OPTION', option: 'onFailure', rule }),
  );
});

test("500 definitions with onFailure add little to an executor's row", () => {
  const names = Array.from({ length: 500 }, (_, index) => `billing.job-${index}`);
  const metadataWith = (onFailure: (name: string) => object) => {
    return JSON.stringify(definitionsMetadata(names.map(name => defineJob()({ name, ...onFailure(name) }))));
  };

  const none = metadataWith(() => ({}));
  const shared = metadataWith(() => ({ onFailure: reportFailed }));
  const own = metadataWith(name => ({ onFailure: defineJob()({ name: `${name}.failed` }) }));

  expect(none).not.toContain('failureJobs');
  expect(shared.length).toBeLessThan(1.1 * none.length);
  expect(own.length).toBeLessThan(2.2 * none.length);
  expect(failureJobLookup([own])({ name: 'billing.job-499', version: '1' })?.name).toBe('billing.job-499.failed');
});

function reportWith(options: Partial<DefinitionOptions<string>>) {
  return defineJob<unknown>()({ name: 'report', onFailure: reportFailed, ...(options as object) });
}

function refuse(): never {
  throw new PermanentError('refused');
}
