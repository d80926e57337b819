import { beforeEach, expect, test } from '@jest/globals';
import { noCounts } from '../../src/core/monitoring/attempt-counts.ts';
import { aClaim, anExecutor, aSubmission, buildReport, useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';
import { textOf, Visitor } from './support/visitor.ts';

forEachDriver(driver => {
  const on = useJobs(driver);
  const visitor = new Visitor(on);

  beforeEach(() => on.orm.em.fork().execute('delete from durable_job_queue'));

  async function textOfQueues(): Promise<string> {
    return textOf((await visitor.get({ page: 'queues' })).text);
  }

  test('a queue shows its due jobs, their lag, and its running and scheduled jobs', async () => {
    await on.jobs.submit([aSubmission(), aSubmission(), aSubmission()]);
    await on.jobs.submit(aSubmission({ notBefore: new Date('2030-01-02T00:00:00Z') }));
    await on.store.claim(aClaim({ limit: 1 }));
    on.clock.advance(240_000);

    expect(await textOfQueues()).toContain('default 2 4 min 1 1 Pause');
  });

  test('a queue is paused and resumed, and shows the actor', async () => {
    const { headers } = await visitor.post({ page: 'queues' }, { action: 'pause-queue', queue: 'mail' });
    expect(await visitor.resultOf({ headers })).toEqual({
      to: '?page=queues',
      notice: expect.stringContaining('Queue mail: The queue is paused'),
    });
    expect(await textOfQueues()).toMatch(/mail paused Changed by ann , now Resume/);

    await visitor.post({ page: 'queues' }, { action: 'resume-queue', queue: 'mail' });
    expect(await on.jobs.queues.list()).toMatchObject([{ name: 'mail', isPaused: false, changedBy: 'ann' }]);
  });

  test('an empty queue can be paused too', async () => {
    const definitions = [{ queue: 'letters', name: 'letter.send', version: '1', ...noCounts(), started: 1 }];
    await on.store.writeStatistics({ since: on.clock.now(), executorId: 'executor-1', definitions });
    on.clock.advance(1000);

    expect(await textOfQueues()).toContain('letters Pause');
    await on.orm.em.fork().execute('delete from durable_job_statistics');
  });

  test('a queue that an executor names can be paused before it has a job', async () => {
    await on.store.register(anExecutor({ metadata: { queues: ['letters'] } }));

    expect(await textOfQueues()).toContain('letters Pause');
  });

  test('a queue that is listed nowhere is paused by its name', async () => {
    expect(await textOfQueues()).toContain('Pause another queue…');
    const pause = (typed: string) => visitor.post({ page: 'queues' }, { action: 'pause-queue', typed });

    const { headers } = await pause(' mail ');
    expect(await visitor.noticeOf({ headers })).toContain('check the spelling of its name');
    expect(await textOfQueues()).toMatch(/mail paused Changed by ann , now Resume/);
    await on.jobs.submit(aSubmission({ queue: 'mail' }));
    expect(await on.store.claim(aClaim())).toMatchObject({ attempts: [] });

    expect(await visitor.noticeOf(await pause('mail'))).toContain('Running jobs continue');
    expect((await pause(' ')).status).toBe(400);
  });

  test('a concurrency limit is set and removed, and is flagged when it holds jobs back', async () => {
    await on.jobs.submit([aSubmission(), aSubmission()]);
    await on.store.claim(aClaim({ limit: 1 }));
    const cap = (to: string) => visitor.post({ page: 'queues' }, { action: 'limit-queue', queue: 'default', cap: to });

    await cap('1');
    expect(await textOfQueues()).toContain('1 of 1 at concurrency limit');

    expect((await cap('0')).status).toBe(400);
    expect((await cap('many')).status).toBe(400);
    await cap('');
    expect(await on.jobs.queues.list()).toMatchObject([{ maxRunning: null }]);
  });

  test('of hundreds of queues, the overview shows the fullest and the queues page shows all', async () => {
    const queues = [...Array.from({ length: 201 }, (_, n) => `q${n + 100}`), 'q300'];
    await on.jobs.submit(queues.map(queue => aSubmission({ queue })));

    expect(textOf((await visitor.get()).text)).toMatch(/State q300 2 .* All 201 queues/);
    expect((await visitor.get({ page: 'queues' })).text).toContain('from=q300');
    expect(textOf((await visitor.get({ page: 'queues', from: 'q300' })).text).match(/q\d+/g)).toEqual(['q300']);
  });

  test('open pages share their queries, and a newly opened page reads fresh data', async () => {
    const open = () => visitor.get({ page: 'queues', opened: 'then' });
    await textOfQueues();
    await on.jobs.submit(aSubmission({ definition: buildReport }));

    expect(textOf((await open()).text)).toContain('No queued or running jobs');
    expect(await textOfQueues()).toContain('default 1');
    on.clock.advance(3000);
    expect(textOf((await open()).text)).toContain('default 1');
  });
});
