import { describe, expect, test } from '@jest/globals';
import { IsolationLevel } from '@mikro-orm/core';
import { defineWorkflow, Jobs } from '../../../src/index.ts';
import { aClaim, useJobs } from '../../support/builders.ts';
import { forEachDriver, isMysql } from '../../support/orm.ts';
import { openTransaction, storeInterruptedBy, untilBlocked } from './contention.ts';
import { anArmedJob, approval, armedSnooze, aStep, aWaitingJob, deadline, openWait, stepsOf } from './given-steps.ts';
import { aRunningJob, ended, rescheduled, stored, succeeded } from './given.ts';
import { StatementLog } from './statement-log.ts';

const approvable = defineWorkflow<unknown>()({ name: 'mail.send', signals: { approved: true } });
const timedOut = { ...openWait, state: 'done' } as const;

forEachDriver(driver => {
  const log = new StatementLog();
  const on = useJobs(driver, log.options);
  const claimedIds = async () => (await on.store.claim(aClaim())).attempts.map(({ id }) => id);

  describe('a checkpoint', () => {
    // MySQL has no `returning`.
    if (!isMysql(driver)) {
      test('is one statement', async () => {
        const attempt = await aRunningJob(on);

        const statements = await log.of(() => stepsOf(on).checkpoint(attempt, aStep()));

        // SQLite writes in a transaction.
        expect(driver === 'sqlite' ? statements.filter(text => text.includes('durable_')) : statements).toHaveLength(1);
      });
    }

    test('in a transaction is refused if the step is stored, even with the same value', async () => {
      const attempt = await aRunningJob(on);
      await stepsOf(on).checkpoint(attempt, aStep());

      const step = await openTransaction(on);
      const isWritten = await stepsOf(step).checkpoint(attempt, aStep());
      await step.rollback();

      expect(isWritten).toBe(false);
    });

    test('in a transaction is refused after a cancel request', async () => {
      const attempt = await aRunningJob(on);
      await on.store.cancel(attempt, {});

      const step = await openTransaction(on);
      const isWritten = await stepsOf(step).checkpoint(attempt, aStep());
      await step.rollback();

      expect(isWritten).toBe(false);
    });
  });

  test('a job succeeds after its budget was renewed, which moves its row', async () => {
    const attempt = await aRunningJob(on);
    await stepsOf(on).renew(attempt, null);

    expect(await on.store.settle([succeeded(attempt)])).toEqual([{ answer: 'settled', state: 'succeeded' }]);
  });

  test('armed snoozes keep their due times in a statement that sets those of other jobs', async () => {
    const [waiting, woken, retried] = [await anArmedJob(on), await anArmedJob(on), await aRunningJob(on)];
    await stepsOf(on).signal(woken, approval);

    await on.store.settle([
      armedSnooze(waiting),
      rescheduled(retried, { nextRunAt: deadline + 1 }),
      armedSnooze(woken),
    ]);

    const rows = await Promise.all([waiting, woken, retried].map(job => stored(on, job)));
    expect(rows.map(({ job }) => job!.next_run_at)).toEqual([deadline, on.clock.now(), deadline + 1]);
  });

  test("a signal in the application's transaction notifies after the commit, and a duplicate doesn't abort it", async () => {
    const { id } = await aWaitingJob(on);
    const jobs = new Jobs({ orm: on.orm, clock: on.clock, notifications: false });
    const hints: string[] = [];
    let beforeCommit: string[] | undefined;
    const unsubscribe = jobs.store.subscribe(({ kind }) => hints.push(kind));

    await on.orm.em.fork().transactional(async em => {
      expect(await jobs.in(em).signal(approvable, id, 'approved')).toBe('sent');
      expect(await jobs.in(em).signal(approvable, id, 'approved')).toBe('already_sent');
      beforeCommit = [...hints];
    });
    await unsubscribe();

    expect([beforeCommit, hints]).toEqual([[], ['due']]);
    expect(await claimedIds()).toEqual([id]);
  });

  if (driver !== 'postgresql') {
    return;
  }

  test('a recovery waits for the commit of a checkpoint, so that the next attempt sees the step', async () => {
    const attempt = await aRunningJob(on);
    const step = await openTransaction(on);
    await stepsOf(step).checkpoint(attempt, aStep());

    await on.store.recover([attempt], { requeue: 'always', reason: 'lease_lapsed' });
    const meanwhile = await claimedIds();
    await step.commit();

    expect(meanwhile).toEqual([]);
    expect(await on.store.recover([attempt], { requeue: 'always', reason: 'lease_lapsed' })).toEqual(['queued']);
    expect(await stepsOf(on).history(attempt)).toMatchObject([{ name: 'charge' }]);
  });

  test('a checkpoint that has waited for a recovery is refused', async () => {
    const attempt = await aRunningJob(on);
    const recovery = await openTransaction(on);
    await recovery.store.recover([attempt], { requeue: 'always', reason: 'lease_lapsed' });

    const checkpoint = stepsOf(on).checkpoint(attempt, aStep());
    await untilBlocked(on.orm);
    await recovery.commit();

    expect(await checkpoint).toBe(false);
  });

  test('a signal between the read and the write of an armed snooze is not lost', async () => {
    const [attempt, other] = [await anArmedJob(on), await aRunningJob(on)];
    const store = storeInterruptedBy(on, () => stepsOf(on).signal(attempt, approval));

    await store.settle([armedSnooze(attempt), rescheduled(other, { nextRunAt: deadline })]);

    expect(await claimedIds()).toEqual([attempt.id]);
  });

  describe('a signal in an open transaction', () => {
    test("doesn't lock a job that doesn't wait for it, so a step can commit", async () => {
      const attempt = await aRunningJob(on);
      const [sender, step] = [await openTransaction(on), await openTransaction(on)];
      await step.em.execute(`set local lock_timeout = '1ms'`);

      expect(await stepsOf(sender).signal(attempt, approval)).toBe('sent');
      const checkpoint = stepsOf(step).checkpoint(attempt, aStep()).finally(sender.commit).finally(step.commit);

      expect(await checkpoint).toBe(true);
    });

    test('makes the wait that begins meanwhile find it', async () => {
      const attempt = await aRunningJob(on);
      const sender = await openTransaction(on);
      await stepsOf(sender).signal(attempt, approval);

      const begun = stepsOf(on).checkpoint(attempt, openWait);
      await untilBlocked(on.orm);
      await sender.commit();

      expect(await begun).toBe(false);
      expect(await stepsOf(on).history(attempt)).toMatchObject([{ state: 'sent', value: 'true' }]);
    });

    test("makes a second sender's answer `already_sent`, whose transaction goes on", async () => {
      const attempt = await aRunningJob(on);
      const [first, second] = [await openTransaction(on), await openTransaction(on)];
      await stepsOf(first).signal(attempt, approval);

      const answer = stepsOf(second).signal(attempt, { ...approval, value: 'false' });
      await untilBlocked(on.orm);
      await first.commit();

      expect(await answer).toBe('already_sent');
      expect(await stepsOf(second).history(attempt)).toMatchObject([{ value: 'true' }]);
      await second.commit();
    });

    test('holds back the retry of a failed job, which would find its wait open', async () => {
      const attempt = await anArmedJob(on);
      await on.store.settle([ended(attempt, 'failed', { failureReason: 'attempts_exhausted' })]);
      const sender = await openTransaction(on);
      await stepsOf(sender).signal(attempt, approval);

      const retried = on.store.retry(attempt, {});
      await untilBlocked(on.orm);
      await sender.commit();

      expect(await retried).toBe('queued');
    });
  });

  test.each([
    ['a wait that begins', aRunningJob, openWait, 'sent', 'true'],
    ['a timeout', anArmedJob, timedOut, 'timed_out', null],
  ] as const)('a signal that has waited for %s agrees with the job', async (_, aJob, checkpoint, answer, value) => {
    const attempt = await aJob(on);
    const step = await openTransaction(on);
    await stepsOf(step).checkpoint(attempt, checkpoint);

    const sent = stepsOf(on).signal(attempt, approval);
    await untilBlocked(on.orm);
    await step.commit();

    expect(await sent).toBe(answer);
    expect(await stepsOf(on).history(attempt)).toMatchObject([{ value }]);
  });

  test('at REPEATABLE READ, a sender whose snapshot misses the wait fails, and succeeds when it is repeated', async () => {
    const attempt = await aRunningJob(on);
    const send = (afterSnapshot: () => Promise<unknown>) =>
      on.orm.em.fork().transactional(
        async em => {
          await em.execute('select 1 from durable_job');
          await afterSnapshot();
          return on.jobs.in(em).signal(approvable, attempt.id, 'approved');
        },
        { isolationLevel: IsolationLevel.REPEATABLE_READ },
      );

    const stale = send(async () => {
      await stepsOf(on).checkpoint(attempt, openWait);
      await stepsOf(on).arm(attempt, deadline);
      await on.store.settle([armedSnooze(attempt)]);
    });

    await expect(stale).rejects.toMatchObject({ code: '40001' });
    expect(await send(async () => {})).toBe('sent');
    expect(await claimedIds()).toEqual([attempt.id]);
  });
});
