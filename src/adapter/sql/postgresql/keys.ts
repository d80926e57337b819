import { isRealKey } from '../../../core/job/limit.ts';
import { executorMayStart, isStartable, queueMayStart } from '../claims/conditions.ts';
import type { KeyClaim, KeyFragments, KeyStatements, ProposedKey } from '../claims/key-statements.ts';
import { jobsInTurns, keepOfStarted, keyRuleOf } from '../claims/keyed.ts';
import { hasState } from '../conditions.ts';
import type { Start } from '../dialect.ts';
import type { StartedRow } from '../job-row.ts';
import { standardKeyStatements } from '../limit-keys.ts';
import { prepared, Raw, sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import { batchSettings, freeCapacityOf, lockQueues, startDueJobs, startedJobs } from './claim.ts';

const keyFragments: KeyFragments = {
  rowId: new Raw('ctid'),
  least: new Raw('least'),
  jsonArray: new Raw('json_build_array'),
  keyLock: new Raw('for update of k skip locked'),

  // The range is always true. It makes the planner expect one row instead of 100, and so look each one up by index.
  rows: (rows, types) => {
    const columns = new Raw(
      Object.entries<string>(types)
        .map(([name, type]) => `${name} ${type}`)
        .join(', '),
    );
    return sql`(
      select * from rows from (json_to_recordset(${JSON.stringify(rows)}::json) as (${columns})) with ordinality as x
      where x.ordinality between 0 and 2147483647
    )`;
  },

  // The inner limit is hidden from the planner (see `opaqueLimit`), and the outer one gives it a row estimate.
  joinJobs: (t, { where, orderBy, limit, atMost, locks }) => sql`cross join lateral (
    select * from (
      select j.ctid, j.limit_key, j.next_run_at, j.created_at from ${t.job} j where ${where}
      order by ${orderBy} limit (select ${limit}::bigint) ${new Raw(locks ? 'for update of j skip locked' : '')}
    ) j limit ${new Raw(String(atMost))}
  ) j`,
};

export const postgresqlKeys: KeyStatements = {
  ...standardKeyStatements(keyFragments),
  lockKeys: async (run, t, keys) => {
    for (const statement of lockKeys(t, keys)) await run(statement);
    return keys;
  },
  claimJobs: ({ write, tables }, claim) => write(claimJobs(tables, claim)),
  claimInBatch: (t, claim, queue) => [
    ...batchSettings,
    // Planning the claim takes longer than running it, and no value would change the plan.
    sql`set local plan_cache_mode = force_generic_plan`,
    ...(queue === null ? [] : [lockQueues(t, [queue])]),
    ...lockKeys(t, claim.keys),
    claimJobs(t, claim, queue === null ? undefined : freeCapacityOf(t, queue)),
  ],
};

/** A transaction-local setting, which tells the next statement of a batch which keys are locked. */
const lockedKeys = new Raw(`'mikro_orm_jobs.locked_keys'`);

/**
 * Inserts the missing rows, in key order so that two claims can't deadlock, and locks the rows. A row that was pruned
 * in the meantime isn't locked, so the claim skips its key.
 */
function lockKeys(t: Tables, keys: readonly ProposedKey[]): Statement[] {
  const real = keys.filter(({ key }) => isRealKey(key));
  const missing = real.filter(({ hasRow }) => !hasRow);
  const names = (some: readonly ProposedKey[]) => {
    return keyFragments.rows(
      [...new Set(some.map(({ key }) => key))].map(key => ({ limit_key: key })),
      { limit_key: 'varchar' },
    );
  };
  const insert = sql`
    insert into ${t.limitKey} (limit_key, paused) select limit_key, false from ${names(missing)} k order by limit_key
    on conflict do nothing
  `;
  const lock = sql`
    select set_config(${lockedKeys}, array(
      select o.limit_key from ${t.limitKey} o where o.limit_key = any(array(select limit_key from ${names(real)} k))
      for update skip locked
    )::text, true), set_config('jit', 'off', true)
  `;

  return missing.length === 0 ? [prepared(lock)] : [insert, prepared(lock)];
}

/** @param freeCapacity a query for a further limit on the number of jobs */
function claimJobs(t: Tables, claim: KeyClaim, freeCapacity?: Statement) {
  const isLocked = sql`(l.limit_key = '' or l.limit_key = any((select current_setting(${lockedKeys})::text[])::text[]))`;
  const due = sql`select row_id from due${freeCapacity ? sql` limit (${freeCapacity})` : sql``}`;

  return prepared(sql<StartedRow>`
    with ${jobsInTurns(t, keyFragments, claim, isLocked)},
    ${startedJobs(t, startDueJobs(t, claim, due, sql`, keep = ${keepOfStarted}`))}
  `);
}

/** Starts one job by key. The update itself checks state, due time, attempts, queue and limit key, so only one caller wins. */
export function startJob(t: Tables, start: Start) {
  const { scopeHash, id, executorId, token, now, lockedQueue } = start;
  const { mayStart, keep } = keyRuleOf(t, keyFragments, start);

  const update = sql`
    update ${t.job} j
    set state = 'running', attempt_token = ${token}, executor_id = ${executorId}, attempt_count = j.attempt_count + 1,
        started_at = ${now}, finished_at = null, progress = 0, progress_message = null, revision = j.revision + 1,
        keep = ${keep}
    where j.scope_hash = ${scopeHash} and j.id = ${id} and ${hasState('j.state', 'queued')}
      and j.next_run_at <= ${now} and ${isStartable('j')}
      and ${queueMayStart(t, new Raw('j.queue'), sql`q.name = ${lockedQueue ?? ''}`)}
      and ${mayStart} and ${executorMayStart(t, executorId)}
  `;

  return sql<StartedRow>`with ${startedJobs(t, update)}`;
}
