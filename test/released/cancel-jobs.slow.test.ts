import { afterAll, beforeAll, beforeEach, describe, expect } from '@jest/globals';
import * as library from '../../src/index.ts';
import { Log } from '../executor/support/log.ts';
import { hasCommit } from '../faults/matrix/harness/libraries.ts';
import { hostWithList } from '../migrations/host.ts';
import type { Child } from '../support/child.ts';
import { testIf } from '../support/describe-with.ts';
import { drivers, dropOrm, type TestOrm } from '../support/orm.ts';
import { lastRelease } from './releases.ts';
import { spawnApp } from './remote-app.ts';
import { appOf, type App } from './trip-app.ts';

const test = testIf(hasCommit(lastRelease.commit));

describe.each(drivers)('cancel jobs beside the last release on %s', driver => {
  let orm: TestOrm;
  let child: Child;
  let old: App;
  let current: App;
  let jobs: library.Jobs;
  let log: Log;

  beforeAll(async () => {
    orm = await hostWithList(driver, { file: true });
    await orm.migrator.up();
    [old, child] = spawnApp<App>('trip-app.ts', lastRelease.commit, driver, orm);
  });
  beforeEach(async () => {
    for (const table of ['durable_job_step', 'durable_job_attempt', 'durable_job']) {
      await orm.em.execute(`delete from ${table}`);
    }
    log = new Log();
    jobs = new library.Jobs({ orm, logger: log, notifications: false });
    current = appOf(library, jobs);
  });
  afterAll(async () => {
    await child.kill();
    await dropOrm(orm);
  });

  const stateOf = async (id: string) => (await jobs.get(id))!.state;
  const makeDue = () => orm.em.execute(`update durable_job set next_run_at = 1 where state = 'queued'`);

  async function interruptCharge(options?: library.StepOptions): Promise<void> {
    await old.submit();
    expect(await current.run(['trip'], 'is cancelled', options)).toEqual(['charge']);
    expect((await jobs.steps('trip')).at(-1)).toMatchObject({ name: 'charge', state: 'open' });
  }

  async function crashInCancel(): Promise<void> {
    await current.submit();
    await current.run(['trip']);
    const [crashing, { exited }] = spawnApp<App>('trip-app.ts', null, driver, orm);

    await expect(crashing.crashInCancel()).rejects.toThrow('SIGKILL');
    await exited;
    expect([await stateOf('trip'), await stateOf('room')]).toEqual(['cancelled', 'queued']);
  }

  test('a workflow that it began finishes, and repeats no step', async () => {
    await old.submit();
    expect(await old.run(['trip'])).toEqual(['charge']);

    expect(await current.run(['trip', 'room'])).toEqual(['reserve']);
    await makeDue();
    await current.run(['trip']);

    expect([await stateOf('trip'), log.troubles]).toEqual(['succeeded', []]);
  });

  test.each(['the last release', 'this version'])(
    'the other one runs the cancel job after a `cancelWorkflow()` of %s',
    async by => {
      const [canceller, other] = by === 'the last release' ? [old, current] : [current, old];
      await other.submit();
      await other.run(['trip']);

      await canceller.cancelWorkflow();

      expect(await other.run(['room', 'undo'])).toEqual(['undo "ch-1"']);
    },
  );

  test('its cancel job reads the value of an interrupted step', async () => {
    await interruptCharge();

    expect(await old.run(['undo'])).toEqual(['undo "ch-1"']);
  });

  test('it runs an interrupted step again, and retries it', async () => {
    const options = { maxAttempts: 3 };
    await interruptCharge(options);
    await current.run(['undo']);
    await jobs.resurrect('trip', { redo: ['quote'] });

    expect(await old.run(['trip'], 'throws', options)).toEqual(['charge']);
    expect(await stateOf('trip')).toBe('queued');
    await makeDue();

    expect(await old.run(['trip', 'room'], 'returns', options)).toEqual(['charge', 'reserve']);
  });

  test.each([
    ['maintenance', 'trip', []],
    ['the cancel job', 'undo', ['undo "ch-1"']],
  ] as const)('after a crash in `cancel()`, %s cancels the members', async (_, name, calls) => {
    await crashInCancel();

    expect(await current.run([name])).toEqual(calls);
    expect([await stateOf('room'), log.troubles]).toEqual(['cancelled', []]);
  });

  test('after a crash in `cancel()`, its cancel job waits until the members are cancelled', async () => {
    await crashInCancel();

    expect(await old.run(['undo'])).toEqual([]);
    await current.run(['trip']);
    await makeDue();

    expect(await old.run(['room', 'undo'])).toEqual(['undo "ch-1"']);
  });

  test('the cancel job cancels the members that its `cancel()` has left', async () => {
    await old.submit();
    await old.run(['trip']);
    await old.cancel();

    expect([await current.run(['undo']), await stateOf('room')]).toEqual([['undo "ch-1"'], 'cancelled']);
  });
});
