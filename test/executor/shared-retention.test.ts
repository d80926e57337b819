import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import type { ExecutorOptions } from '../../src/core/attempts/executor-options.ts';
import { defineJob, type Jobs } from '../../src/index.ts';
import { MemoryJobs } from '../../src/memory/index.ts';
import { openHost } from '../faults/hostile/host.ts';
import { forEachDriver } from '../support/orm.ts';
import { Log } from './support/log.ts';
import { ManualClock } from './support/manual-clock.ts';
import { World } from './support/world.ts';

const [hour, day] = [3_600_000, 86_400_000];
const named = (name: string) => defineJob<null>()({ name });
/** Two services' metadata then differs only after 1,024 bytes, which is all that MySQL sorts by. */
const common = Array.from({ length: 40 }, (_, n) => `common.definition.${n}`);

let clock: ManualClock;
beforeEach(() => void (clock = new ManualClock()));

describe('in memory', () => {
  let jobs: Jobs;
  beforeEach(() => void (jobs = new MemoryJobs({ clock, logger: new Log() }) as never));
  servicesShare(() => jobs);
});

forEachDriver(driver => {
  let world: World;
  beforeEach(async () => void (world = await World.open(driver, { clock })));
  afterEach(() => world.close());
  servicesShare(() => world.jobs);
});

test('pruning sends no delete for executors while none is old', async () => {
  const host = await openHost('sqlite');
  const jobs = host.jobs as Jobs;

  await jobs.executor({ handlers: [jobs.handler(named('mail'), () => {})] }).runUntilIdle();
  await host.close();

  const deletes = host.statements.filter(text => text.includes('delete from'));
  expect(deletes).not.toEqual([]);
  expect(deletes.filter(text => text.includes('durable_job_executor'))).toEqual([]);
});

function servicesShare(jobsOf: () => Jobs): void {
  const submit = (...names: string[]) => jobsOf().submit(names.map(name => named(name).create(null, { id: name })));
  const left = async () => (await jobsOf().admin.list()).jobs.map(({ id }) => id).sort();
  /** Runs the service's jobs, prunes, and stops. */
  const run = (names: string[], retention?: ExecutorOptions['retention']) => {
    const handlers = [...common, ...names].map(name => jobsOf().handler(named(name), () => {}));
    return jobsOf().executor({ handlers, retention }).runUntilIdle();
  };

  test("a service's short retention deletes its own jobs, and none that another service handles too", async () => {
    await submit('mail', 'charge', 'both');
    await run(['charge', 'both'], false);
    await run(['mail', 'both'], { succeeded: '1h' });

    clock.advance(2 * hour);
    await run(['mail', 'both'], { succeeded: '1h' });

    expect(await left()).toEqual(['both', 'charge']);
  });

  test('a job that no executor handles, and the audit trail, get the longest retention of all', async () => {
    await submit('unhandled');
    await jobsOf().cancel('unhandled', { actor: 'ops' });
    const pruneAfter = async (ms: number) => {
      clock.advance(ms);
      await run(['charge'], { cancelled: '3d', audit: '3d' });
      await run(['mail'], { cancelled: '1h', audit: '1h' });
      return [await left(), (await jobsOf().admin.audit()).entries.length];
    };

    expect(await pruneAfter(2 * day)).toEqual([['unhandled'], 1]);
    expect(await pruneAfter(2 * day)).toEqual([[], 0]);
  });

  test('a service that runs once a quarter keeps its retention, until it shortens that itself', async () => {
    await submit('mail', 'charge');
    await run(['charge'], false);
    for (const days of [0, 40, 40]) {
      clock.advance(days * day);
      await run(['mail']);
    }
    expect(await left()).toEqual(['charge']);

    await run(['charge']);
    expect(await left()).toEqual([]);
  });

  test('a shortened retention applies a week after the last executor with the longer one has stopped', async () => {
    await submit('mail');
    await run(['mail'], false);

    clock.advance(6 * day);
    await run(['mail'], { succeeded: '1h' });
    expect(await left()).toEqual(['mail']);

    clock.advance(2 * day);
    await run(['mail'], { succeeded: '1h' });
    expect(await left()).toEqual([]);
  });
}
