import type { StuckCriteria } from '../../../core/contracts/messages/inbox-queries.ts';
import { sql, type Statement } from '../statement.ts';

/**
 * Selects the consumer of each unfinished inbox row that has failed too often or is overdue.
 *
 * @param recent a bounded part of the inbox, because no index covers unfinished rows
 */
export function stuckReceipts(recent: Statement, criteria: StuckCriteria, limit: number): Statement {
  const dueAt = sql`coalesce(lease_until, next_attempt_at)`;

  return sql`
    select consumer from (${recent}) as recent
    where finished_at is null and ${dueAt} >= ${criteria.dueFrom}
      and (failure_count >= ${criteria.failures} or ${dueAt} < ${criteria.overdueBefore})
    limit ${limit}
  `;
}
