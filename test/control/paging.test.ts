import { expect, test } from '@jest/globals';
import type { JobFilter, JobOrder, JobPage, PageOptions } from '../../src/index.ts';
import { aSubmission, useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';
import { randomNumbers } from '../support/random.ts';

forEachDriver(driver => {
  const on = useJobs(driver);

  async function idsOf(filter: JobFilter, options: PageOptions): Promise<string[]> {
    const ids: string[] = [];
    let cursor: string | undefined;
    do {
      const page: JobPage = await on.jobs.admin.list(filter, { ...options, cursor });
      ids.push(...page.jobs.map(({ id }) => id));
      cursor = page.next ?? undefined;
    } while (cursor !== undefined);

    return ids;
  }

  const seeds = Array.from({ length: 12 }, (_, seed) => seed);

  test.each(seeds)('pages list each job once and in order, across lanes and ties: seed %i', async seed => {
    const random = randomNumbers(seed);
    const below = (end: number) => Math.floor(random() * end);
    const [queues, instants] = [[1, 2, 15][seed % 3]!, [1, 3, 10, 1000][seed % 4]!];
    const jobs = Array.from({ length: 40 }, (_, n) => {
      return { id: `job${n + 10}`, queue: `q${below(queues)}`, created: below(instants) + 1, at: below(instants) + 1 };
    });
    const em = on.orm.em.fork();
    await on.jobs.submit(jobs.map(({ id, queue }) => aSubmission({ id, queue })));
    for (const { id, created, at } of jobs) {
      await em.execute('update durable_job set created_at = ?, next_run_at = ? where id = ?', [created, at, id]);
    }

    async function expectPages(order: JobOrder, sorted: typeof jobs): Promise<void> {
      const options = { order, limit: 1 + below(7), examine: 1 + below(12) };
      const ids = (isListed: (job: (typeof jobs)[number]) => boolean) => sorted.filter(isListed).map(({ id }) => id);

      expect(await idsOf({}, options)).toEqual(ids(() => true));
      expect(await idsOf({ queues: ['q0'] }, options)).toEqual(ids(({ queue }) => queue === 'q0'));
      expect(await idsOf({ text: 'job2' }, options)).toEqual(ids(({ id }) => id.startsWith('job2')));
    }

    await expectPages(
      'due',
      [...jobs].sort((a, b) => a.at - b.at || a.created - b.created),
    );
    await expectPages('created', [...jobs].sort((a, b) => a.created - b.created).reverse());
    await on.jobs.admin.cancelAll({}, { limit: 'all' });
    await em.execute('update durable_job set finished_at = next_run_at');
    await expectPages('ended', [...jobs].sort((a, b) => a.at - b.at).reverse());
  });
});
