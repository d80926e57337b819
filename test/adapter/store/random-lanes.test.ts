import { beforeAll, expect, test } from '@jest/globals';
import type { ClaimRequest } from '../../../src/core/contracts/job-store.ts';
import { aClaim, anExecutor, useJobs } from '../../support/builders.ts';
import { forEachDriver } from '../../support/orm.ts';
import { randomNumbers } from '../../support/random.ts';
import { insertMany } from './many-jobs.ts';

/** Bytes, JavaScript and ICU each sort these differently. */
const words = ['a', 'A', 'a.b', 'a-b', 'ab', 'B', 'é', 'e\u0301', 'Z', '10', '9', '09', '😀', '～', `it's "?"`];
const later = 9_000_000_000_000_000;

interface Job {
  readonly id: string;
  readonly queue: string;
  readonly name: string;
  readonly version: string;
  readonly priority: number;
  readonly dueAt: number;
}

forEachDriver(driver => {
  const on = useJobs(driver);
  const execute = (query: string, params: unknown[] = []) => on.orm.em.fork().execute(query, params, 'all');

  beforeAll(async () => {
    if (
      driver === 'postgresql' &&
      (await execute(`select 1 from pg_collation where collname = 'en-x-icu'`)).length > 0
    ) {
      const columns = ['queue', 'name', 'version'].map(name => `alter ${name} type varchar(200) collate "en-x-icu"`);
      await execute(`alter table durable_job ${columns.join(', ')}`);
    }
  });

  test.each(Array.from({ length: 20 }, (_, seed) => seed))(
    'claims start the requested due jobs of random lanes in order (seed %i)',
    async seed => {
      const random = randomNumbers(seed);
      const below = (bound: number) => Math.floor(random() * bound);
      const pick = <Item>(items: readonly Item[]) => items[below(items.length)]!;
      const some = () => [...new Set(Array.from({ length: pick([1, 2, 6]) }, () => pick(words)))];
      const [queues, names, versions, priorities] = [some(), some(), some(), pick([1, 3, 1000])];
      const jobs = Array.from({ length: 300 }, (_, index) => ({
        id: `job-${index + 1}`,
        queue: pick(queues),
        name: pick(names),
        version: pick(versions),
        priority: below(priorities) - 1,
        dueAt: below(100) + (below(5) === 0 ? later : 0),
      }));
      const paused = below(3) === 0 ? pick(queues) : null;
      const definitions = [...names, ...some()]
        .flatMap(name => [...versions, pick(words)].map(version => ({ name, version })))
        .filter((_, index) => index === 0 || below(3) > 0);
      const served = below(2) === 0 ? null : [...queues, ...some()].filter((_, index) => index === 0 || below(3) > 0);
      await store(jobs, paused);

      const { ids, nextDueAt } = await drain({ definitions, queues: served }, () => pick([1, 3, 10, 40, 250]));

      const requested = jobs
        .filter(job => definitions.some(({ name, version }) => job.name === name && job.version === version))
        .filter(({ queue }) => queue !== paused && (served?.includes(queue) ?? true))
        .sort((a, b) => b.priority - a.priority || a.dueAt - b.dueAt);
      const laterTimes = requested.map(({ dueAt }) => dueAt).filter(dueAt => dueAt >= later);
      expect(ids).toEqual(requested.filter(({ dueAt }) => dueAt < later).map(({ id }) => id));
      expect(nextDueAt).toBe(laterTimes.length === 0 ? null : Math.min(...laterTimes));
    },
  );

  async function store(jobs: readonly Job[], paused: string | null): Promise<void> {
    await insertMany(on.orm, 'job', jobs.length);
    const columns = {
      queue: 'queue',
      name: 'name',
      version: 'version',
      priority: 'priority',
      next_run_at: 'dueAt',
    } as const;
    const byId = `case id ${'when ? then ? '.repeat(jobs.length)} end`;
    for (const [column, field] of Object.entries(columns)) {
      await execute(
        `update durable_job set ${column} = ${byId}`,
        jobs.flatMap(job => [job.id, job[field]]),
      );
    }
    await execute('delete from durable_job_queue');
    if (paused !== null) {
      await on.jobs.queues.pause('paused');
      await execute('update durable_job_queue set name = ?', [paused]);
    }
  }

  async function drain(request: Partial<ClaimRequest>, nextLimit: () => number) {
    const executor = anExecutor();
    await on.store.register(executor);

    for (const ids: string[] = []; ;) {
      const claim = aClaim({ ...request, executorId: executor.id, limit: nextLimit() });
      const { attempts, nextDueAt } = await on.store.claim(claim);
      ids.push(...attempts.map(({ id }) => id));
      if (attempts.length === 0) return { ids, nextDueAt };
    }
  }
});
