import type { Micros } from '../../../core/basics/clock.ts';
import { hasNoOtherRows, recordAttempts } from '../attempts.ts';
import { hasState } from '../conditions.ts';
import { asIsParent, isParent } from '../dependencies.ts';
import type { Successes } from '../dialect.ts';
import { Columns, prepared, Raw, sql, type Selected, type Statement } from '../statement.ts';
import { columnsOf, type Flag } from '../table-rows.ts';
import type { Tables } from '../tables.ts';
import { jsonRows } from './json-rows.ts';
import { columnOf } from './jobs.ts';

/**
 * Writes the attempts' rows as `succeeded`. Runs before `settleSuccesses`, and only for the retention option
 * `keep: 'everything'`.
 */
export function recordSuccesses(t: Tables, attempts: Successes, now: Micros): Statement {
  const outcome =
    attempts.results === null
      ? sql`j.progress, j.progress_message, null, null, null`
      : sql`max(j.progress, x.new_progress), coalesce(x.new_message, j.progress_message), null, null, x.new_result_ref`;
  const rows = sql`
    select j.scope_hash, j.id, j.attempt_count, j.attempt_token, j.executor_id, 'succeeded', ${outcome},
           coalesce(j.started_at, j.next_run_at), ${now}, ${attempts.results === null ? sql`null` : sql`x.new_log`}
    ${ownedJobs(t, attempts, attempts.results === null ? rowIdByToken(attempts) : resultRows({ ...attempts, json: null }, ['new_log']))}
  `;

  return prepared(recordAttempts(t, rows, ['log']));
}

const settledColumns = new Columns<{ row_id: number }>('rowid as row_id').and(columnsOf('job', ['dedupe_hash']));

/**
 * Fast path that settles successful attempts: marks their jobs as succeeded, or deletes those with `keep: 'nothing'`.
 * It finds the jobs by the rowid that was returned when they started, which avoids a lookup by the long primary key.
 * Returns the rowids of the settled jobs; the rest are left to the general path (`readJobs`, then `writeJobs`).
 */
export function settleSuccesses(
  t: Tables,
  attempts: Successes,
  now: Micros,
): Statement<Selected<typeof settledColumns> & { is_parent?: Flag }> {
  const owned = () => sql`select j.rowid ${ownedJobs(t, attempts, rowIdByToken(attempts))}`;
  if (attempts.keep === 'nothing') {
    // MikroORM 6 returns no rows for a statement that starts with `delete`.
    return prepared(sql`
      with owned(row_id) as (${owned()})
      delete from ${t.job} where rowid in (select row_id from owned) returning ${settledColumns}
    `);
  }

  const key = { scopeHash: columnOf(t.job, 'scope_hash'), id: columnOf(t.job, 'id') };
  const { results, json } = attempts;
  const target =
    results === null && json === null
      ? sql`where rowid in (${owned()})`
      : sql`
          ${results === null ? sql`` : storeResultRef} ${json === null ? sql`` : sql`, result = o.new_result`}
          from (select j.rowid as row_id, x.* ${ownedJobs(t, attempts, resultRows(attempts))}) as o
          where ${new Raw(columnOf(t.job, 'rowid'))} = o.row_id
        `;

  return prepared(sql`
    update ${t.job}
    set state = 'succeeded', attempt_token = null, ${attempts.keep === 'job' ? sql`` : sql`executor_id = null,`} failure_reason = null,
        finished_at = ${now}, unique_hash = null, revision = revision + 1
    ${target}
    returning ${settledColumns}, ${isParent(t, key)} ${asIsParent}
  `);
}

const storeResultRef = sql`
  , result_ref = o.new_result_ref, progress = max(progress, o.new_progress),
  progress_message = coalesce(o.new_message, progress_message)
`;

/** Checks the fencing token as well as the rowid: VACUUM may renumber rows, and a new job may reuse a deleted rowid. */
function ownedJobs(t: Tables, attempts: Successes, rows: Statement): Statement {
  return sql`
    from ${rows} as x
    cross join ${t.job} j
    where j.rowid = x.value and j.attempt_token = x.key and ${hasState('j.state', 'running')} and j.cancel_requested_at is null
      ${attempts.keep === 'everything' ? sql`` : sql`and ${hasNoOtherRows('j')}`}
  `;
}

/** Each token as `key` and its rowid as `value`. A JSON object needs no extraction per column. */
function rowIdByToken({ rowIds, tokens }: Successes): Statement {
  return sql`json_each(${`{${tokens.map((token, index) => `"${token}":${rowIds[index]}`).join()}}`})`;
}

/** The columns of `rowIdByToken`, and the results. */
function resultRows({ rowIds, tokens, results, json }: Successes, further: ReadonlyArray<'new_log'> = []): Statement {
  if (results === null) {
    // A key holds both rowid and token, so that nothing has to be extracted from a value.
    const members = tokens.map((token, i) => `"${rowIds[i]} ${token}":${JSON.stringify(json?.get(token) ?? null)}`);
    return sql`(
      select substr(e.key, instr(e.key, ' ') + 1) as key, cast(e.key as integer) as value, e.value as new_result
      from json_each(${`{${members.join()}}`}) e
    )`;
  }

  const rows = tokens.map((key, index) => {
    return { key, value: Number(rowIds[index]), new_result: json?.get(key), ...results[index] };
  });
  const columns = ['new_result_ref', 'new_progress', 'new_message', ...further] as const;

  return jsonRows(rows, ['key', 'value', ...columns, ...(json === null ? [] : (['new_result'] as const))]);
}
