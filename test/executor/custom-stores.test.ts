import { beforeEach, describe, expect, jest, test } from '@jest/globals';
import { aRecurringJob } from '../../src/conformance/builders.ts';
import { ManualClock } from '../../src/conformance/manual-clock.ts';
import { registerHandler, type RegisteredHandler } from '../../src/core/attempts/handler.ts';
import type { ExecutorOptions } from '../../src/core/attempts/executor-options.ts';
import { declaredSchedule, withSchedule } from '../../src/core/recurring/recurring-options.ts';
import { defineJob, Executor } from '../../src/index.ts';
import { memoryStores, type MemoryStores } from '../../src/memory/index.ts';
import { MemoryEnvironment } from '../../src/memory/memory-environment.ts';
import { until } from '../support/until.ts';
import { Log } from './support/log.ts';
import { tapped } from './support/tap.ts';

/** Turns a built-in store or environment into one that a user could pass. */
type Wrap = <T extends object>(builtIn: T) => T;

// The members of the job store, the recurring job store and the environment, except those that only operators call.
const required = `capabilities register renew recoverLapsed retire retireUnleased claim progress status settle release
  recover running resolve prune subscribe upsertRecurring getRecurring removeRecurring dueRecurring fire
  check refuseTransaction run transactional`;
const of01 = `${required} attempts counts executors`;
const of02 = `${of01} lanes pruneAudit writeStatistics pruneStatistics fireAll farthest putBack`;
const of1 = `${of02} updateExecutor`;

function only(names: string): Wrap {
  return builtIn => {
    const bound = tapped(builtIn, {});
    return Object.fromEntries(names.split(/\s+/).map(name => [name, Reflect.get(bound, name)])) as typeof builtIn;
  };
}

const customStores: Array<[string, Wrap]> = [
  ['only the required methods', only(required)],
  ['the methods of 0.1', only(of01)],
  ['the methods of 0.2', only(of02)],
  ['the methods of 1.0 and 1.1', only(of1)],
  ['`executors` but no `counts`', only(`${required} executors`)],
  [
    'its own `results` and `steps`, frozen',
    builtIn => Object.freeze({ ...only(of1)(builtIn), results: [], steps: [] }),
  ],
];
const builtInStores: Array<[string, Wrap]> = [
  ['#private fields', builtIn => builtIn],
  ['a Proxy around a built-in one', builtIn => tapped(builtIn, {})],
  ['a spread of a built-in one', builtIn => ({ ...builtIn, ...only(`${of1} results`)(builtIn) })],
];

const work = defineJob<null>()({ name: 'work' });
const idle = registerHandler(work, () => {});
const handlerWith = (options: object) => registerHandler(defineJob()({ name: 'other', ...options }), () => {});
const refusalOf = (option: string) => expect.objectContaining({ code: 'INVALID_OPTION', option });

let clock: ManualClock;
let log: Log;
let stores: MemoryStores;
let environment: MemoryEnvironment;

beforeEach(() => {
  clock = new ManualClock();
  log = new Log();
  stores = memoryStores(clock);
  environment = new MemoryEnvironment(stores.jobs);
});

function executorOn(wrap: Wrap, handler: RegisteredHandler<undefined>, options: ExecutorOptions = {}): Executor {
  const wrapped = { store: wrap(stores.jobs), recurring: wrap(stores.recurring), environment: wrap(environment) };
  const host = { ...wrapped, idempotency: stores.idempotency, clock, logger: log, random: Math.random };

  return new Executor(host, [handler], { lease: false, ...options });
}

describe.each([...customStores, ...builtInStores])('an executor on a store with %s', (_, wrap) => {
  test('runs jobs, fires recurring jobs and prunes, without a warning', async () => {
    await stores.jobs.submit([work.create(null)]);
    for (const id of ['a', 'b']) {
      await stores.recurring.upsertRecurring({ ...aRecurringJob(clock.now(), { id }), template: work.create(null) });
    }
    const handler = registerHandler(work, job => job.transactional(async () => {}));

    await executorOn(wrap, handler, { lease: '1h' }).runUntilIdle();

    expect(await stores.jobs.counts({})).toMatchObject([{ state: 'succeeded', count: 3 }]);
    expect(log.troubles).toEqual([]);
  });

  test('writes a declared schedule once', async () => {
    const upsert = jest.spyOn(stores.recurring, 'upsertRecurring');
    const executor = executorOn(
      wrap,
      withSchedule(idle, declaredSchedule(work, null, { cron: '0 3 * * *' }, clock.now())),
    );

    await executor.runUntilIdle();
    await executor.runUntilIdle();

    expect([upsert.mock.calls.length, log.troubles]).toEqual([1, []]);
  });

  test('warns of unserved jobs if the store can count them', async () => {
    await stores.jobs.submit([work.create(null, { queue: 'unserved' })]);
    const register = stores.jobs.register.bind(stores.jobs);
    // The check is due some time after the start.
    stores.jobs.register = executor => (clock.advance(60_000), register(executor));

    await executorOn(wrap, idle, { queues: ['default'] }).runUntilIdle();

    expect(log.troubles).toEqual(wrap(stores.jobs).counts === undefined ? [] : ['jobs_unserved']);
  });
});

const limit = { key: () => 'key', concurrency: 1 };

test.each(customStores)('an executor on a store with %s refuses the features of built-in stores', async (_, wrap) => {
  expect(() => executorOn(wrap, handlerWith({ onFailure: work }))).toThrow(refusalOf('onFailure'));
  expect(() => executorOn(wrap, handlerWith({ limit }))).toThrow(refusalOf('limit'));
  expect(() => executorOn(wrap, idle, { queues: { default: 1 } })).toThrow(refusalOf('queues'));
  await expect(executorOn(wrap, handlerWith({ result: true })).start()).rejects.toEqual(refusalOf('result'));
  await expect(executorOn(wrap, handlerWith({ steps: ['a'] })).start()).rejects.toEqual(refusalOf('steps'));
});

test.each(builtInStores)('an executor on a store with %s accepts the features of built-in stores', async (_, wrap) => {
  await executorOn(wrap, handlerWith({ onFailure: work, limit, result: true }), {
    queues: { default: 1 },
  }).runUntilIdle();

  expect(log.troubles).toEqual([]);
});

test("an executor without a lease stays registered on a store that can't list executors", async () => {
  // Claims that keep missing a due job make the executor check its registration.
  const claim = jest
    .spyOn(stores.jobs, 'claim')
    .mockResolvedValue({ attempts: [], nextDueAt: clock.now(), isHeldBack: false });
  const register = jest.spyOn(stores.jobs, 'register');
  const executor = executorOn(only(required), idle);

  await executor.start();
  await until(() => claim.mock.calls.length > 4);
  await executor.stop();

  expect(register).toHaveBeenCalledTimes(1);
});

test('an executor calls methods that were replaced or added after its start', async () => {
  const executor = executorOn(builtIn => builtIn, idle);
  await executor.start();
  const spies = [
    jest.spyOn(stores.jobs, 'settle'),
    jest.spyOn(stores.jobs, 'writeStatistics'),
    jest.spyOn(environment, 'run'),
  ];
  Object.assign(environment, { hasUnflushed: () => true });

  await stores.jobs.submit([work.create(null)]);
  await log.until('unflushed_work');
  await executor.stop();

  expect(spies.map(spy => spy.mock.calls.length)).toEqual([1, 1, 1]);
});
