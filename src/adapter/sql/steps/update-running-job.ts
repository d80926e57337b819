import type { Micros } from '../../../core/basics/time.ts';
import type { AttemptRef } from '../../../core/contracts/attempt.ts';
import { hashedKey } from '../job-row.ts';
import { prepared, sql, type Command, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';

/** Makes the running attempt the first of the job's `maxAttempts`. */
export function renewBudget(t: Tables, attempt: AttemptRef, retryUntil: Micros | null): Command {
  return updateRunningJob(
    t,
    attempt,
    sql`attempt_limit = attempt_count + max_attempts - 1, failure_count = 0, retry_until = ${retryUntil}`,
  );
}

/** Sets the due time that the snooze of a waiting job keeps. */
export function armJob(t: Tables, attempt: AttemptRef, deadline: Micros): Command {
  return updateRunningJob(t, attempt, sql`next_run_at = ${deadline}`);
}

/** Raises `revision`, so that a transition that has read the job before decides again. */
function updateRunningJob(t: Tables, attempt: AttemptRef, assignments: Statement): Command {
  const [scopeHash, id] = hashedKey(attempt);

  return prepared(
    t.syntax.update({
      table: t.job,
      key: ['scope_hash', 'id'],
      set: sql`${assignments}, revision = revision + 1`,
      where: sql`scope_hash = ${scopeHash} and id = ${id} and attempt_token = ${attempt.token}`,
    }),
  );
}
