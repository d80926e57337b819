import type { JobFailure } from '../../core/job/failure-job.ts';
import type { RowKey } from './job-row.ts';
import { sql, type Statement } from './statement.ts';
import type { Tables } from './tables.ts';

interface CopyFields {
  readonly copyOf: string;
  readonly failure: JobFailure | undefined;
  readonly changedBy: string | null;
}

/** Sets the columns of a copy that the insert omits, so that other jobs don't pay for them. */
export function markAsCopy(t: Tables, [scopeHash, id]: RowKey, { copyOf, failure, changedBy }: CopyFields): Statement {
  return sql`
    update ${t.job}
    set copy_of = ${copyOf}, failure = ${failure === undefined ? null : JSON.stringify(failure)},
      changed_by = ${changedBy}, revision = revision + 1
    where scope_hash = ${scopeHash} and id = ${id}
  `;
}
