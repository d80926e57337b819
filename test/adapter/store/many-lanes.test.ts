import { beforeEach, expect, test } from '@jest/globals';
import type { Submission } from '../../../src/core/job/submission.ts';
import { aClaim, anExecutor, aSubmission, useJobs } from '../../support/builders.ts';
import { forEachDriver } from '../../support/orm.ts';
import { dueJobs } from './given.ts';
import { StatementLog } from './statement-log.ts';

forEachDriver(driver => {
  const log = new StatementLog();
  const on = useJobs(driver, log.options);
  let executorId: string;
  beforeEach(async () => {
    const executor = anExecutor();
    executorId = executor.id;
    await on.store.register(executor);
  });

  test('a claim reads as many queues as it may need, not all that have due jobs', async () => {
    await dueJobs(on, oneJobEachOf(300));

    const first = await log.of(() => claim4());
    const next = await log.of(() => claim4());

    expect(first[0]).toMatch(/^with recursive/);
    expect(queuesIn(first)).toBe(4);
    expect(next[0]).not.toMatch(/^with recursive/);
    expect(queuesIn(next)).toBe(8);
  });

  test('exhausted priorities are not read again', async () => {
    await dueJobs(
      on,
      oneJobEachOf(30).map((job, index) => ({ ...job, priority: -index })),
    );

    await claim4();
    const statements = await log.of(() => claim4());

    // The last one claimed may have more of its priority.
    expect(statements.join()).toContain('tenant-003');
    expect(statements.join()).not.toContain('tenant-002');
  });

  test('however many queues a drain goes through, each of its jobs is started once and in order', async () => {
    const jobs = [...oneJobEachOf(250), ...oneJobEachOf(250)];
    await dueJobs(on, jobs);

    const ids: string[] = [];
    for (let claimed = await claim4(); claimed.length > 0; claimed = await claim4()) {
      ids.push(...claimed);
    }

    expect(ids).toEqual(jobs.map(({ id }) => id));
  });

  test('an executor notified of more queues than one claim reads starts the most urgent job first', async () => {
    const jobs = [...oneJobEachOf(250), aSubmission({ queue: 'vip', priority: 1 })];
    await dueJobs(on, jobs);
    const lanes = jobs.map(({ queue, name, version, priority }) => ({ queue, name, version, priority, count: 1 }));

    const { attempts } = await on.store.claim(aClaim({ executorId, lanes, limit: 1 }));

    expect(attempts.map(({ queue }) => queue)).toEqual(['vip']);
  });

  if (driver === 'postgresql') {
    test('when the first jobs are locked, a claim continues with the following queues', async () => {
      const jobs = oneJobEachOf(40);
      await dueJobs(on, jobs);
      const em = on.orm.em.fork();
      await em.begin();
      await em.execute(`select 1 from durable_job where queue < 'tenant-030' for update`);

      const ids = await claim4();
      await em.rollback();

      expect(ids).toEqual(jobs.slice(30, 34).map(({ id }) => id));
    });
  }

  async function claim4(): Promise<string[]> {
    return (await on.store.claim(aClaim({ executorId, limit: 4 }))).attempts.map(({ id }) => id);
  }
});

function oneJobEachOf(queues: number): Submission[] {
  return Array.from({ length: queues }, (_, index) =>
    aSubmission({ queue: `tenant-${String(index).padStart(3, '0')}` }),
  );
}

function queuesIn(statements: readonly string[]): number {
  return new Set(statements.join().match(/tenant-\d+/g)).size;
}
