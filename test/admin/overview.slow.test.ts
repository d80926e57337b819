import { beforeEach, expect, test } from '@jest/globals';
import { Jobs, PermanentError, type Health, type Problem } from '../../src/index.ts';
import { messagingProblemsOf } from '../../src/core/events/problems.ts';
import { MemoryJobs } from '../../src/memory/memory-jobs.ts';
import { JobsHealth } from '../../src/nestjs/jobs-health.ts';
import { Operator } from '../cli/support/operator.ts';
import { failJob } from '../dashboard/support/failed-job.ts';
import { textOf, Visitor } from '../dashboard/support/visitor.ts';
import { Log } from '../executor/support/log.ts';
import { anExecutor, aSubmission, buildReport, sendMail, useJobs } from '../support/builders.ts';
import { forEachDriver, isMysql } from '../support/orm.ts';
import { until } from '../support/until.ts';
import { executeStandardSql } from '../support/standard-sql.ts';

const [minute, hour] = [60_000, 3_600_000];
const hung = { code: 'handlers_hung', message: 'Two handlers ignore their <timeout>.' };
const disconnected = { code: 'consumer_disconnected', message: 'The consumer of <billing> is disconnected.' };

interface Situation {
  readonly name: string;
  readonly arrange: () => Promise<unknown>;
  /** How much time passes afterwards, in ms. */
  readonly after?: number;
}

interface Trouble extends Situation {
  readonly code: Problem['code'];
  /** The check that `health()` reports as degraded; null if its status stays `ok`. */
  readonly check: keyof Health['checks'] | null;
  /** What both the CLI and the dashboard say. */
  readonly shown: RegExp;
}

forEachDriver(driver => {
  const on = useJobs(driver);
  const execute = (sql: string) => on.orm.em.fork().execute(sql);
  const submit = (given: Parameters<typeof aSubmission>[0] = {}) => on.jobs.submit(aSubmission(given));
  const unserved = async (given: Parameters<typeof aSubmission>[0] = {}) => {
    await execute('delete from durable_executor');
    await on.store.register(anExecutor({ metadata: { definitions: [{ name: sendMail.name, version: '1' }] } }));
    await submit({ definition: buildReport, ...given });
  };
  const running = async () => on.store.tryStart((await submit()).job, 'executor-1');
  const recurring = () => on.jobs.recurring.upsert('hourly', { cron: '0 * * * *', job: sendMail.create({}) });
  const message = async (set?: string) => {
    await on.jobs.unitOfWork.execute(async ({ outbox }) => {
      outbox.add({ id: 'm-1', name: 'paid', version: '1', content: '{}' });
    });
    if (set !== undefined) await execute(`update durable_outbox_message set ${set}`);
  };
  const stoppedMessage = () => message(`state = 'review', stop_code = 'refused'`);
  const deadLetteredMessage = () => {
    return on.jobs.unitOfWork.consume({ id: 'm-2', name: 'paid', version: '1', content: '{}' }, 'billing', () => {
      throw new PermanentError('no such order');
    });
  };
  const failingMessage = async (set: string, id = 'm-3') => {
    const jobs = new Jobs({ orm: on.orm, clock: on.clock, logger: new Log() });
    await jobs.unitOfWork.consume({ id, name: 'paid', version: '1', content: '{}' }, 'billing', () => {
      throw new Error('no such order yet');
    });
    await execute(`update durable_inbox_message set ${set} where message_id = '${id}'`);
  };
  const requestedReplay = async () => {
    await deadLetteredMessage();
    // Too old to be a problem by itself.
    await execute('update durable_inbox_message set finished_at = 1');
    await execute(`
      insert into durable_inbox_content (message_id, consumer, source, ordered, ordinal, state, document)
      values ('m-2', 'billing', 'retired', true, 1, 'stored', '{}')`);
    await on.jobs.inbox.replay('m-2', 'billing');
  };
  const processingMessage = () => {
    return failingMessage(`state = 'processing', token = 't', next_attempt_at = null, lease_until = ${on.clock.now()}`);
  };

  beforeEach(async () => {
    for (const table of ['outbox_message', 'inbox_content', 'inbox_message', 'recurring_job', 'job_queue']) {
      await execute(`delete from durable_${table}`);
    }
  });

  async function verdictsIn({ arrange, after = 0 }: Omit<Situation, 'name'>) {
    await arrange();
    on.clock.advance(after);
    const operator = new Operator(on);

    return {
      health: await on.jobs.health({ timeout: '1m' }),
      cli: await operator.types('status'),
      json: JSON.parse((await operator.types('status', '--json')).out),
      page: textOf((await new Visitor(on).get()).text),
    };
  }

  test.each<Situation>([
    { name: 'nothing to do', arrange: async () => {} },
    { name: 'no executor and no job', arrange: () => execute('delete from durable_executor') },
    { name: 'a job that has been due for five minutes', arrange: submit, after: 5 * minute },
    { name: 'a backlog behind a busy executor', arrange: () => running().then(() => submit()), after: hour },
    { name: 'a job that is scheduled for later', arrange: () => submit({ notBefore: new Date('2031-01-01') }), after: hour },
    { name: 'a paused queue', arrange: () => submit().then(() => on.jobs.queues.pause('default')), after: hour },
    { name: 'a recurring job that is a minute overdue', arrange: recurring, after: hour + minute },
    { name: 'a paused recurring job', arrange: () => recurring().then(() => on.jobs.recurring.pause('hourly')), after: 2 * hour },
    { name: 'a message that has been unsent for five minutes', arrange: message, after: 5 * minute },
    { name: 'a discarded message', arrange: () => stoppedMessage().then(() => on.jobs.outbox.discard({}, { limit: 1 })), after: hour },
    { name: 'a received message that has failed twice', arrange: () => failingMessage('failure_count = 2'), after: 5 * minute },
    { name: 'a replay that was requested five minutes ago', arrange: requestedReplay, after: 5 * minute },
    { name: 'a snoozed received message', arrange: () => failingMessage(`next_attempt_at = ${on.clock.now() + 2 * hour * 1000}`), after: hour },
    { name: 'a receipt whose lease expired five minutes ago', arrange: processingMessage, after: 5 * minute },
    { name: 'a receipt that was abandoned more than a day ago', arrange: processingMessage, after: 24 * hour + 1 },
    { name: 'failures of more than a day ago', arrange: () => failJob(on, aSubmission()).then(deadLetteredMessage), after: 24 * hour + 1 },
    {
      name: 'the last problem of a stopped executor',
      arrange: () => on.store.register(anExecutor({ id: 'gone', metadata: { problems: [hung] } })).then(() => on.store.retire('gone')),
    },
  ])('health(), status and the dashboard all report that all is well with $name', async situation => {
    const { health, cli, json, page } = await verdictsIn(situation);

    expect([health.status, health.problems]).toEqual(['ok', undefined]);
    expect([cli.code, json.status]).toEqual([0, 'ok']);
    expect(page).toContain('No problems found');
  }); // prettier-ignore

  test.each<Trouble>([
    {
      name: 'an expired lease',
      arrange: () => on.store.register(anExecutor({ leaseUntil: on.clock.now() })), after: 3 * minute,
      code: 'lease_expired', check: 'executors', shown: /lease expired 3 min ago/,
    },
    {
      name: 'a problem that an executor reports',
      arrange: () => on.store.register(anExecutor({ metadata: { problems: [hung] } })),
      code: 'executor_unhealthy', check: 'executors', shown: /reports handlers_hung.* Two handlers ignore their <timeout>/,
    },
    {
      name: 'a running job whose executor has stopped',
      arrange: () => running().then(() => on.store.retire('executor-1')),
      code: 'jobs_orphaned', check: 'executors', shown: /1 .*without an active executor/,
    },
    {
      name: 'a running job whose executor was deleted',
      arrange: () => running().then(() => execute('delete from durable_executor')),
      code: 'jobs_orphaned', check: 'executors', shown: /1 .*without an active executor/,
    },
    {
      name: 'an overdue recurring job',
      arrange: recurring, after: hour + 2 * minute,
      code: 'recurring_overdue', check: 'executors', shown: /is 2 min overdue/,
    },
    {
      name: 'a due job and no executor',
      arrange: () => submit().then(() => execute('delete from durable_executor')),
      code: 'jobs_unserved', check: 'queues', shown: /1 job (is )?waiting/,
    },
    {
      name: 'a due job without a handler',
      arrange: unserved,
      code: 'jobs_unserved', check: 'queues', shown: /No executor handles report\.build@2/,
    },
    {
      name: 'a scheduled job without a handler',
      arrange: () => unserved({ notBefore: new Date('2031-01-01') }),
      code: 'jobs_unserved', check: null, shown: /No executor handles report\.build@2/,
    },
    {
      name: 'a due job that idle executors leave',
      arrange: submit, after: 6 * minute,
      code: 'queue_stalled', check: 'queues', shown: /is 6 min behind.* its executors are idle/,
    },
    {
      name: 'a failed job',
      arrange: () => failJob(on, aSubmission()),
      code: 'jobs_failed', check: null, shown: /1 (mail\.send )?job failed/,
    },
    {
      name: 'an interrupted job',
      arrange: () => failJob(on, aSubmission(), { outcome: 'interrupted', reason: 'lease_lapsed' }),
      code: 'jobs_failed', check: null, shown: /1 (mail\.send )?job (was )?interrupted/,
    },
    {
      name: 'a message and no relay',
      arrange: message, after: 2 * hour + minute,
      code: 'messages_late', check: 'messages', shown: /unsent for 2 h/,
    },
    {
      name: 'a message that keeps being retried',
      arrange: () => message(`failure_count = 9, next_send_at = ${on.clock.now() + 3 * hour * 1000}`), after: 2 * hour + minute,
      code: 'messages_late', check: 'messages', shown: /unsent for 2 h/,
    },
    {
      name: 'a message whose relay died while sending it',
      arrange: () => message(`state = 'sending', lock_token = '3f0c7c0e-5a53-4a1c-8f0e-0a4d3f6f2f11', lease_until = 1`), after: 2 * hour + minute,
      code: 'messages_late', check: 'messages', shown: /unsent for 2 h/,
    },
    {
      name: 'a message in review',
      arrange: stoppedMessage,
      code: 'messages_stopped', check: 'messages', shown: /1 message couldn't be sent|1 outgoing message needs review/,
    },
    {
      name: 'a disconnected consumer in other processes',
      arrange: () => Promise.all(['a', 'b'].map(id => on.store.register(anExecutor({ id, metadata: { problems: [disconnected] } })))),
      code: 'messaging_unhealthy', check: 'messages', shown: /reports consumer_disconnected.* The consumer of <billing> is/,
    },
    {
      name: 'a received message that keeps failing',
      arrange: () => failingMessage('failure_count = 3'),
      code: 'messages_stuck', check: 'messages', shown: /1 received message is stuck.*billing/,
    },
    {
      name: 'a failed message that is not redelivered',
      arrange: () => failingMessage('failure_count = 1'), after: 6 * minute,
      code: 'messages_stuck', check: 'messages', shown: /1 received message is stuck.*billing/,
    },
    {
      name: 'a replay that no consumer runs',
      arrange: requestedReplay, after: 48 * hour,
      code: 'messages_stuck', check: 'messages', shown: /1 received message is stuck.*consumer of its source/,
    },
    {
      name: 'a stale processing receipt',
      arrange: processingMessage, after: 6 * minute,
      code: 'messages_stuck', check: 'messages', shown: /1 received message is stuck.*billing/,
    },
    {
      name: "a message at its broker's delivery limit",
      arrange: () => failingMessage(`failure_count = 3, finished_at = ${on.clock.now()}`),
      code: 'messages_dead_lettered', check: 'messages', shown: /1 received message failed permanently/,
    },
    {
      name: 'a dead-lettered received message',
      arrange: deadLetteredMessage,
      code: 'messages_dead_lettered', check: 'messages', shown: /1 received message failed permanently/,
    },
  ])('health(), status and the dashboard all report $name', async ({ code, check, shown, ...situation }) => {
    const { health, cli, json, page } = await verdictsIn(situation);
    const notOk = Object.entries(health.checks).flatMap(([name, { status }]) => (status === 'ok' ? [] : [name]));

    expect([health.problems, health.status, notOk]).toEqual([[code], ...(check ? ['degraded', [check]] : ['ok', []])]);
    expect([cli.code, json.status, cli.out]).toEqual([1, 'needs_you', expect.stringMatching(shown)]);
    expect(page).toContain('1 problem needs attention');
    expect(page).toMatch(shown);
  }); // prettier-ignore

  test('health(), status and the dashboard all report a missing migration', async () => {
    const arrange = () => execute('alter table durable_job_audit rename to hidden');
    const { health, cli, page } = await verdictsIn({ arrange }).finally(() => {
      return execute('alter table hidden rename to durable_job_audit');
    });

    expect([health.status, health.problems]).toEqual(['down', ['schema_missing']]);
    expect([cli.code, cli.out]).toEqual([1, expect.stringContaining('not found: durable_job_audit')]);
    expect(page).toMatch(/1 problem needs attention.*not found: durable_job_audit/);
  });

  test('the problems of an executor are in health() and on its page, but not in the public NestJS indicator', async () => {
    await on.store.register(anExecutor({ metadata: { problems: [hung] } }));

    expect((await on.jobs.health()).checks.executors.active.flatMap(({ problems }) => problems ?? [])).toEqual([hung]);
    const page = textOf((await new Visitor(on).get({ page: 'executors' })).text);
    expect(page).toMatch(/handlers_hung ?: Two handlers ignore their <timeout>\. degraded/);
    expect(await new JobsHealth(on.jobs).check('jobs')).toEqual({
      jobs: { status: 'up', problem: 'executors that report problems: 1' },
    });
  });

  test('a process without an executor is degraded until each of its consumers has recovered or stopped', async () => {
    const [first, second] = [messagingProblemsOf(on.jobs).reporter(), messagingProblemsOf(on.jobs).reporter()];
    const indicator = async () => (await new JobsHealth(on.jobs).check('jobs', { timeout: '1m' })).jobs;
    [first, second].forEach(reporter => reporter.report(disconnected.code, disconnected.message));

    first.clear(disconnected.code);
    const during = await indicator();
    second.close();
    second.report(disconnected.code, 'after its stop');

    expect(during).toEqual({ status: 'up', problem: 'problems that consumers or relays report: 1' });
    expect(await indicator()).toEqual({ status: 'up' });
  });

  test("an executor publishes and clears the problems of its process's consumers", async () => {
    const reporter = messagingProblemsOf(on.jobs).reporter();
    const published = async () => (await on.jobs.admin.executors()).flatMap(({ problems }) => problems ?? []);
    const executor = on.jobs.executor({ handlers: [on.jobs.handler(sendMail, () => {})], lease: false });
    reporter.report(disconnected.code, disconnected.message);

    await executor.start();
    try {
      await until(async () => (await published()).some(({ code }) => code === disconnected.code));
      const { problems } = await on.jobs.admin.overview();
      expect(problems.filter(({ code }) => code === 'messaging_unhealthy')).toMatchObject([
        { problem: disconnected, executors: [{ problems: [disconnected] }] },
      ]);
      reporter.close();
      await until(async () => !(await published()).some(({ code }) => code === disconnected.code));
    } finally {
      reporter.close();
      await executor.stop();
    }
  });

  test('health() scans only the recent receipts of a large inbox, and doctor scans all', async () => {
    await processingMessage();
    await executeStandardSql(
      on.orm,
      `
      insert into durable_inbox_message (message_id, consumer, name, version, content_hash, state, failure_count, received_at, finished_at)
      with recursive n(i) as (select 1 union all select i + 1 from n where i < 40000)
      select 'old-' || i, 'billing', 'paid', '1', '${'0'.repeat(64)}', 'processed', 0, i, i from n`,
    );
    await failingMessage('failure_count = 3', 'recent');
    on.clock.advance(6 * minute);

    // MySQL's index has the unfinished receipts, so it finds the old one without a scan.
    const count = isMysql(driver) ? 2 : 1;
    expect((await on.jobs.admin.overview()).problems).toEqual([
      { code: 'messages_stuck', consumers: ['billing'], count, isMore: false, affectsHealth: true },
    ]);
    expect((await new Operator(on).types('doctor')).out).toContain(
      'Consumer billing has 1 stale `processing` receipt. The lease of message m-3 expired 6 min ago.',
    );
  });

  test('an executor between two jobs of an old backlog is idle only after a minute', async () => {
    const stalled = async () => (await on.jobs.admin.overview()).problems.some(({ code }) => code === 'queue_stalled');
    await submit();
    on.clock.advance(hour);
    await failJob(on, aSubmission({ queue: 'urgent' }));

    on.clock.advance(minute - 1000);
    expect(await stalled()).toBe(false);
    on.clock.advance(2000);
    expect(await stalled()).toBe(true);
  });

  test('a queue at its concurrency limit is not stalled', async () => {
    await running();
    await execute(`update durable_executor set metadata = '{"definitions":[]}' where id = 'executor-1'`);
    await on.jobs.queues.limit('default', 1);
    await submit();
    on.clock.advance(hour);

    expect((await on.jobs.admin.overview()).problems).toEqual([]);
  });

  test('counts stop at a hundred', async () => {
    await on.jobs.unitOfWork.execute(async ({ outbox }) => {
      for (let n = 0; n < 150; n++) outbox.add({ id: `m-${n}`, name: 'paid', version: '1', content: '{}' });
    });
    await execute(`update durable_outbox_message set state = 'review', stop_code = 'refused'`);

    expect((await on.jobs.admin.overview()).problems).toEqual([
      { code: 'messages_stopped', count: 100, isMore: true, affectsHealth: true },
    ]);
  });
});

test('the in-memory overview finds unserved and orphaned jobs, and rejects invalid options', async () => {
  const jobs = new MemoryJobs();
  await jobs.store.register(anExecutor({ id: 'gone' }));
  await jobs.submit([aSubmission({ id: 'running' }), aSubmission()]);
  await jobs.store.tryStart({ scope: '', id: 'running' }, 'gone');
  expect((await jobs.admin.overview()).problems).toEqual([]);

  await jobs.store.retire('gone');

  expect(await jobs.health()).toMatchObject({ status: 'degraded', problems: ['jobs_orphaned', 'jobs_unserved'] });
  await expect(jobs.admin.overview({ failedSince: '1d' as never })).rejects.toMatchObject({ option: 'failedSince' });
  await expect(jobs.admin.overview({ timeout: '1s' } as never)).rejects.toMatchObject({ option: 'timeout' });
});
