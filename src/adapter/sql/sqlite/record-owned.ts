import type { AttemptKeyRow } from '../attempt-rows.ts';
import { recordAttempts } from '../shared/record-attempts.ts';
import { prepared, sql, type Raw, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import { jsonRows } from './json-rows.ts';
import { hasState } from '../has-state.ts';

/** What an attempt's row gets, by its job `j` and what was asked, `r`. Null where it isn't said. */
interface Values {
  readonly state: Statement;
  readonly progress?: Statement;
  readonly message?: Statement;
  readonly reason?: Statement;
  readonly error?: Statement;
  readonly resultRef?: Statement;
  /** Null while it runs. */
  readonly endedAt: number | null;
}

/**
 * First statement of what attempts do to their jobs: locks the file by writing, and writes the rows of those attempts that still own their
 * jobs, which tell the rest. Answers them.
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

/** Those of the attempts that own their jobs. */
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

/** Names an updated row in `returning`, where SQLite knows it by the table's name alone, without a schema. */
export function columnOf(table: Raw, column: string): string {
  return `${table.sql.split('.').at(-1)}.${column}`;
}
