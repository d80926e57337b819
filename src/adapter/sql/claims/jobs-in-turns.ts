import { Raw, sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import {
  effectiveLimits,
  isInLane,
  isQueuedInLane,
  keyRoom,
  laneRow,
  laneTypes,
  ofFirstJob,
  opaqueTime,
} from './key-room.ts';
import type { KeyClaim, KeyFragments } from './key-statements.ts';
import { isStartable, queueMayStart } from './may-start.ts';
import { andSuspicionAtMost } from './suspicion-at-most.ts';

const types = { ...laneTypes, limit_key: 'varchar', turn: 'integer', has_queue_limit: 'boolean' } as const;

/**
 * The steps of a claim that choose its jobs: the first job of each key, then the second of each, as far as the keys have
 * room. A key's jobs in several lanes share its room, and the one that has been due longest comes first. The step `due`
 * has each job's `row_id`.
 *
 * @param isLocked whether this transaction holds the lock of the key `l`
 */
export function jobsInTurns(t: Tables, dialect: KeyFragments, claim: KeyClaim, isLocked: Statement): Statement {
  const { keys, now, depth, maxSuspicion } = claim;
  const { rowId } = dialect;
  const rows = keys.map(({ key, lane }, turn) => {
    return { ...laneRow(lane, lane.limit), limit_key: key, turn, has_queue_limit: lane.hasConcurrencyLimit };
  });
  const isDue = sql`j.next_run_at <= ${opaqueTime(now)} and ${isStartable('j')} ${andSuspicionAtMost(maxSuspicion)}`;
  const lock = (where: Statement, limit: number) => sql`
    select j.${rowId} as row_id, j.next_run_at, j.created_at, l.limit_key, l.turn, l.room
    from keys l ${dialect.joinJobs(t, { where, orderBy: sql`j.next_run_at, j.created_at`, limit, atMost: Math.max(limit, 500), locks: true })}
  `;
  const firstOfOrdered = sql`
    j.${rowId} = case when l.is_ordered and l.room > 0 then ${ofFirstJob(t, sql`j.${rowId}`)} end
    and (${isInLane} and j.state = 'queued' and ${isDue}) is true
  `;
  const dueLongest = sql`
    j.limit_key = case when not l.is_ordered and l.room > 0 then l.limit_key end and ${isQueuedInLane} and ${isDue}
  `;

  return sql`
    keys as ${t.syntax.materialized} (
      select l.*, ${keyRoom(t, dialect, now)} as room
      from (${effectiveLimits(t, dialect.rows(rows, types))}) l
      where ${isLocked} and ${queueMayStart(t, new Raw('l.queue'), new Raw('l.has_queue_limit'))}
    ),
    candidates as (
      ${lock(dueLongest, depth)}
      ${keys.some(({ lane }) => lane.limit.ordered) ? sql`union all ${lock(firstOfOrdered, 1)}` : sql``}
    ),
    due as (
      select row_id
      from (
        select c.*, row_number() over (partition by c.limit_key order by c.next_run_at, c.created_at) as nth
        from candidates c
      ) ranked
      where nth <= room
      order by nth, turn
      limit (select cast(${claim.limit} as integer))
    )
  `;
}

/** The `keep` of a job that `jobsInTurns` has chosen. A rate limit counts attempt rows, so they must be kept. */
export const keepOfStarted = sql`case when limit_key in (select k.limit_key from keys k where k.max_starts is not null) then null else keep end`;
