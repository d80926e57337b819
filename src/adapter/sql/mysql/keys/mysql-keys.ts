import { holdingStates } from '../../../../core/job/states.ts';
import type { KeyStatements } from '../../claims/key-statements.ts';
import type { LaneKey } from '../../claims/conditions.ts';
import { sweptKeys } from '../../claims/keyed.ts';
import { numberOrNull } from '../../job-row.ts';
import { isConfigured } from '../../limit-keys.ts';
import { Raw, sql, type Row } from '../../statement.ts';
import { joined } from '../../syntax.ts';
import { byPrimaryKey, hasKeyOf, isOneOfJobs } from '../by-key.ts';
import { deleteByKey } from '../mysql-syntax.ts';
import { readLatest } from '../read-latest.ts';
import { claimKeys, lockKeys } from './claim-keys.ts';
import { dueJobs, nextKeys, queuedIn, unionOfRanges } from './ranges.ts';
import { firstJobOf, nthNewestStarts, oldestIn, readKeys } from './read-keys.ts';
import { scanKeys } from './scan-keys.ts';

export const mysqlKeys: KeyStatements = {
  scanKeys: (t, scan) => run => scanKeys(run, t, scan),
  sweepLanes: (t, lanes, jobs, now) => {
    const swept = lanes.map(({ lane, from }, index) => {
      return sql`${dueJobs(t, index, lane, now, from)} order by j.next_run_at, j.created_at limit ${jobs}`;
    });
    return sweptKeys(sql`(${unionOfRanges(swept)}) as j`, new Raw('j.lane'));
  },
  lockKeys,
  claimJobs: ({ write, tables }, claim) => write(run => claimKeys(run, tables, claim)),

  // Without a range on `created_at`, the server would read the key's jobs forwards and sort them.
  newestOfLimitKeys: (t, keys) =>
    readLatest(lock => {
      const newest = (key: string) => (state: string) => sql`
        select limit_key, created_at from ${t.job} force index (durable_job_key_order)
        where state = ${state} and limit_key = ${key} and created_at >= 0 order by created_at desc limit 1 ${lock}
      `;
      return unionOfRanges(keys.flatMap(key => holdingStates.map(newest(key))));
    }),

  keyStates: (t, keys, until) => async run => {
    const rows = await run(
      readKeys(
        t,
        keys.map(key => ({ key })),
        true,
      ),
    );
    const attempts = await run(sql`
      select a.limit_key, j.name, j.version, coalesce(a.ended_at, a.started_at) as at
      from (${nthNewestStarts(t, [{ keys, n: 1, after: -1, until }])}) as a
      straight_join ${t.job} j ${byPrimaryKey} on j.scope_hash = a.scope_hash and j.id = a.job_id
    `);
    const lasts = new Map(attempts.map(({ limit_key: key, name, version, at }) => [key, [name, version, Number(at)]]));

    return keys.map((key, index) => ({
      limit_key: key,
      ...stateOf(rows[index]!),
      last_attempt: lasts.get(key) ?? null,
    }));
  },
  nthNewestStarts,

  dueKeys: (t, lanes, now, limit) => async run => {
    const oldest = lanes.map(
      (lane, index) => sql`${dueJobs(t, index, lane, now)} order by j.next_run_at limit ${limit}`,
    );
    const ranges = lanes.map((lane, index) => ({ index, lane, after: null }));

    return [
      ...(await run(sql`select * from (${unionOfRanges(oldest)}) as oldest`)),
      ...(await run(nextKeys(t, ranges, limit))),
    ]
      .map(job => ({ ...job, first_due_at: Number(job.next_run_at) }))
      .filter(job => job.first_due_at <= now);
  },

  countBeforeInKey: (t, scopeHash, id, now, upTo) => async run => {
    const [own] = await run(sql`
      select queue, name, version, priority, limit_key, next_run_at, created_at from ${t.job} j ${byPrimaryKey}
      where ${isOneOfJobs([[scopeHash, id]])} and state = 'queued' and next_run_at <= ${now}
    `);
    if (own === undefined) {
      return [];
    }

    const position = [Number(own.next_run_at), Number(own.created_at)];
    return run(sql`
      select count(*) as count from (
        select 1 ${queuedIn(t, own as unknown as LaneKey, 'key_claim')} and j.limit_key = ${own.limit_key as string}
          and ${t.syntax.compare(['j.next_run_at', 'j.created_at'], '<', position)}
        limit ${upTo}
      ) as counted
    `);
  },

  // A key that gets a job in the meantime loses only its row, which the next claim inserts again.
  deleteUnusedKeys: (t, after, last) => async run => {
    const holders = holdingStates.map(state => oldestIn(t, state, new Raw('1')));
    const unused = await run(sql`
      select limit_key from ${t.limitKey} k ${byPrimaryKey}
      where limit_key > ${after} and limit_key <= ${last} and not ${isConfigured} and coalesce(${joined(holders, ', ')}) is null
      for update skip locked
    `);

    return unused.length === 0 ? [] : run(deleteByKey(t.limitKey, hasKeyOf(['limit_key'], unused)));
  },

  predicates: {
    isConfigured: new Raw(
      '(paused = 1 or (paused = 0 and (max_running is not null or (max_running is null and max_starts is not null))))',
    ),
    isRunning: new Raw(`j.state = 'running'`),
    // The index has all attempts, and those without a key must count towards the limit of a scan.
    isIndexedStart: new Raw('1 = 1'),
  },
};

function stateOf(row: Row): Row {
  const first = firstJobOf(row);
  const limits = [row.paused, row.max_running, row.max_starts, row.period_ms].map(numberOrNull);

  return {
    running: row.running,
    settings: row.has_row ? [...limits, row.changed_by, numberOrNull(row.updated_at)] : null,
    first_job: first && [first.scope, first.id, first.queue, first.name, first.version, first.state, first.next_run_at],
  };
}
