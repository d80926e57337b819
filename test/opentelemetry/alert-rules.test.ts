import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { messagingProblemsOf } from '../../src/core/events/problems.ts';
import { declaredSchedule, withSchedule } from '../../src/core/recurring/recurring-options.ts';
import {
  defineJob,
  defineWorkflow,
  jobEntities,
  Jobs,
  PermanentError,
  SnoozeError,
  type OutgoingMessage,
} from '../../src/index.ts';
import { openTelemetry } from '../../src/opentelemetry/index.ts';
import { useDeadLetters } from '../admin/support/dead-letters.ts';
import { EventRecorder } from '../executor/support/event-recorder.ts';
import { aborted } from '../executor/support/latch.ts';
import { Log } from '../executor/support/log.ts';
import { samplesOf } from '../project/docs/support/pages.ts';
import { aClaim, anExecutor, ManualClock, whenMade, type TestJobs } from '../support/builders.ts';
import { describeWith } from '../support/describe-with.ts';
import { createOrm, dropOrm, forEachDriver } from '../support/orm.ts';
import { hasPromtool, Scrapes } from './support/scrapes.ts';

type Handler = Parameters<Jobs['executor']>[0]['handlers'][number];

const mail = defineJob<null>()({ name: 'mail', queue: 'billing' });
const once = defineJob<null>()({ name: 'once', maxAttempts: 1 });
const other = defineJob<null>()({ name: 'other' });
const paid = { name: 'order.paid', version: '1', content: '{}' };
const fail = () => Promise.reject(new Error('The server is down.'));

describeWith('prometheus', hasPromtool)('the alert rules', () => {
  forEachDriver(driver => {
    let database: TestJobs;
    const on = whenMade(driver, () => database);
    let scrapes: Scrapes;
    let jobs: Jobs;
    let started: Array<{ stop(): Promise<unknown> }>;
    let passedMs: number;
    let deployments: number;

    beforeEach(async () => {
      [scrapes, started, passedMs, deployments] = [new Scrapes(), [], 0, 0];
      // The gauges cache their queries by this clock.
      const now = performance.now.bind(performance);
      jest.spyOn(performance, 'now').mockImplementation(() => now() + passedMs);
      database = { orm: await createOrm(driver, jobEntities), clock: new ManualClock() } as TestJobs;
      await deploy();
    });
    const letters = useDeadLetters(on);
    afterEach(async () => {
      await stopProcess();
      jest.restoreAllMocks();
      await dropOrm(on.orm);
    });

    async function stopProcess(): Promise<void> {
      for (const each of started.splice(0)) await each.stop();
      await scrapes.removeTarget();
    }

    /** Its executor has no jobs, so that each test decides when its own run. */
    async function deploy(instance = `pod-${++deployments}`): Promise<void> {
      await stopProcess();
      scrapes.addTarget(instance);
      const { orm, clock } = on;
      jobs = new Jobs({ orm, clock, logger: new Log(), notifications: false, telemetry: openTelemetry() });
      await start(jobs.handler(other, () => {}));
    }

    async function start(handler: Handler, concurrency = 1): Promise<void> {
      const executor = jobs.executor({ handlers: [handler], concurrency, lease: false, drainTimeout: 0 });
      started.push(executor);
      await executor.start();
    }

    async function minutes(count: number, each?: (minute: number) => unknown): Promise<void> {
      for (let minute = 0; minute < count; minute++) {
        await each?.(minute);
        await scrapes.scrape();
        on.clock.advance(60_000);
        passedMs += 60_000;
      }
    }

    const submit = (job: Pick<typeof mail | typeof once, 'create'>, length: number) => {
      return jobs.submit(Array.from({ length }, () => job.create(null)));
    };
    const run = (handler: Handler) => jobs.executor({ handlers: [handler], lease: false }).runUntilIdle();
    const sendMails = async (length: number, work: () => Promise<void> | void = () => {}) => {
      await submit(mail, length);
      await run(jobs.handler(mail, work));
    };

    describe('fire for', () => {
      test('an outage whose attempts are all retried, until it is over', async () => {
        await minutes(11, () => sendMails(1));
        await minutes(9, () => sendMails(1, fail));
        expect(scrapes.fired()).toEqual(['JobAttemptsFailing mail']);

        await minutes(8, () => sendMails(1));
        expect(scrapes.fired('1m')).toEqual([]);
      });

      test.each([
        { process: 'a new pod', instance: 'pod-2' },
        { process: 'a restarted process', instance: 'pod-1' },
      ])('jobs that all fail before the first scrape of $process', async ({ instance }) => {
        await minutes(4, () => submit(once, 1).then(() => run(jobs.handler(once, () => {}))));
        await deploy(instance);
        await submit(once, 3);
        await run(jobs.handler(once, fail));
        await minutes(7);

        expect(scrapes.fired()).toEqual(['DeadLetters jobs_failed', 'JobAttemptsFailing once']);
      });

      test('timeouts', async () => {
        const slow = defineJob<null>()({ name: 'slow', timeout: 1 });
        await minutes(9, async () => {
          await jobs.submit(slow.create(null));
          await run(jobs.handler(slow, job => aborted(job.signal)));
        });

        expect(scrapes.fired()).toContain('JobAttemptsFailing slow');
      });

      test('attempts whose process dies before it can report them', async () => {
        await minutes(9, async () => {
          await submit(mail, 1);
          const dead = anExecutor({ leaseUntil: on.clock.now() + 1000 });
          await jobs.store.register(dead);
          await jobs.store.claim(aClaim({ executorId: dead.id, definitions: [mail], limit: 1 }));
          on.clock.advance(2);
          await deploy();
          await jobs.executor({ handlers: [jobs.handler(other, () => {})] }).runUntilIdle();
        });

        expect(scrapes.fired()).toContain('JobAttemptsFailing mail');
      });

      test('a step that retries by snoozing its job', async () => {
        const order = defineWorkflow<null>()({ name: 'order', steps: ['charge'] });
        await jobs.submit([order.create(null), order.create(null), order.create(null)]);
        await minutes(7, () => run(jobs.handler(order, job => job.step('charge', fail, { maxAttempts: 20 }))));

        expect(scrapes.fired()).toEqual(['JobAttemptsFailing order']);
      });

      test('an outage behind a job that polls', async () => {
        const work = (isDown: boolean) => (isDown ? fail() : Promise.reject(new SnoozeError('30s')));
        await submit(mail, 3);
        await minutes(13, minute => run(jobs.handler(mail, () => work(minute >= 4))));

        expect(scrapes.fired()).toEqual(['JobAttemptsFailing mail']);
      });

      test('a message handler that fails', async () => {
        await minutes(9, minute => jobs.unitOfWork.consume({ ...paid, id: `m-${minute}` }, 'billing', fail));

        expect(scrapes.fired()).toEqual(['JobAttemptsFailing billing']);
      });

      test('one job that fails for good, without paging', async () => {
        await submit(once, 1);
        await run(jobs.handler(once, fail));
        await minutes(7);

        expect(scrapes.fired()).toEqual(['DeadLetters jobs_failed']);
      });

      test('a job that runs every five minutes and always fails', async () => {
        await minutes(22, minute => minute % 5 === 0 && sendMails(1, () => Promise.reject(new PermanentError('401'))));

        expect(scrapes.fired()).toEqual(['DeadLetters jobs_failed', 'NoAttemptSucceeds mail']);
      });

      test('consumers that have stopped or died, but not one that a new process runs', async () => {
        const consume = (name: string) => messagingProblemsOf(jobs).reporter(name);
        const [stopped, ...others] = ['stopped', 'died', 'moved'].map(consume);
        started.push({ stop: async () => others.forEach(each => each.close()) });
        await minutes(2);
        stopped!.close();
        await minutes(11);
        expect(scrapes.fired()).toEqual(['ConsumerGone stopped']);

        await deploy();
        const moved = consume('moved');
        await minutes(11).finally(() => moved.close());

        expect(scrapes.fired()).toEqual(['ConsumerGone died', 'ConsumerGone stopped']);
      });

      test('a declared schedule whose only worker is gone, but not one that a new process declares', async () => {
        const declaring = (job: typeof mail | typeof once) => {
          const schedule = declaredSchedule(job, null, { cron: '@yearly' }, 0);
          return withSchedule(
            jobs.handler(job, () => {}),
            schedule,
          );
        };
        await start(declaring(mail));
        await start(declaring(once));
        await minutes(2);
        await deploy();
        await start(declaring(mail));
        await minutes(11);

        expect(scrapes.fired()).toEqual(['CronJobGone declared:once']);
        expect(await jobs.health()).toMatchObject({ status: 'ok' });
      });

      test('a schedule whose queue has no executor, without paging', async () => {
        await jobs.recurring.upsert('yearly', { cron: '@yearly', job: mail.create(null) });
        await minutes(7);

        expect(scrapes.fired()).toEqual(['CronJobUnserved']);
        expect(scrapes.query('ALERTS{severity="critical"}')).toEqual({});
      });

      test('a backlog behind a busy executor', async () => {
        const heard = new EventRecorder(jobs.events);
        await submit(mail, 3);
        await start(jobs.handler(mail, job => aborted(job.signal)));
        await heard.until('attempt_started');
        await minutes(9);

        expect(scrapes.fired()).toEqual(['JobQueueLate billing']);
      });

      test('a queue whose executor is gone, while another runs', async () => {
        await submit(mail, 1);
        await minutes(9);

        expect(scrapes.fired()).toEqual(['JobQueueLate billing']);
      });

      test('the death of the last executor', async () => {
        await minutes(2);
        await stopProcess();
        await minutes(6);

        expect(scrapes.fired()).toEqual(['JobMetricsMissing', 'NoJobExecutor']);
      });

      test('an ordered key that a failed job holds', async () => {
        const entry = defineJob<null>()({ name: 'entry', maxAttempts: 1, limit: { key: () => 'a1', ordered: true } });
        await jobs.submit([entry.create(null), entry.create(null)]);
        const heard = new EventRecorder(jobs.events);
        await start(jobs.handler(entry, fail));
        await heard.until('attempt_settled');
        await minutes(7);

        expect(scrapes.fired()).toEqual(['DeadLetters jobs_failed', 'JobKeyHeld']);
      });

      test('a key that an outbox message in review holds', async () => {
        const heard = new EventRecorder(jobs.events);
        await jobs.unitOfWork.execute(async ({ outbox }) => {
          for (const id of ['m-1', 'm-2']) outbox.add({ ...paid, id }, { key: 'order:42' });
        });
        const publish = async (all: readonly OutgoingMessage[]) => all.map(() => new PermanentError('Too large.'));
        const relay = jobs.relay({ transport: { publish } });
        await relay.start();
        await heard.until('message_stopped');
        await relay.stop();
        await minutes(7);

        expect(scrapes.fired()).toEqual(['OutboxMessagesStopped']);
      });

      test("a consumer's key that a dead letter holds", async () => {
        const now = Math.floor(on.clock.now() / 1e6);
        await letters.add({ id: 'paid', key: 'order:42', holds: true, at: now });
        await letters.addWaiting('order:42', ['shipped'], { first: now });
        await minutes(7);

        expect(scrapes.fired()).toEqual(['DeadLetters messages_dead_lettered', 'MessageKeyHeld']);
      });

      test("a database that can't be read, without a stale lag", async () => {
        await submit(mail, 1);
        await minutes(7);
        await letters.execute('alter table durable_job rename to hidden_job');
        await minutes(7).finally(() => letters.execute('alter table hidden_job rename to durable_job'));

        expect(scrapes.fired()).toEqual(['JobMetricsMissing', 'JobsProblem schema_missing']);
      });
    });

    describe('are silent for', () => {
      test('a healthy run with a few retries', async () => {
        await minutes(15, async minute => {
          let calls = 0;
          await sendMails(10, () => (minute % 2 === 0 && calls++ === 0 ? fail() : undefined));
        });

        expect(scrapes.fired()).toEqual([]);
      });

      test('an outage of two minutes', async () => {
        await minutes(11, minute => sendMails(2, minute === 2 || minute === 3 ? fail : undefined));

        expect(scrapes.fired()).toEqual([]);
      });

      test('a nightly run whose failed attempts all succeed at their retry', async () => {
        let calls = 0;
        const work = () => (calls++ < 3 ? fail() : undefined);
        await minutes(2);
        await sendMails(10, work);
        on.clock.advance(10_000);
        await run(jobs.handler(mail, work));
        await minutes(22);

        expect([calls, scrapes.fired()]).toEqual([13, []]);
      });

      test('snoozes, waits and cancellations', async () => {
        const order = defineWorkflow<null>()({ name: 'order', steps: ['check', 'pause'] });
        await minutes(8, async () => {
          await jobs.submit([order.create(null), order.create(null)]);
          await jobs.unitOfWork.consume({ ...paid, id: crypto.randomUUID() }, 'billing', () => {
            throw new SnoozeError('1h');
          });
          let calls = 0;
          await run(
            jobs.handler(order, async job => {
              if (calls++ === 0) await job.sleep('pause', '1h');
              await job.step('check', () => Promise.reject(new SnoozeError('1h')));
            }),
          );
          await submit(mail, 1);
          await run(
            jobs.handler(mail, job =>
              jobs
                .cancel(job.id)
                .then(() => job.progress(1))
                .then(fail),
            ),
          );
        });

        expect(scrapes.fired()).toEqual([]);
      });

      test('workflows that all sleep, with a few retries', async () => {
        const order = defineWorkflow<null>()({ name: 'order', steps: ['send', 'pause'] });
        let calls = 0;
        const handler = jobs.handler(order, async job => {
          await job.step('send', () => (++calls % 12 === 0 ? fail() : undefined));
          await job.sleep('pause', '3d');
        });
        await minutes(25, () => jobs.submit([1, 2, 3, 4].map(() => order.create(null))).then(() => run(handler)));

        expect(scrapes.fired()).toEqual([]);
      });

      test('a paused queue', async () => {
        await jobs.queues.pause('billing');
        await submit(mail, 3);
        await minutes(12);

        expect(scrapes.fired()).toEqual([]);
      });

      test('a backlog behind a rate limit', async () => {
        const call = defineJob<null>()({ name: 'call', limit: { rate: { max: 1, per: '1m' } } });
        await jobs.submit(Array.from({ length: 30 }, () => call.create(null)));
        const handler = jobs.handler(call, () => {});
        await start(handler);
        await minutes(9, () => run(handler));

        expect(scrapes.query('max(mikro_orm_jobs_backlog) > bool 10')).toEqual({ '': 1 });
        expect(scrapes.fired()).toEqual([]);
      });

      test('a deployment that interrupts running jobs, and leaves two minutes without a process', async () => {
        const long = defineJob<null>()({ name: 'long', onInterrupt: 'requeue' });
        const heard = new EventRecorder(jobs.events);
        await jobs.submit(Array.from({ length: 4 }, () => long.create(null)));
        await start(
          jobs.handler(long, job => aborted(job.signal)),
          4,
        );
        await heard.until('attempt_started', 4);
        await minutes(3);
        await started.pop()!.stop();
        await minutes(1);
        await stopProcess();
        await minutes(2);
        await deploy();
        await run(jobs.handler(long, () => {}));
        await minutes(10);

        expect(
          Object.keys(scrapes.query('max_over_time({error_type="shutdown", __name__=~".*_count"}[1h])')),
        ).toHaveLength(1);
        expect(scrapes.fired()).toEqual([]);
      });
    });

    test("the autoscaler's query is 0 for a queue without jobs, and has no result without the database", async () => {
      const query = /query: >-\n([^]+?)\n *threshold/.exec(samplesOf('docs/prometheus.md', 'yaml').at(-1)!.code)![1]!;
      const demand = () => minutes(1).then(() => Object.values(scrapes.query(query)));
      expect(await demand()).toEqual([0]);

      await submit(mail, 3);
      expect(await demand()).toEqual([3]);

      await letters.execute('alter table durable_job rename to hidden_job');
      expect(await demand().finally(() => letters.execute('alter table hidden_job rename to durable_job'))).toEqual([]);
    });
  });
});
