import { isRealKey } from '../../../../core/job/limit.ts';
import type { KeyClaim, ProposedKey } from '../../claims/key-statements.ts';
import { andSuspicionAtMost, isStartable, queueMayStart } from '../../claims/conditions.ts';
import { byClaimOrder } from '../../job-row.ts';
import { list, Raw, sql, type Row, type Run } from '../../statement.ts';
import type { Tables } from '../../tables.ts';
import { byPrimaryKey, isOneOfJobs, jobKeysOf } from '../by-key.ts';
import { keyOfRowId, mayStart, startedColumns, startJobs } from '../claims/start-jobs.ts';
import { isQueuedIn, queuedIn, unionOfRanges } from './ranges.ts';
import { readRooms } from './read-keys.ts';

/**
 * Inserts the missing rows, in key order so that two claims can't deadlock, and locks the rows. A row that was pruned in
 * the meantime isn't locked. The insert leaves out the rows that it can see, because it would wait for their locks.
 */
export async function lockKeys(run: Run, t: Tables, keys: readonly ProposedKey[]): Promise<ProposedKey[]> {
  const real = keys.filter(({ key }) => isRealKey(key));
  const missing = real.filter(({ hasRow }) => !hasRow).map(({ key }) => [key]);
  if (missing.length > 0) {
    await run(sql`
      insert into ${t.limitKey} (limit_key, paused)
      select k.column1, false from (${t.syntax.rows(missing)}) as k left join ${t.limitKey} o on o.limit_key = k.column1
      where o.limit_key is null order by k.column1
      on duplicate key update paused = ${t.limitKey}.paused
    `);
  }

  const lock = sql`
    select limit_key from ${t.limitKey} ${byPrimaryKey} where limit_key in (${list(real.map(({ key }) => key))}) for update skip locked
  `;
  const locked = new Set((real.length === 0 ? [] : await run(lock)).map(row => row.limit_key));

  return keys.filter(({ key }) => !isRealKey(key) || locked.has(key));
}

/** The rule of `jobsInTurns`: the first job of each key, then the second of each, as far as the keys have room. */
export async function claimKeys(run: Run, t: Tables, claim: KeyClaim): Promise<Row[]> {
  const { keys, now, depth } = claim;
  const rooms = await readRooms(
    run,
    t,
    keys.map(({ key, lane }) => ({ key, limit: lane.limit })),
    now,
  );
  const queries = keys.flatMap(({ key, lane }, turn) => {
    const { room, limit, first } = rooms[turn]!;
    const jobs = limit.ordered
      ? sql`from ${t.job} j ${byPrimaryKey} where ${isOneOfJobs(first ? [keyOfRowId(first.row_id as string)] : [])} and ${isQueuedIn(lane)}`
      : queuedIn(t, lane, 'key_claim');
    const lock = sql`
      select ${turn} as turn, j.scope_hash, j.id, j.priority, j.next_run_at, j.created_at ${jobs}
        and j.limit_key = ${key} and j.next_run_at <= ${now} and ${isStartable('j')} ${andSuspicionAtMost(claim.maxSuspicion)}
      order by j.next_run_at, j.created_at limit ${Math.min(room, depth)} for update skip locked
    `;
    return room > 0 ? [lock] : [];
  });

  const counts = new Map<string, number>();
  const chosen = (queries.length === 0 ? [] : await run(unionOfRanges(queries)))
    .sort(byClaimOrder)
    .map(job => {
      const turn = Number(job.turn);
      const nth = (counts.get(keys[turn]!.key) ?? 0) + 1;
      counts.set(keys[turn]!.key, nth);
      return { job, turn, nth };
    })
    .filter(({ turn, nth }) => nth <= rooms[turn]!.room)
    .sort((a, b) => a.nth - b.nth || a.turn - b.turn)
    .slice(0, claim.limit)
    .map(({ job }) => job);
  const read = sql`
    select ${startedColumns} from ${t.job} j ${byPrimaryKey}
    where ${isOneOfJobs(jobKeysOf(chosen))} and ${mayStart(t, claim)}
      and ${queueMayStart(t, new Raw('j.queue'), keys[0]!.lane.hasConcurrencyLimit)}
    for update
  `;
  const ratedKeys = keys.filter((_, turn) => rooms[turn]!.limit.rate !== null).map(({ key }) => key);

  return chosen.length === 0 ? [] : startJobs(run, t, await run(read), { ...claim, ratedKeys });
}
