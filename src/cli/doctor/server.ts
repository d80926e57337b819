import type { Invocation } from '../commands/command.ts';
import { formatDuration } from '../output/format-time.ts';
import { queryRows, type Check, type Finding } from './check.ts';

/** The default `clockSkew` of executors (workers): how much difference between clocks they tolerate. */
const clockSkewMs = 5000;
/** The database connections that an executor uses beyond one per concurrent job, including the one for LISTEN. */
const extraConnections = 3;
const defaultConcurrency = 8;

export const standby: Check = {
  name: 'the primary server',
  on: ['postgresql', 'mysql'],
  run: async invocation => {
    const [row] = await queryRows<{ readonly is_standby: boolean | number }>(invocation, {
      postgresql: 'select pg_is_in_recovery() as is_standby',
      mysql: `select concat(@@global.read_only) not in ('0', 'OFF') as is_standby`,
    });
    return row!.is_standby
      ? [{ level: 'broken', problem: 'The server is a read-only standby. Connect to the primary.' }]
      : [];
  },
};

export const clock: Check = {
  name: 'clocks',
  on: ['postgresql', 'mysql'],
  run: async invocation => {
    const { terminal } = invocation;
    await queryRows(invocation, 'select 1');
    const before = terminal.now();
    const [row] = await queryRows<{ readonly now: string | number }>(invocation, {
      postgresql: 'select extract(epoch from clock_timestamp()) * 1000 as now',
      mysql: `select timestampdiff(microsecond, '1970-01-01', utc_timestamp(6)) / 1000 as now`,
    });
    const halfWay = (before + terminal.now()) / 2;
    const skew = Math.abs(Number(row!.now) - halfWay);

    return skew <= clockSkewMs
      ? []
      : [
          {
            level: 'risky',
            problem: `The clock skew between this machine and the database is ${formatDuration(skew)}. By default, executors tolerate 5 s.`,
            remedy: ['Synchronize the clocks (NTP), or raise the executor options `clockSkew` and `lease`.'],
          },
        ];
  },
};

/**
 * Reads the settings as the application sees them: on the writable connection, because the CLI changes settings on its
 * read-only one.
 */
export const settings: Check = {
  name: 'settings of the database',
  on: 'postgresql',
  run: async invocation => {
    const rows = await queryRows<{ readonly name: string; readonly setting: string }>(
      await invocation.connectWritable(),
      `select name, setting from pg_settings
       where name in ('statement_timeout', 'idle_in_transaction_session_timeout', 'autovacuum')`,
    );
    const valueOf = (name: string) => rows.find(row => row.name === name)?.setting ?? '0';
    const isShort = (name: string) => Number(valueOf(name)) > 0 && Number(valueOf(name)) < 5000;

    return [
      ...(['statement_timeout', 'idle_in_transaction_session_timeout'] as const)
        .filter(isShort)
        .map((name): Finding => {
          return {
            level: 'risky',
            problem: `${name} is ${valueOf(name)} ms, which can abort executors' statements and transactions under load.`,
            remedy: [`alter role current_user set ${name} = '30s'`],
          };
        }),
      ...(valueOf('autovacuum') === 'off'
        ? [
            {
              level: 'risky' as const,
              problem: 'autovacuum is off, so the job tables bloat and queries slow down.',
              remedy: ['alter system set autovacuum = on; select pg_reload_conf()'],
            },
          ]
        : []),
    ];
  },
};

export const connections: Check = {
  name: 'enough connections',
  on: ['postgresql', 'mysql'],
  run: async invocation => {
    const [row] = await queryRows<{ readonly available: number }>(invocation, {
      postgresql: `select current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int as available`,
      mysql: 'select @@max_connections as available',
    });
    const needed = await maxConnectionsOf(invocation);
    const available = Number(row!.available);

    return needed <= available
      ? []
      : [
          {
            level: 'risky',
            problem: `Executors may use up to ${needed} connections in total, but the server allows ${available} across all clients.`,
            remedy: ['Lower `concurrency` or the pool size of your executors, or raise max_connections.'],
          },
        ];
  },
};

async function maxConnectionsOf({ jobs }: Invocation): Promise<number> {
  const executors = await jobs.admin.executors();
  return executors.reduce((sum, { concurrency }) => sum + (concurrency ?? defaultConcurrency) + extraConnections, 0);
}
