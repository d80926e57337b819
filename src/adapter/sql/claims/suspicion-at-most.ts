import type { Suspicion } from '../../../core/contracts/suspicion-levels.ts';
import { sql, type Statement } from '../statement.ts';

/**
 * The SQL form of `suspicionOf`: an `and` condition that limits how strongly the queued job `j` may be suspected of
 * crashing its process. A job is suspected if its last attempt ended because its executor was gone; more so after
 * several interruptions, and most if it has only one attempt left. Empty if every job qualifies.
 */
export function andSuspicionAtMost(max: Suspicion = 'last_start'): Statement {
  switch (max) {
    case 'none':
      return unlessAfterCrashAnd(sql`1 = 1`);
    case 'crashed_once':
      return unlessAfterCrashAnd(sql`${isLastAttempt} or ${interruptions} > 1`);
    case 'crashed_again':
      return unlessAfterCrashAnd(isLastAttempt);
    case 'last_start':
      return sql``;
  }
}

const isLastAttempt = sql`j.attempt_count + 1 >= j.attempt_limit`;
const interruptions = sql`j.attempt_count - (j.attempt_limit - j.max_attempts) - j.failure_count`;

/** A `case` hides the condition from the planner, which could otherwise choose an index for it. */
function unlessAfterCrashAnd(condition: Statement): Statement {
  return sql`and case when j.failure_reason in ('lease_lapsed', 'instance_restart') and (${condition}) then false else true end`;
}
