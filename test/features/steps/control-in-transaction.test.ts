import { expect, test } from '@jest/globals';
import {
  AmbientTransactionError,
  defineJob,
  defineWorkflow,
  InvalidOptionError,
  SnoozeError,
} from '../../../src/index.ts';
import { testJobs } from '../../../src/testing/index.ts';
import { EventRecorder } from '../../executor/support/event-recorder.ts';
import { useJobs } from '../../support/builders.ts';
import { forEachDriver } from '../../support/orm.ts';

const review = defineWorkflow<null, unknown>()({ name: 'review', result: true, signals: { approved: true } });
const rollback = new Error('rolled back');

forEachDriver(driver => {
  const on = useJobs(driver);
  const drain = () => {
    const handler = on.jobs.handler(review, job => job.waitForSignal('approved', { timeout: '1d' }));
    return testJobs(on.jobs).drain({ handlers: [handler] });
  };
  const aWaitingJob = async (scope = '') => {
    const { job } = await on.jobs.submit(review.create(null, { scope }));
    await drain();
    return job.id;
  };

  test('a signal commits with the transaction, and its event follows the commit', async () => {
    const id = await aWaitingJob('acme');
    const heard = new EventRecorder(on.jobs.events);

    await on.orm.em.fork().transactional(async em => {
      const inside = on.jobs.scope('acme').in(em);
      expect(await inside.signal(review, id, 'approved', 'ann')).toBe('sent');
      expect(await inside.steps(id)).toMatchObject([{ name: 'approved', state: 'sent' }]);
      expect(heard.of('signal_sent')).toEqual([]);
    });
    await drain();

    expect(heard.of('signal_sent')).toMatchObject([{ scope: 'acme', id, signal: 'approved' }]);
    expect(await on.jobs.scope('acme').get(review, id)).toMatchObject({ result: { value: 'ann' } });
  });

  test('after a rollback the job still waits, and no event is emitted', async () => {
    const id = await aWaitingJob();
    const heard = new EventRecorder(on.jobs.events);

    const transaction = on.orm.em.fork().transactional(async em => {
      await on.jobs.in(em).signal(review, id, 'approved');
      throw rollback;
    });

    await expect(transaction).rejects.toBe(rollback);
    expect(await on.jobs.whyWaiting(id)).toMatchObject({ reason: 'due_later', step: { name: 'approved' } });
    expect(heard.of('signal_sent')).toEqual([]);
  });

  test('a unit of work can stage a job and signal it', async () => {
    const submission = review.create(null);

    await on.jobs.unitOfWork.execute(async unit => {
      await unit.stage(submission);
      await on.jobs.in(unit.em).signal(review, submission.id, 'approved', 'ann');
    });
    await drain();

    expect(await on.jobs.get(review, submission.id)).toMatchObject({ attemptCount: 1, result: { value: 'ann' } });
  });

  test("the commit waits for a signal that wasn't awaited", async () => {
    const id = await aWaitingJob();

    await on.orm.em.fork().transactional(async em => void on.jobs.in(em).signal(review, id, 'approved'));

    expect(await on.jobs.steps(id)).toMatchObject([{ state: 'sent' }]);
  });

  test("a refused signal that wasn't awaited fails the commit", async () => {
    const submission = review.create(null);

    const transaction = on.orm.em.fork().transactional(async em => {
      await on.jobs.stage(em, submission);
      void on.jobs.in(em).signal(review, submission.id, 'approved', 1n);
    });

    await expect(transaction).rejects.toThrow(InvalidOptionError);
    expect(await on.jobs.get(submission.id)).toBeNull();
  });

  test('without in(em), a signal is refused inside a transaction', async () => {
    const transaction = on.orm.em.fork().transactional(() => on.jobs.signal(review, 'a', 'approved'));

    await expect(transaction).rejects.toThrow(AmbientTransactionError);
  });

  test('whyWaiting() explains a snoozed job before the table of steps is migrated', async () => {
    const plain = defineJob<null>()({ name: 'plain' });
    const { job } = await on.jobs.submit(plain.create(null));
    await testJobs(on.jobs).drain({ handlers: [on.jobs.handler(plain, () => Promise.reject(new SnoozeError('1d')))] });
    const em = on.orm.em.fork();

    await em.execute('alter table durable_job_step rename to hidden_step');
    try {
      expect(await on.jobs.whyWaiting(job.id)).toMatchObject({ reason: 'due_later' });
    } finally {
      await em.execute('alter table hidden_step rename to durable_job_step');
    }
  });
});
