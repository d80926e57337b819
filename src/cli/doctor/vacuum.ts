import { formatDuration } from '../output/format-time.ts';
import { queryRows, type Check, type Finding } from './check.ts';
import { isLibraryTable } from './tables.ts';

/** Dead rows that vacuum can't remove slow down the query with which workers claim jobs. */
export const vacuum: Check = {
  name: 'nothing holds back vacuum',
  on: 'postgresql',
  run: async invocation => {
    const open = await queryRows<{ pid: number; who: string; state: string; seconds: string | number }>(
      invocation,
      `select pid, coalesce(nullif(application_name, ''), usename, 'unknown') as who, coalesce(state, '') as state,
         extract(epoch from clock_timestamp() - xact_start) as seconds
       from pg_stat_activity
       where backend_xmin is not null and xact_start < clock_timestamp() - interval '5 minutes' and pid <> pg_backend_pid()
       order by xact_start limit 3`,
    );
    const prepared = await queryRows<{ gid: string }>(
      invocation,
      `select quote_literal(gid) as gid from pg_prepared_xacts where prepared < clock_timestamp() - interval '5 minutes' limit 3`,
    );
    const slots = await queryRows<{ name: string }>(
      invocation,
      `select quote_literal(slot_name) as name from pg_replication_slots where not active and (xmin is not null or catalog_xmin is not null)`,
    );

    return [
      ...open.map(({ pid, who, state, seconds }) => {
        const since = `has been open for ${formatDuration(Number(seconds) * 1000)} (${who}, ${state}, pid ${pid})`;
        return vacuumBlocker(`A transaction ${since}.`, `select pg_terminate_backend(${pid})`);
      }),
      ...prepared.map(({ gid }) =>
        vacuumBlocker(`Prepared transaction ${gid} was never committed or rolled back.`, `rollback prepared ${gid}`),
      ),
      ...slots.map(({ name }) => {
        return vacuumBlocker(`Replication slot ${name} is inactive.`, `select pg_drop_replication_slot(${name})`);
      }),
    ];
  },
};

function vacuumBlocker(problem: string, remedy: string): Finding {
  return { level: 'risky', problem: `${problem} It prevents vacuum from removing dead rows.`, remedy: [remedy] };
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
