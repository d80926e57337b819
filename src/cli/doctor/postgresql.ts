import type { PgClient } from '../../adapter/drivers/pg.ts';
import type { Invocation } from '../commands/command.ts';
import { withClient } from '../orm/database.ts';
import { formatDuration } from '../output/format.ts';
import { queryRows, type Check, type Finding } from './check.ts';
import { isLibraryTable } from './tables.ts';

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

async function maxConnectionsOf({ shown }: Invocation): Promise<number> {
  const executors = await shown.executors();
  return executors.reduce((sum, { concurrency }) => sum + (concurrency ?? defaultConcurrency) + extraConnections, 0);
}

const channel = 'mikro_orm_jobs_doctor';
const timeoutMs = 2000;

/** Executors learn of new jobs through NOTIFY, which a pooler in transaction mode doesn't forward. */
export const pooler: Check = {
  name: 'notifications arrive',
  on: 'postgresql',
  run: async invocation => {
    const isDelivered = await withClient(invocation.orm, async client => {
      const { rows } = await client.query('select pg_backend_pid() as pid');
      return rows[0]!.pid === client.processID || receivesNotification(client, invocation);
    });

    return isDelivered !== false
      ? []
      : [
          {
            level: 'risky',
            problem: "A connection pooler doesn't forward notifications, so new jobs wait until an executor polls.",
            remedy: ["Bypass the pooler: new Jobs({ orm, notifications: { connectionString: 'postgresql://…' } })"],
          },
        ];
  },
};

async function receivesNotification(client: PgClient, { terminal }: Invocation): Promise<boolean> {
  const received = new AbortController();
  client.on('notification', () => received.abort());
  await client.query(`listen ${channel}`);
  await client.query(`notify ${channel}`);
  // Run another query: the client reads pending notifications along with a response.
  await client.query('select 1');
  await terminal.wait(timeoutMs, received.signal);
  await client.query(`unlisten ${channel}`);

  return received.signal.aborted;
}

/** A table is reported only if its dead rows exceed both this number and its live rows. */
const maxNormalDeadRows = 10_000;

export const deadRows: Check = {
  name: 'few dead rows',
  on: 'postgresql',
  run: async invocation => {
    const bloated = await queryRows<{ name: string; dead: string | number; live: string | number }>(
      invocation,
      `select t.oid::regclass::text as name, s.n_dead_tup as dead, s.n_live_tup as live
       from pg_stat_user_tables s join pg_class t on t.oid = s.relid
       where s.n_dead_tup > greatest(s.n_live_tup, ${maxNormalDeadRows}) and ${isLibraryTable(invocation.orm)}`,
    );

    return bloated.map(({ name, dead, live }): Finding => {
      const [d, l] = [dead, live].map(count => Number(count).toLocaleString('en'));
      return {
        level: 'risky',
        problem: `${name} has ${d} dead rows and ${l} live rows.`,
        remedy: [`vacuum analyze ${name}`],
      };
    });
  },
};
