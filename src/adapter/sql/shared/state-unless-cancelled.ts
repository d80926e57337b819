import { Raw, sql, type Statement } from '../statement.ts';

/**
 * The new state of a job whose attempt ends: `cancelled` if cancellation was requested, whatever the handler's outcome.
 * The request is read from the row that the statement has locked, so a cancellation that committed first is seen.
 *
 * @param job the alias of the job table, if the statement needs one
 */
export function stateUnlessCancelled(state: Statement, job?: string): Statement {
  const mark = new Raw(job === undefined ? 'cancel_requested_at' : `${job}.cancel_requested_at`);

  return sql`case when ${mark} is null then ${state} else 'cancelled' end`;
}
