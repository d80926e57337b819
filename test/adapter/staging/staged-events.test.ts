import { beforeEach, expect, test } from '@jest/globals';
import { Jobs } from '../../../src/jobs.ts';
import { EventRecorder } from '../../executor/support/event-recorder.ts';
import { aSubmission, sendMail, someSubmissions } from '../../support/builders.ts';
import { forEachDriver } from '../../support/orm.ts';
import { useHost } from './host.ts';

forEachDriver(driver => {
  const host = useHost(driver, { jobsOptions: { notifications: false } });
  let heard: EventRecorder;

  beforeEach(() => {
    heard?.end();
    heard = new EventRecorder(host.jobs.events);
  });

  test('job_staged is emitted after the transaction commits, and not before', async () => {
    const em = host.orm.em.fork();
    await em.begin();
    await host.jobs.stage(em, aSubmission({ id: 'a', scope: 'tenant', queue: 'slow' }));
    await em.flush();
    const before = [...heard.all];

    await em.commit();

    expect(before).toEqual([]);
    expect(heard.all).toEqual([
      {
        event: 'job_staged',
        scope: 'tenant',
        id: 'a',
        name: 'mail.send',
        version: '1',
        queue: 'slow',
        state: 'queued',
      },
    ]);
  });

  test('job_staged is emitted once for each job of a transaction, on commit', async () => {
    await host.orm.em.fork().transactional(async em => {
      await host.jobs.stage(em, [aSubmission({ id: 'a' }), aSubmission({ id: 'b' })]);
      await host.jobs.stage(em, aSubmission({ id: 'a' }));
      await host.jobs.stage(em, aSubmission({ id: 'child', after: [{ scope: '', id: 'a' }] }));
    });

    expect(ids()).toEqual(['a', 'b', 'child']);
    expect(heard.of('job_staged')[2]).toMatchObject({ state: 'awaiting' });
  });

  test('job_staged is not emitted after a rollback', async () => {
    const rolledBack = host.orm.em.fork().transactional(async em => {
      await host.jobs.stage(em, aSubmission());
      throw new Error('x');
    });

    await expect(rolledBack).rejects.toThrow('x');
    expect(heard.all).toEqual([]);
  });

  test("job_staged is not emitted after a rollback of the job's savepoint or an enclosing one, though the transaction commits", async () => {
    await host.orm.em.fork().transactional(async em => {
      await host.jobs.stage(em, aSubmission({ id: 'outer' }));
      const gone = em.transactional(async inner => {
        await host.jobs.stage(inner, aSubmission({ id: 'gone' }));
        throw new Error('x');
      });
      await expect(gone).rejects.toThrow('x');
      const goneAround = em.transactional(async inner => {
        await inner.transactional(innermost => host.jobs.stage(innermost, aSubmission({ id: 'gone-too' })));
        throw new Error('y');
      });
      await expect(goneAround).rejects.toThrow('y');
      await em.transactional(inner => host.jobs.stage(inner, aSubmission({ id: 'inner' })));
      await em.transactional(inner =>
        inner.transactional(innermost => host.jobs.stage(innermost, aSubmission({ id: 'innermost' }))),
      );
    });

    expect(ids()).toEqual(['outer', 'inner', 'innermost']);
  });

  test('job_staged is emitted for single, simultaneous and batch submits, but not for an existing job', async () => {
    const [one, ...rest] = someSubmissions(5);

    await host.jobs.submit(one!);
    await Promise.all(rest.map(submission => host.jobs.submit(submission)));
    await host.jobs.submit([one!, aSubmission({ id: 'new' })]);
    await host.jobs.submit(one!);

    expect(ids().sort()).toEqual([one!.id, ...rest.map(({ id }) => id), 'new'].sort());
  });

  test('job_staged is emitted when a unit of work commits', async () => {
    await host.jobs.unitOfWork.execute(async ({ stage }) => {
      await stage(aSubmission({ id: 'a' }));
      expect(heard.all).toEqual([]);
    });

    expect(ids()).toEqual(['a']);
  });

  test("job_staged precedes a job's attempt events, even if other jobs of the call depend on it", async () => {
    const jobs = new Jobs({ orm: host.orm, notifications: false });
    const told = new EventRecorder(jobs.events);
    const executor = jobs.executor({ handlers: [jobs.handler(sendMail, () => {})] });
    await executor.start();

    const parent = sendMail.create({}, { id: 'parent' });
    await jobs.submit([parent, sendMail.create({}, { after: [parent] })]);
    await told.until('attempt_settled', 2);
    await executor.stop();

    const ofParent = told.all.filter(event => 'id' in event && event.id === 'parent');
    expect(ofParent.map(({ event }) => event)).toEqual(['job_staged', 'attempt_started', 'attempt_settled']);
  });

  test('a cancel emits an event with its result', async () => {
    await host.jobs.submit(aSubmission({ id: 'a' }));
    const control = host.jobs.scope('');

    await control.cancel('a', { reason: 'not needed' });
    await control.cancel('unknown');
    await host.jobs.submit(aSubmission({ id: 'b' }));
    await host.jobs.admin.cancelAll({}, { limit: 10 });

    expect(heard.of('cancel_requested')).toEqual([
      { event: 'cancel_requested', scope: '', id: 'a', answer: 'cancelled', reason: 'not needed', actor: null },
      { event: 'cancel_requested', scope: '', id: 'b', answer: 'cancelled', reason: null, actor: null },
    ]);
  });

  function ids(): string[] {
    return heard.of('job_staged').map(({ id }) => id);
  }
});
