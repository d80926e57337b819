import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from '@jest/globals';
import { systemClock } from '../../../src/core/basics/clock.ts';
import { Jobs } from '../../../src/index.ts';
import { Log } from '../../executor/support/log.ts';
import { spawnNode, type Child } from '../../support/child.ts';
import { createOrm, dbNameOf, dropOrm, forEachDriver, type TestOrm } from '../../support/orm.ts';
import type { Fault } from './programs/steps-worker.ts';
import {
  clear,
  entities,
  entriesIn,
  everyEntry,
  importHandler,
  importJob,
  labelHandler,
  type Place,
} from './support/import-job.ts';
import { eventually } from './support/wait.ts';

forEachDriver(driver => {
  const children: Child[] = [];
  let orm: TestOrm;
  let jobs: Jobs;
  beforeAll(async () => {
    orm = await createOrm(driver, entities, { file: true });
    jobs = new Jobs({ orm, logger: new Log() }) as Jobs;
  });
  beforeEach(async () => {
    await clear(orm);
    await jobs.submit(importJob.create({}, { id: 'import' }));
    await jobs.signal(importJob, 'import', 'approved', 'ada');
  });
  afterEach(async () => void (await Promise.all(children.splice(0).map(child => child.kill()))));
  afterAll(() => dropOrm(orm));

  test('a job with two attempts survives three kills, and writes each row once', async () => {
    expect(await killed('kill', 'after charge')).toEqual(['in charge', 'after charge']);
    expect(await killed('kill after the commit', 'in book')).toEqual(['after charge', 'in book']);
    expect(await entriesIn(orm)).toEqual(['book']);
    expect(await killed('kill', 'in page 2')).toEqual(['after charge', 'in page 1', 'in page 2']);
    expect(await entriesIn(orm)).toEqual(['book', 'page 1']);

    expect(await finish()).toEqual(['in page 2', 'in page 3', 'in close']);

    expect(await entriesIn(orm)).toEqual(everyEntry);
    expect((await attemptStates()).slice(0, 3)).toEqual(['interrupted', 'interrupted', 'interrupted']);
  });

  test('a job that always kills its process at the same place ends after maxAttempts', async () => {
    await killed('kill', 'in page 2');
    expect(await killed('kill', 'in page 2')).toEqual(['after charge', 'in page 2']);

    expect(await finish()).toEqual([]);

    expect(await jobs.get('import')).toMatchObject({ state: 'interrupted', attemptCount: 2 });
    expect(await entriesIn(orm)).toEqual(['book', 'label 1', 'page 1']);
  });

  test('SIGTERM lets the current page commit, and another process begins with the next', async () => {
    const child = spawn('await SIGTERM', 'in page 2');
    await child.line('at in page 2');

    expect(await child.kill('SIGTERM')).toEqual({ code: 0, signal: null });

    expect(await entriesIn(orm)).toEqual(['book', 'page 1', 'page 2']);
    expect(await jobs.get('import')).toMatchObject({ state: 'queued', failureCount: 0 });
    expect(await attemptStates()).toEqual(['snoozed']);
    expect(await finish()).toEqual(['in page 3', 'in close']);
    expect(await entriesIn(orm)).toEqual(everyEntry);
  });

  // On SQLite, a process that is frozen in a transaction holds the write lock, so no other can take over.
  test.each<Place>(driver === 'sqlite' ? ['in charge'] : ['in charge', 'in page 2'])(
    'a process that was frozen %s, and wakes after a takeover, writes nothing',
    async place => {
      const frozen = spawn('freeze', place);
      await frozen.line(`at ${place}`);
      const afterLease = new Jobs({ orm, clock: { now: () => systemClock.now() + 120e6 } });
      expect((await afterLease.store.recoverLapsed(10)).recovered).toHaveLength(1);
      await jobs.runNow('import');
      expect(await finish()).toContain(place);
      const steps = await jobs.steps('import', { payload: true });

      // Repeated, because the first SIGCONT may precede the SIGSTOP.
      await eventually(() => frozen.process.kill('SIGCONT') && /log (attempt_lost|late_result)/.test(frozen.stdout()));
      await frozen.kill('SIGTERM');

      expect(placesOf(frozen).at(-1)).toBe(place);
      expect(await entriesIn(orm)).toEqual(everyEntry);
      expect(await jobs.steps('import', { payload: true })).toEqual(steps);
      expect((await jobs.admin.counts()).byState).toMatchObject({ succeeded: 4, queued: 0 });
    },
  );

  function spawn(fault: Fault, place: Place): Child {
    const child = spawnNode('test/faults/processes/programs/steps-worker.ts', [driver, dbNameOf(orm), fault, place]);
    children.push(child);
    return child;
  }

  /** Runs a process until its fault has killed it, and returns the places that it passed. */
  async function killed(fault: Fault, place: Place): Promise<string[]> {
    const child = spawn(fault, place);
    await child.line(`at ${place}`);
    expect(await child.exited).toMatchObject({ signal: 'SIGKILL' });
    return placesOf(child);
  }

  /** Runs all jobs to their end in this process, and returns the steps that the import had to run. */
  async function finish(): Promise<Place[]> {
    const places: Place[] = [];
    const handlers = [importHandler(jobs, place => places.push(place)), labelHandler(jobs)];
    const executor = jobs.executor({ handlers, lease: false, pollInterval: 50 });
    await executor.start();
    try {
      await eventually(async () => {
        const { byState } = await jobs.admin.counts();
        return byState.queued + byState.running === 0;
      });
    } finally {
      await executor.stop();
    }
    return places.filter(place => place.startsWith('in '));
  }

  async function attemptStates(): Promise<string[]> {
    return (await jobs.attempts('import')).toSorted((a, b) => a.attempt - b.attempt).map(({ state }) => state);
  }
});

function placesOf(child: Child): string[] {
  return [...child.stdout().matchAll(/^at (.+)$/gm)].map(([, place]) => place!);
}
