import type { AttemptKeyRow } from '../attempt-rows.ts';
import { recordAttempts } from '../shared/record-attempts.ts';
import { prepared, sql, type Raw, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import { jsonRows } from './json-rows.ts';
import { hasState } from '../has-state.ts';

/**
 * SQL expressions for an attempt's row, over the job `j` and the input row `r`. `progress` and `message` default to the
 * job's values, the others to null.
 */
interface Values {
  readonly state: Statement;
  readonly progress?: Statement;
  readonly message?: Statement;
  readonly reason?: Statement;
  readonly error?: Statement;
  readonly resultRef?: Statement;
  /** Null while the attempt runs. */
  readonly endedAt: number | null;
}

/**
 * Step 1 of a transition of running jobs: takes the write lock, and upserts the rows of the attempts that still own
 * their jobs. Returns those attempts, which determine the jobs that later steps update.
 */
export function recordOwned<R extends AttemptKeyRow>(
  t: Tables,
  attempts: readonly R[],
  columns: ReadonlyArray<keyof R & string>,
  values: Values,
  where = sql`true`,
): Statement {
  const none = sql`null`;
  const { state, progress = sql`j.progress`, message = sql`j.progress_message`, endedAt } = values;
  const { reason = none, error = none, resultRef = none } = values;

  return prepared(sql`
    ${recordAttempts(
      t,
      sql`
        select j.scope_hash, j.id, j.attempt_count, j.attempt_token, j.executor_id, ${state}, ${progress}, ${message}, ${reason}, ${error},
               ${resultRef}, coalesce(j.started_at, j.next_run_at), ${endedAt}
        ${ownedJobs(t, attempts, columns)} and ${where}
      `,
    )}
    returning scope_hash, job_id as id, ordinal, token
  `);
}

/** Selects those of the attempts that still own their jobs. */
export function ownedAttempts(t: Tables, attempts: readonly AttemptKeyRow[]): Statement {
  return sql`select r.* ${ownedJobs(t, attempts, ['scope_hash', 'id', 'ordinal', 'token'])}`;
}

function ownedJobs<R extends AttemptKeyRow>(
  t: Tables,
  attempts: readonly R[],
  columns: ReadonlyArray<keyof R & string>,
): Statement {
  return sql`
    from ${jsonRows(attempts, columns)} as r
    cross join ${t.job} j
    where j.scope_hash = r.scope_hash and j.id = r.id and ${hasState('j.state', 'running')} and j.attempt_token = r.token and j.attempt_count = r.ordinal
  `;
}

/** Qualifies a column for `returning`, where SQLite accepts the table name only without its schema. */
export function columnOf(table: Raw, column: string): string {
  return `${table.sql.split('.').at(-1)}.${column}`;
}
