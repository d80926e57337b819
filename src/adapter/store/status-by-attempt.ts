import type { AttemptRef } from '../../core/contracts/attempt.ts';
import type { AttemptFate } from '../../core/stores/attempt-status.ts';
import type { AttemptState, JobState } from '../../core/job/states.ts';
import { attemptRefKey, attemptRowKey } from '../sql/job-row.ts';
import type { Row } from '../sql/statement.ts';
import type { AttemptRow } from '../sql/dialect.ts';

const unknown: AttemptFate = { attempt: null, job: null };

/** Builds a lookup of each attempt's status and its job's status from the rows of `attemptStatuses`. */
export function statusByAttempt(rows: readonly Row[]): (attempt: AttemptRef) => AttemptFate {
  const fates = new Map(rows.map(row => [attemptRowKey(row as AttemptRow), toAttemptFate(row)]));
  return attempt => fates.get(attemptRefKey(attempt)) ?? unknown;
}

function toAttemptFate(row: Row): AttemptFate {
  return {
    attempt:
      row.attempt_state === null
        ? null
        : {
            state: row.attempt_state as AttemptState,
            resultRef: row.result_ref as string | null,
            failureReason: row.failure_reason as string | null,
            error: row.error as string | null,
          },
    job:
      row.job_state === null
        ? null
        : {
            state: row.job_state as JobState,
            token: row.owner as string | null,
            attemptCount: row.attempt_count as number,
            failureReason: row.job_reason as string | null,
            isCancelRequested: row.cancel_requested_at !== null,
          },
  };
}
