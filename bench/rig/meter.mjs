import { sum } from '../measure/numbers.mjs';
import { serverCpu } from '../measure/processes.mjs';

const statementsOfRole = `
  select query, calls, rows, shared_blks_hit + shared_blks_read as buffers, wal_bytes as wal, total_exec_time as ms
  from pg_stat_statements where userid = $1::regrole order by buffers desc`;
/** PostgreSQL lists its own checks of deferred foreign keys as if the client had sent them. */
const foreignKeyCheck = /^SELECT \S+ FROM ONLY /;

/** The machine's monotonic clock in ms, which the hosts also use. */
export const now = () => Number(process.hrtime.bigint()) / 1e6;

/** Returns what `work` cost per job. Statements, buffers and WAL are those of `role`, on PostgreSQL only. */
export async function meter({ database, role, hosts, jobs, listsStatements }, work) {
  await Promise.all([database.sql?.('select pg_stat_statements_reset()'), ...hosts.map(host => host.call('reset'))]);
  const cpuBefore = serverCpu(database.pid);
  const startedAt = now();
  await work();
  const endedAt = now();
  const serverSeconds = serverCpu(database.pid) - cpuBefore;

  const [rows, ...reports] = await Promise.all([
    database.sql?.(statementsOfRole, [role]),
    ...hosts.map(host => host.call('report')),
  ]);
  const done = jobs ?? sum(reports, report => report.done);
  if (done === 0) throw new Error('No job was measured.');
  if (listsStatements && rows) listStatements(rows, done);
  const perJob = valueOf => (rows ? sum(rows, valueOf) / done : NaN);

  return {
    done,
    reports,
    startedAt,
    endedAt,
    statements: perJob(row => (foreignKeyCheck.test(row.query) ? 0 : row.calls)),
    notifications: perJob(row => (row.query.startsWith('select pg_notify') ? row.calls : 0)),
    renewals: perJob(row => (/set\s+lease_until/.test(row.query) ? row.calls : 0)),
    buffers: perJob(row => row.buffers),
    wal: perJob(row => row.wal),
    serverMicros: (1e6 * serverSeconds) / done,
    nodeMicros: (1e6 * sum(reports, report => report.cpu)) / done,
  };
}

/** Prints the statements that read the most buffers, and those that are sent often. */
function listStatements(rows, done) {
  console.error(`  ${done} jobs`);
  for (const row of rows.filter(({ calls }, index) => index < 3 || calls > done / 4)) {
    const perCall = name => (row[name] / row.calls).toFixed(1);
    const cost = `${perCall('rows')} rows, ${perCall('buffers')} buffers, ${perCall('wal')} B, ${perCall('ms')} ms`;
    console.error(`    ${row.calls} × (${cost}) ${row.query.replaceAll(/\s+/g, ' ').slice(0, 80)}`);
  }
}
