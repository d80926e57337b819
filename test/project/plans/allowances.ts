import { isMysql, type Driver } from '../../support/orm.ts';

interface Allowance {
  /** Matches `<step>: <statement>`. */
  readonly statement: RegExp;
  /** How many rows it may read, given the size of each kind of backlog and history. */
  readonly rows: (size: number) => number;
}

const runningOrAwaiting = (size: number) => size / 5;

/** Statements whose cost follows the size of one set by design. They still may not read the rest of the table. */
const allowances: readonly Allowance[] = [
  // With a retention per definition, pruning passes the jobs that stay longer in pages.
  { statement: /^pruning.*: select finished_at from .* offset/, rows: () => 10_000 },
  // Leases, recovery and counts by executor read the running jobs and their executors. The executors' concurrency bounds their number.
  { statement: /from durable_job j where j.state = running/, rows: size => 2 * runningOrAwaiting(size) },
  {
    statement: /count\(\*\) as count from durable_job where \? = \? and state = (running|awaiting)/,
    rows: size => 2 * runningOrAwaiting(size),
  },
  // The periodic sweep reads each awaiting job, its dependencies and its parents; PostgreSQL may scan the dependencies instead.
  {
    statement: /materialized \(select j.scope_hash, j.id from durable_job j where j.state = awaiting\)/,
    rows: size => 5 * runningOrAwaiting(size) + size,
  },
  // A lane is counted up to 10,000 due and 10,000 scheduled jobs.
  { statement: /: with lanes\(.* as counted/, rows: () => 30_000 },
  // Each state is counted up to 10,000 jobs, and so are the jobs of a scope, or those due later. state-counts.test.ts checks that bound.
  { statement: /: select \? as position, looked_at, matches from/, rows: () => 50_000 },
  { statement: /: select state, is_later, has_failed,/, rows: () => 20_000 },
  // For the pruner's default batch, a scan of tables this small is the cheapest plan. The last step checks that pruning scales.
  {
    statement:
      /^an executor: with (prunable as |chosen\(key_hash\)|chosen\(id\) as \(select id from durable_job_audit )/,
    rows: size => 3 * size,
  },
  // Setting jobs aside reads the first 1,000 of their lane, and each of them again to update it.
  { statement: /: with head as materialized/, rows: () => 2000 },
  // No index has the newest jobs of a state: they are searched 10,000 at a time, after a count of up to 5,000.
  { statement: /^bulk calls: select .*(created_at <= \? and created_at >=? \?| as few\b)/, rows: () => 10_000 },
  // No index has the unfinished receipts, so about the last 20,000 are read. A test of its own checks that bound.
  { statement: /: select consumer from \( ?select \* from durable_inbox_message where/, rows: () => 20_000 },
  // The failing messages are counted among all receipts if there are at most 10,000, and otherwise among those last ones.
  { statement: /^the dashboard: select message_id as part_end from durable_inbox_message /, rows: () => 10_001 },
  { statement: /: select count\(\*\) as failing, count\(is_waiting\)/, rows: () => 20_000 },
];

/** MySQL's counters include the rows of temporary tables, and the lookup of each running job's executor. */
const mysqlAllowances: readonly Allowance[] = [
  { statement: /from durable_job j where j.state = awaiting\)/, rows: size => 9 * runningOrAwaiting(size) },
  { statement: /from durable_job j where j.state = running/, rows: size => 3 * runningOrAwaiting(size) },
  { statement: /: select \? as queue, .* as counted/, rows: () => 60_000 },
  { statement: /^bulk calls: select .* as few_jobs/, rows: () => 20_000 },
];

export function allowedRows(driver: Driver, statement: string, size: number): number {
  return (
    [...(isMysql(driver) ? mysqlAllowances : []), ...allowances]
      .find(allowance => allowance.statement.test(statement))
      ?.rows(size) ?? 0
  );
}
