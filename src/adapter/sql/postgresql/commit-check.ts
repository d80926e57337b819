// SQL has no conditional COMMIT. So a transaction's last statement sets a flag, and a check between the two fails without
// it, which makes the server skip the COMMIT of that round trip.
import { sql, type Statement } from '../statement.ts';

/** An expression that lets the COMMIT run if `condition` holds. The statement needs `Statement.commits`. */
export function allowCommitIf(condition: Statement): Statement {
  return sql`case when ${condition} then set_config('durable_job.may_commit', 'true', true) end`;
}

/** Returns no row, or fails with a text that explains itself in the server's log. */
export const commitCheck =
  "select where not coalesce(nullif(current_setting('durable_job.may_commit', true), ''), " +
  "'harmless: mikro-orm-jobs needs another statement before it ends this transaction')::boolean";
