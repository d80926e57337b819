import type { Start } from '../dialect.ts';
import { hasState } from '../has-state.ts';
import { sql, values, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import { effectiveLimits, keyRoom, laneRow, laneTypes, ofFirstJob } from './key-room.ts';
import type { KeyFragments } from './key-statements.ts';

/**
 * What keeps a queued job from starting without locks: its queue's concurrency limit, or its limit key. A job with a key
 * has a row for each active executor, whose `metadata` has the limits of its definitions. The starting one comes first.
 */
export function limitsOfJob(t: Tables, { scopeHash, id, executorId }: Omit<Start, 'lockedQueue'>): Statement {
  return sql`
    select j.queue, j.name, j.version, j.limit_key, q.max_running, e.metadata
    from ${t.job} j
    left join ${t.queue} q on q.name = j.queue
    left join ${t.executor} e on j.limit_key <> '' and e.state = 'active'
    where j.scope_hash = ${scopeHash} and j.id = ${id} and ${hasState('j.state', 'queued')}
      and (q.max_running is not null or j.limit_key <> '') and not coalesce(q.paused, false)
    order by e.id = ${executorId} desc, e.started_at desc
  `;
}

/** Locks a key's row, and waits for it if necessary. An upsert, because the row may be missing or pruned meanwhile. */
export function lockKey(t: Tables, key: string): Statement {
  return t.syntax.upsert({
    table: t.limitKey,
    key: ['limit_key'],
    columns: ['limit_key', 'paused'],
    rows: values([[key, false]]),
    overwrite: [],
    merge: stored => sql`paused = ${stored('paused')}`,
  });
}

/** For the update that starts one job: whether its limit key allows that, and its `keep` (see `keepOfStarted`). */
export function keyRuleOf(t: Tables, dialect: KeyFragments, start: Start): { mayStart: Statement; keep: Statement } {
  const { lockedKey, scopeHash, id, now } = start;
  if (lockedKey === undefined) {
    return { mayStart: sql`coalesce(limit_key, '') = ''`, keep: sql`keep` };
  }
  if (lockedKey.limit === null) {
    return { mayStart: sql`(limit_key = ${lockedKey.key}) is true`, keep: sql`keep` };
  }

  const anyLane = { queue: '', name: '', version: '', priority: 0 };
  const row = { ...laneRow(anyLane, lockedKey.limit), limit_key: lockedKey.key };
  const limits = sql`(${effectiveLimits(t, dialect.rows([row], { ...laneTypes, limit_key: 'varchar' }))}) l`;
  const isFirst = ofFirstJob(t, sql`j.scope_hash = ${scopeHash} and j.id = ${id}`);

  return {
    mayStart: sql`(limit_key = ${lockedKey.key}) is true and exists (
      select 1 from ${limits} where ${keyRoom(t, dialect, now)} > 0 and (not l.is_ordered or ${isFirst})
    )`,
    keep: sql`case when (select l.max_starts from ${limits}) is null then keep end`,
  };
}
