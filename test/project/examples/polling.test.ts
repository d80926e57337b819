import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { defineJob, jobEntities, Jobs, type RegisteredHandler, type Submission } from '../../../src/index.ts';
import { testJobs } from '../../../src/testing/index.ts';
import { runSample, sampleWith } from '../docs/support/run-sample.ts';
import { Log } from '../../executor/support/log.ts';
import { createOrm, dropOrm, forEachDriver, type TestOrm } from '../../support/orm.ts';

type Em = TestOrm['em'];

forEachDriver(driver => {
  let orm: TestOrm;
  let jobs: Jobs<Em>;
  let kit: ReturnType<typeof testJobs<Em>>;
  let sample: { pollHandler: RegisteredHandler<Em>; nextPoll(exportId: string, scope?: string): Submission };
  let answer: (exportId: string) => Promise<boolean>;
  let polled: string[];
  let log: Log;

  /** @returns how many polls ran in each period of 15 s */
  async function pollsIn(periods: number): Promise<number[]> {
    const counts = [];
    while (counts.length < periods) {
      const before = polled.length;
      kit.clock.advance('15s');
      await kit.drain({ handlers: [sample.pollHandler] });
      counts.push(polled.length - before);
    }

    return counts;
  }

  beforeEach(async () => {
    orm = await createOrm(driver, jobEntities);
    log = new Log();
    jobs = new Jobs({ orm, logger: log });
    kit = testJobs(jobs);
    kit.clock.advance('1s');
    polled = [];
    answer = async () => polled.length >= 3;
    const fetch = async (url: string) => {
      polled.push(url.split('/').at(-1)!);
      return new Response((await answer(polled.at(-1)!)) ? 'done' : 'running');
    };
    const code = sampleWith('docs/cron-jobs.md', 'const nextPoll');
    sample = await runSample(code, { defineJob, jobs, fetch }, '{ pollHandler, nextPoll }');
  });
  afterEach(() => dropOrm(orm));

  test('the polling ends when the export is done, and leaves no rows', async () => {
    expect(await pollsIn(5)).toEqual([1, 1, 1, 0, 0]);
    expect((await jobs.admin.list({})).jobs).toEqual([]);
    expect(await orm.em.fork().execute('select 1 from durable_job_attempt')).toEqual([]);
    expect(log.of('keep_overridden')).toEqual([]);
  });

  test('starting it again, before or during a poll, keeps one chain', async () => {
    await jobs.submit(sample.nextPoll('export-1'));
    answer = async exportId => (await jobs.submit(sample.nextPoll(exportId)), false);

    expect(await pollsIn(3)).toEqual([1, 1, 1]);
  });

  test("a tenant's polls stay in its scope", async () => {
    answer = async () => false;
    await jobs.submit(sample.nextPoll('export-1', 'acme'));

    expect(await pollsIn(3)).toEqual([2, 2, 2]);
  });

  test('the polling continues after a failed poll', async () => {
    answer = async () => (polled.length === 1 ? Promise.reject(new Error('unavailable')) : polled.length >= 3);

    await pollsIn(10);

    expect(polled).toHaveLength(3);
  });
});
