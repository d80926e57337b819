import { describe, expect, test } from '@jest/globals';
import type { Attempt, Settlement } from '../../../src/core/contracts/attempt.ts';
import { useJobs } from '../../support/builders.ts';
import { forEachDriver } from '../../support/orm.ts';
import { aRunningJob, ended, outcomes, rescheduled, snoozed, succeeded, type StoredRow } from './given.ts';
import { changesOf, later, marked, now, running } from './half-way.ts';

// Checks the exact columns, since a snapshot omits some. Columns that aren't named must be unchanged.

/** The job's columns apart from those that every settlement clears, and the attempt's apart from its end time. */
const settlements: Array<{
  title: string;
  settle: (attempt: Attempt) => Settlement;
  job: StoredRow;
  attempt: StoredRow;
}> = [
  {
    title: 'a success with a result',
    settle: attempt => succeeded(attempt, { resultRef: 'mail/1', progress: { value: 90, message: 'sent' } }),
    job: {
      ...{ state: 'succeeded', finished_at: now, unique_hash: null },
      ...{ failure_reason: null, result_ref: 'mail/1', progress: 90, progress_message: 'sent' },
    },
    attempt: { state: 'succeeded', result_ref: 'mail/1', progress: 90, progress_message: 'sent' },
  },
  {
    title: 'a success without a result',
    settle: attempt => succeeded(attempt, { resultRef: null }),
    job: { state: 'succeeded', finished_at: now, unique_hash: null, failure_reason: null },
    attempt: { state: 'succeeded' },
  },
  {
    title: 'a failure',
    settle: attempt => ended(attempt, 'failed', { failureReason: 'timeout', error: 'too long' }),
    job: {
      ...{ state: 'failed', finished_at: now, unique_hash: null },
      ...{ failure_count: 2, failure_reason: 'timeout', last_error: 'too long' },
    },
    attempt: { state: 'failed', failure_reason: 'timeout', error: 'too long' },
  },
  {
    title: 'an interruption',
    settle: attempt => ended(attempt, 'interrupted', { failureReason: 'shutdown', error: null }),
    job: { state: 'interrupted', finished_at: now, unique_hash: null, failure_reason: 'shutdown' },
    attempt: { state: 'interrupted', failure_reason: 'shutdown' },
  },
  {
    title: 'a reschedule',
    settle: attempt => rescheduled(attempt, { nextRunAt: later, failureReason: 'throttled', error: 'slow down' }),
    job: {
      ...{ state: 'queued', next_run_at: later },
      ...{ failure_count: 2, failure_reason: 'throttled', last_error: 'slow down' },
    },
    attempt: { state: 'failed', failure_reason: 'throttled', error: 'slow down' },
  },
  {
    title: 'a snooze',
    settle: attempt => snoozed(attempt, { nextRunAt: later }),
    job: { state: 'queued', next_run_at: later, failure_reason: null, attempt_limit: 4 },
    attempt: { state: 'snoozed' },
  },
];

forEachDriver(driver => {
  const on = useJobs(driver);

  // PostgreSQL has a statement for one settlement and another one for several.
  describe.each(['alone', 'in a group'])('settled %s', how => {
    const settle = async (attempt: Attempt, settlement: Settlement) => {
      const beside = how === 'alone' ? [] : [succeeded(await aRunningJob(on))];
      return changesOf(on, attempt, () => on.store.settle([settlement, ...beside]));
    };

    test.each(settlements)(
      '$title writes exactly the expected job and attempt rows',
      async ({ settle: settlementOf, job, attempt }) => {
        const ending = await running(on);

        expect(await settle(ending, settlementOf(ending))).toEqual({
          job: { attempt_token: null, executor_id: null, revision: 6, ...job },
          attempts: [{}, { ended_at: now, ...attempt }],
        });
      },
    );

    test.each(Object.entries(outcomes))(
      'a job with a cancel request is cancelled by "%s", which stores only its error',
      async (_, settlementOf) => {
        const ending = await marked(on);
        const settlement = settlementOf(ending);
        const error = 'error' in settlement ? settlement.error : null;

        expect(await settle(ending, settlement)).toEqual({
          job: {
            ...{ state: 'cancelled', finished_at: now, unique_hash: null, attempt_token: null, executor_id: null },
            ...{ failure_reason: 'cancel_requested', ...(error !== null && { last_error: error }), revision: 7 },
          },
          attempts: [
            {},
            { state: 'cancelled', failure_reason: 'cancel_requested', ...(error !== null && { error }), ended_at: now },
          ],
        });
      },
    );
  });
});
