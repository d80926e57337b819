import type { Invocation } from '../commands/command.ts';
import { formatDuration } from '../output/format.ts';
import { queryRows, type Check, type Finding } from './check.ts';
import { compareIds, idsAround, type IdsAround } from './transaction-ids.ts';

const maxHeldMs = 300_000;
const maxReported = 3;
const effect = 'It prevents vacuum from removing dead rows';

/**
 * Dead rows that vacuum can't remove slow down the query with which workers claim jobs. Vacuum keeps the rows that
 * these may still need: the transactions of this database, standbys with `hot_standby_feedback`, and the `xmin` of
 * replication slots. A transaction of another database counts only if it has written, because every snapshot here then
 * starts at its id.
 */
export const vacuum: Check = {
  name: 'nothing holds back vacuum',
  on: 'postgresql',
  run: async invocation => [
    ...(await longHolders(invocation)),
    ...(await preparedTransactions(invocation)),
    ...(await inactiveSlots(invocation)),
  ],
};

/** A session or a connected standby that holds a snapshot or a transaction id. */
interface Holder {
  readonly pid: number;
  readonly who: string;
  /** Null for a standby. */
  readonly database: string | null;
  readonly is_here: boolean | null;
  /** The oldest transaction id that it holds back. */
  readonly horizon: string;
  readonly has_snapshot: boolean;
  /** Whether `horizon` is the id of another open transaction, as it is for every snapshot taken since that one wrote. */
  readonly is_inherited: boolean;
  /** Null for a standby, and for a session of another role unless this one has `pg_read_all_stats`. */
  readonly open_ms: string | number | null;
  readonly state: string | null;
}

/**
 * Leaves out autovacuum workers, which have no role, a manual `vacuum`, which other vacuums ignore, and parallel
 * workers, whose leader is listed. A standby with a slot keeps its `xmin` in the slot instead of its session.
 */
const selectHolders = `
  with holder as (
    select pid, datname, backend_xid, backend_xmin, xact_start
    from pg_stat_activity
    where usesysid is not null and pid <> pg_backend_pid() and backend_type is distinct from 'parallel worker'
      and pid not in (select pid from pg_stat_progress_vacuum)
      and (backend_xid is not null or (backend_xmin is not null and (datname is null or datname = current_database())))
    union all
    select active_pid, null, null, xmin, null from pg_replication_slots where active and xmin is not null
  )
  select pid, coalesce(nullif(s.application_name, ''), s.usename, 'unknown') as who, s.state,
    h.datname as database, h.datname = current_database() as is_here,
    oldest.id::text as horizon, h.backend_xmin is not null as has_snapshot,
    exists (select from pg_stat_activity other where other.backend_xid = oldest.id and other.pid <> h.pid)
      or exists (select from pg_prepared_xacts where transaction = oldest.id) as is_inherited,
    extract(epoch from clock_timestamp() - h.xact_start) * 1000 as open_ms
  from holder h
  join pg_stat_activity s using (pid)
  cross join lateral (
    select id from (values (h.backend_xid), (case when h.datname <> current_database() then null else h.backend_xmin end)) ids (id)
    where id is not null order by age(id) desc limit 1
  ) oldest
  order by age(oldest.id) desc, h.xact_start`;

async function longHolders(invocation: Invocation): Promise<Finding[]> {
  const holders = await queryRows<Holder>(invocation, selectHolders);
  const suspects = holders.filter(({ open_ms, is_inherited }) =>
    open_ms === null ? !is_inherited : Number(open_ms) > maxHeldMs,
  );
  if (suspects.length === 0) {
    return [];
  }

  const [row] = await queryRows<{ now: string | number }>(
    invocation,
    'select extract(epoch from clock_timestamp()) * 1000 as now',
  );
  const now = Number(row!.now);
  const ids = await idsAround(invocation, now - maxHeldMs, now);
  const findings = suspects.filter(holder => hasOldHorizon(holder, ids)).map(findingFor);

  return (['risky', 'advice'] as const).flatMap(level =>
    findings.filter(finding => finding.level === level).slice(0, maxReported),
  );
}

/**
 * A holder without a start time needs evidence that its horizon is old. An old transaction is cleared by evidence that
 * its horizon is recent: under READ COMMITTED, each statement takes a new snapshot.
 */
function hasOldHorizon({ horizon, open_ms }: Holder, { before, after }: IdsAround): boolean {
  const isHeld = (id: number) => compareIds(Number(horizon), id) <= 0;

  return open_ms === null ? before.some(isHeld) : after.every(isHeld);
}

function findingFor({ pid, who, database, is_here, has_snapshot, open_ms, state }: Holder): Finding {
  const overLimit = `over ${formatDuration(maxHeldMs)}`;
  if (database === null) {
    return {
      level: 'advice',
      problem: `A standby with hot_standby_feedback has held a snapshot for ${overLimit} (${who}, pid ${pid}). ${effect}.`,
      remedy: ['Check the standby for a long query and for replication lag.'],
    };
  }

  const isVisible = open_ms !== null;
  // Exit codes are permanent, and deployments depend on them: only a visible transaction with a snapshot fails `doctor`.
  const level = isVisible && has_snapshot ? 'risky' : 'advice';
  const since = isVisible
    ? `has been open for ${formatDuration(Number(open_ms))} (${who}, ${state}, pid ${pid})`
    : `has been open for ${overLimit} (${who}, pid ${pid})`;
  if (!is_here) {
    return {
      level,
      problem: `A transaction that has written in database ${database} ${since}. ${effect} whenever a query is running in this database.`,
      remedy: ['Have its client commit or roll back.'],
    };
  }

  const terminate = `select pg_terminate_backend(${pid})`;
  return {
    level,
    problem: `A transaction ${since}. ${effect}.`,
    remedy: [
      isVisible ? terminate : `Let a dump or report finish. Otherwise, as its role or a superuser: ${terminate}`,
    ],
  };
}

async function preparedTransactions(invocation: Invocation): Promise<Finding[]> {
  const prepared = await queryRows<{ gid: string; database: string }>(
    invocation,
    `select quote_literal(gid) as gid, database from pg_prepared_xacts
     where prepared < clock_timestamp() - interval '${maxHeldMs} milliseconds' order by prepared limit ${maxReported}`,
  );

  return prepared.map(({ gid, database }) => ({
    level: 'risky',
    problem: `Prepared transaction ${gid} in database ${database} was never committed or rolled back. ${effect}.`,
    remedy: [`rollback prepared ${gid}`],
  }));
}

/** A logical slot has only a `catalog_xmin`, which doesn't affect ordinary tables. A lost slot holds back nothing. */
async function inactiveSlots(invocation: Invocation): Promise<Finding[]> {
  const slots = await queryRows<{ name: string; holds_rows: boolean }>(
    invocation,
    `select quote_literal(slot_name) as name, xmin is not null as holds_rows from pg_replication_slots
     where not active and (xmin is not null or catalog_xmin is not null) and wal_status is distinct from 'lost'`,
  );

  return slots.map(({ name, holds_rows }) => ({
    level: 'risky',
    problem: `Replication slot ${name} is inactive. ${holds_rows ? effect : 'The server keeps WAL and dead catalog rows for it'}.`,
    remedy: [
      'Start the standby, subscriber or connector that uses it.',
      `Only if that is gone permanently, because it can't resume without the slot: select pg_drop_replication_slot(${name})`,
    ],
  }));
}
