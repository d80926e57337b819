import { expect, test } from '@jest/globals';
import type { NotifiedClaimAnswer } from '../../../src/core/contracts/store.ts';
import { aClaim, aSubmission, useJobs } from '../../support/builders.ts';
import { forEachDriver } from '../../support/orm.ts';
import { dueJobs } from './given.ts';
import { StatementLog } from './statement-log.ts';

forEachDriver(driver => {
  const log = new StatementLog();
  const on = useJobs(driver, log.options);
  const poll = () => on.store.claim(aClaim({ limit: 0 }));
  const claimNotified = (queue: string, limit = 10): Promise<NotifiedClaimAnswer> => {
    return on.store.claim(
      aClaim({ limit, lanes: [{ queue, name: 'mail.send', version: '1', priority: 0, count: 2 }] }),
    );
  };

  test('lost races for notified jobs read the queue settings once, even if polls lie between them', async () => {
    const answers: NotifiedClaimAnswer[] = [];

    const statements = await log.of(async () => {
      for (const queue of ['a', 'b', 'a', 'c']) {
        answers.push(await claimNotified(queue));
        await poll();
      }
    });

    expect(answers.map(({ isExhausted }) => isExhausted)).toEqual([true, true, true, true]);
    expect(statements.filter(statement => statement.startsWith('select name, paused'))).toHaveLength(1);
  });

  test('a claim that reaches its limit does not count as exhausted', async () => {
    await claimNotified('full');
    await dueJobs(on, [aSubmission({ queue: 'full' }), aSubmission({ queue: 'full' })]);

    expect(await claimNotified('full', 1)).toMatchObject({ attempts: [{ queue: 'full' }], isExhausted: false });
  });

  test('a limit that was set while its queue was empty is noticed by its notification', async () => {
    const unsubscribe = on.store.subscribe(() => {});
    await claimNotified('limited');
    await on.jobs.queues.limit('limited', 5);
    await dueJobs(on, [aSubmission({ queue: 'limited' })]);

    const answer = await claimNotified('limited').finally(unsubscribe);

    expect(answer).toMatchObject({ attempts: [], isExhausted: false });
  });

  test('a limit whose notification was lost is noticed within five seconds', async () => {
    await claimNotified('unannounced');
    await on.jobs.queues.limit('unannounced', 5);
    await dueJobs(on, [aSubmission({ queue: 'unannounced' })]);
    on.clock.advance(5000);

    expect(await claimNotified('unannounced')).toMatchObject({ attempts: [], isExhausted: false });
  });

  test('a queue that is known to have a limit costs no statement before the poll', async () => {
    await on.jobs.queues.limit('known', 5);
    await dueJobs(on, [aSubmission({ queue: 'known' })]);
    await poll();

    expect(await log.of(() => claimNotified('known'))).toEqual([]);
    expect((await claimNotified('known')).isExhausted).toBeFalsy();
  });

  test('a queue whose limit was removed is claimed from directly again', async () => {
    await on.jobs.queues.limit('freed', 5);
    await dueJobs(on, [aSubmission({ queue: 'freed' })]);
    await poll();
    await on.jobs.queues.limit('freed', null);
    await poll();

    expect((await claimNotified('freed')).attempts).toHaveLength(1);
  });
});
