import { expect, test } from '@jest/globals';
import { IsolationLevel } from '@mikro-orm/core';
import { isLockTimeout, isTransient } from '../../../src/adapter/sql/database-errors.ts';
import { PermanentError, SnoozeError } from '../../../src/core/basics/handler-errors.ts';
import { defineJob } from '../../../src/core/job/define-job.ts';
import { sweepMerges } from '../../../src/executor/maintenance/sweeps.ts';
import { turns } from '../../executor/support/latch.ts';
import { World } from '../../executor/support/world.ts';
import { forEachConcurrentDriver } from '../../support/concurrent-drivers.ts';
import type { Driver } from '../../support/orm.ts';
import { randomNumbers } from '../../support/random.ts';
import { until } from '../../support/until.ts';

const reindex = defineJob<{ key: string }>()({ name: 'page.reindex', maxAttempts: 100, retry: { base: 1, cap: 1 } });
const keys = Array.from({ length: 25 }, (_, index) => `page-${index}`);
const rollback = new Error('roll back');

forEachConcurrentDriver(driver => {
  test.each([
    [IsolationLevel.READ_COMMITTED, 1],
    [IsolationLevel.REPEATABLE_READ, 2],
    [IsolationLevel.SERIALIZABLE, 3],
  ])('at %s, no committed change is missed and runs of a key never overlap (seed %i)', (isolationLevel, seed) =>
    changeAtRandom(driver, isolationLevel, seed),
  );
});

async function changeAtRandom(driver: Driver, isolationLevel: IsolationLevel, seed: number): Promise<void> {
  const first = await World.open(driver);
  const worlds = [first, await first.another()];
  const random = randomNumbers(seed);
  const execute = (statement: string, values: unknown[] = []) => first.orm.em.fork().execute(statement, values);
  const changesOf = async (key: string) => (await execute('select 1 from edit where page = ?', [key])).length;
  await execute('create table edit (page text not null)');

  const running = new Set<string>();
  const overlaps: string[] = [];
  const seen = new Map<string, number>();
  const executors = worlds.map(({ jobs }) => {
    const handler = jobs.handler(reindex, async job => {
      const { key } = job.payload;
      const fate = random();
      if (running.has(key)) overlaps.push(key);
      running.add(key);
      const changes = await changesOf(key);
      await turns(Math.floor(random() * 20));
      running.delete(key);

      if (fate < 0.15) throw new Error('try again');
      if (fate < 0.25) throw new SnoozeError(1);
      seen.set(key, changes);
      if (fate < 0.35) throw new PermanentError('give up');
      if (fate < 0.6) await job.transactional(async () => {});
    });
    return jobs.executor({ handlers: [handler], concurrency: 4, lease: '1h', maintenanceInterval: '1h' });
  });

  const change = async (key: string) => {
    const { orm, jobs } = worlds[Math.floor(random() * 2)]!;
    const dedupe = { key, while: 'waiting', replace: random() < 0.5 } as const;
    const [keep, isRolledBack] = [random() < 0.5 ? 'nothing' : 'everything', random() < 0.2] as const;
    await turns(Math.floor(random() * 100));

    const committed = orm.em.fork().transactional(
      async em => {
        await em.execute('insert into edit (page) values (?)', [key]);
        await jobs.stage(em, reindex.create({ key }, { dedupe, keep }));
        if (isRolledBack) throw rollback;
      },
      { isolationLevel },
    );
    await committed.catch((error: unknown) => {
      // At this level, any concurrent stage() may fail to serialize, which is one more rollback.
      const mayFail = isolationLevel === IsolationLevel.SERIALIZABLE && isTransient(error);
      if (error !== rollback && !mayFail) throw error;
    });
  };

  try {
    await Promise.all(executors.map(executor => executor.start()));
    for (const key of keys) {
      await Promise.all(Array.from({ length: 3 }, () => change(key).then(() => change(key))));
    }
    // On an overloaded machine, a merge may time out. Any other job that stays awaiting is stranded.
    const hasTimedOut = () => worlds.some(({ log }) => log.of('merge_failed').length > 0);
    await until(async () => {
      if (hasTimedOut()) await sweepMerges(first.jobs.store);
      return (await execute('select 1 from durable_job where finished_at is null limit 1')).length === 0;
    });

    for (const key of keys) {
      expect([key, seen.get(key) ?? 0]).toEqual([key, await changesOf(key)]);
    }
    expect(overlaps).toEqual([]);
    const logged = worlds.flatMap(({ log }) => log.entries);
    expect(logged.filter(({ event }) => event === 'attempt_lost')).toEqual([]);
    expect(logged.filter(({ event, error }) => event === 'merge_failed' && !isLockTimeout(error))).toEqual([]);
  } finally {
    await Promise.all(executors.map(executor => executor.stop()));
    await first.close();
  }
}
