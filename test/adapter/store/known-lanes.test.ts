import { afterEach, beforeEach, expect, test } from '@jest/globals';
import type { ClaimRequest } from '../../../src/core/contracts/job-store.ts';
import type { Submission } from '../../../src/core/job/submission.ts';
import { aClaim, anExecutor, aSubmission, buildReport, useJobs } from '../../support/builders.ts';
import { forEachDriver } from '../../support/orm.ts';
import { dueJobs } from './given.ts';
import { insertMany } from './many-jobs.ts';
import { StatementLog } from './statement-log.ts';

const windowMs = 50;
const longAgo = new Date('2029-01-01T00:00:00Z');
const dueSince = new Date('2029-12-01T00:00:00Z');

forEachDriver(driver => {
  const log = new StatementLog();
  let afterLook = () => {};
  const on = useJobs(driver, {
    ...log.options,
    logger: message => {
      log.options.logger!(message);
      if (message.includes('with recursive')) afterLook();
    },
  });
  afterEach(() => void (afterLook = () => {}));
  /** A new one for each test, since the store caches lanes per executor. */
  let executorId: string;
  beforeEach(async () => {
    const executor = anExecutor();
    executorId = executor.id;
    await on.store.register(executor);
  });

  test('after a full claim, claims skip the poll query for 50 ms', async () => {
    await dueJobs(on, sixJobs());
    await claimTwo();

    const isLooked = async () => (await log.of(claimTwo)).some(statement => statement.includes('with recursive'));

    on.clock.advance(windowMs - 1);
    expect(await isLooked()).toBe(false);
    on.clock.advance(1);
    expect(await isLooked()).toBe(true);
  });

  test('a released job is claimed immediately when its lane has no other jobs', async () => {
    await dueJobs(on, sixJobs().slice(0, 4));
    const [a] = (await on.store.claim(twoJobs())).attempts;
    await on.store.release([a!]);

    const ids = [...(await claimTwo()), ...(await claimTwo())];

    expect(ids.sort()).toEqual(['a', 'c', 'd']);
  });

  test('a requeued job is claimed immediately when its lane returned fewer jobs than requested', async () => {
    await dueJobs(on, sixJobs().slice(0, 3));
    const [a] = (await on.store.claim(twoJobs())).attempts;
    await on.store.release([a!]);

    const second = await claimTwo();
    const third = await claimTwo();

    expect([...second, ...third]).toEqual(driver !== 'sqlite' ? ['c', 'a'] : ['a', 'c']);
  });

  test('a job that sorts before the claim cursor is claimed after 50 ms, however long the backlog', async () => {
    await dueJobs(on, sixJobs());
    const [a] = (await on.store.claim(twoJobs())).attempts;
    await on.store.release([a!]);
    await on.store.submit([aSubmission({ id: 'older', notBefore: longAgo })]);

    on.clock.advance(windowMs);

    expect(await claimTwo()).toEqual(['older', 'a']);
  });

  if (driver === 'postgresql') {
    test('a job that a slow transaction staged earlier and commits later is claimed after 50 ms', async () => {
      const em = on.orm.em.fork();
      await em.begin();
      await on.jobs.stage(em, aSubmission({ id: 'slow', notBefore: dueSince }));
      await dueJobs(on, sixJobs());
      expect(await claimTwo()).toEqual(['a', 'b']);
      await em.commit();

      on.clock.advance(windowMs);

      expect(await claimTwo()).toEqual(['slow', 'c']);
    });
  }

  test('among jobs with equal due and creation times, those that the last claim left are next', async () => {
    await dueJobs(on, sixJobs());
    await on.orm.em
      .fork()
      .execute(`update durable_job set created_at = 5, next_run_at = 5 where id in ('a', 'b', 'c')`);

    const ids = [...(await claimTwo()), ...(await claimTwo()), ...(await claimTwo())];

    expect(ids.slice(0, 3).sort()).toEqual(['a', 'b', 'c']);
    expect(ids.slice(3)).toEqual(['d', 'e', 'f']);
  });

  test('with many due lanes, higher priorities are next after 50 ms, and lower ones follow in order', async () => {
    const queues = { queue: `'queue-' || i` };
    await insertMany(on.orm, 'usual', 60, queues);
    await insertMany(on.orm, 'low', 2, { ...queues, priority: '-i' });
    const claim = async (limit: number) => (await on.store.claim({ ...twoJobs(), limit })).attempts.map(({ id }) => id);
    await claim(2);
    await on.store.submit([1, 2].map(priority => aSubmission({ id: `high-${priority}`, queue: 'queue-9', priority })));

    on.clock.advance(windowMs);

    expect(await claim(3)).toEqual(['high-2', 'high-1', 'usual-3']);
    expect([...(await claim(100)), ...(await claim(100))].slice(56)).toEqual(['usual-60', 'low-1', 'low-2']);
  });

  test('setting the clock back does not extend the lane cache', async () => {
    await dueJobs(on, sixJobs());
    await claimTwo();
    on.clock.advance(-3_600_000);
    await on.store.submit([aSubmission({ id: 'important', priority: 1 })]);

    expect(await claimTwo()).toEqual(['important', 'c']);
  });

  test('setting the clock forward during a poll does not extend the lane cache', async () => {
    await dueJobs(on, sixJobs());
    afterLook = () => on.clock.advance(3_600_000);
    await claimTwo();
    on.clock.advance(10_000);
    await on.store.submit([aSubmission({ id: 'important', priority: 1 })]);

    expect(await claimTwo()).toEqual(['important', 'c']);
  });

  test.each([
    ['queues', { queues: ['reports'] }, aSubmission({ id: 'other', queue: 'reports' })],
    ['definitions', { definitions: [buildReport] }, aSubmission({ id: 'other', definition: buildReport })],
  ])('a claim for other %s does not use the cached lanes', async (_, request, other) => {
    await dueJobs(on, [...sixJobs(), other]);
    await claimTwo();

    const { attempts } = await on.store.claim({ ...twoJobs(), ...request });

    expect(attempts.map(({ id }) => id)).toEqual(['other']);
  });

  test('each executor continues from its own cursor', async () => {
    await dueJobs(on, sixJobs());
    await claimTwo();
    const [c] = (await on.store.claim(twoJobs('executor-2'))).attempts;
    await on.store.release([c!]);

    expect(await claimTwo()).toEqual(['c', 'e']);
  });

  async function claimTwo(): Promise<string[]> {
    return (await on.store.claim(twoJobs())).attempts.map(({ id }) => id);
  }

  function twoJobs(of = executorId): ClaimRequest {
    return aClaim({ limit: 2, executorId: of });
  }
});

/** `a` to `f`, in this order. */
function sixJobs(): Submission[] {
  return ['a', 'b', 'c', 'd', 'e', 'f'].map(id => aSubmission({ id, notBefore: dueSince }));
}
