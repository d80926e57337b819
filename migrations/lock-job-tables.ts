import { InvalidOptionError } from '../src/core/basics/errors.ts';

/** The tables that upgrades alter. */
const alteredTables = ['durable_job', 'durable_job_attempt', 'durable_outbox_message', 'durable_recurring_job'];

/**
 * Returns a PostgreSQL statement that locks the library's tables for an upgrade beside a running application. Make it the first
 * statement of a generated migration that alters them: `this.addSql(lockJobTables())`. The shipped migrations do this themselves.
 * Other databases reject the statement.
 *
 * Each lock attempt blocks other sessions for at most 0.8 s. After a failed one, it waits without blocking until the
 * conflicting transactions have ended. It fails with SQLSTATE 55P03 after 10 minutes, or as soon as it would have to wait while
 * an earlier statement of its transaction blocks another session.
 *
 * @param schema the schema of the tables. By default the `search_path` decides.
 * @throws InvalidOptionError if `schema` is not a non-empty string
 */
export function lockJobTables(schema?: string): string {
  if (schema !== undefined && (typeof schema !== 'string' || schema === '')) {
    throw new InvalidOptionError('schema', 'be a schema name, or be omitted', schema);
  }

  return lockTables(alteredTables, schema);
}

/**
 * The statement that must precede these, or none if they only create new tables.
 *
 * @param sharesTransaction whether later migrations run in the same transaction. Then it locks their tables too, because they
 *   can't wait for them without blocking the application.
 */
export function lockTablesFor(
  statements: readonly string[],
  schema: string | undefined,
  sharesTransaction: boolean,
): string[] {
  const changed = statements.flatMap(sql => /^(?:alter|drop) table .*?"(durable_\w+)"(?!\.)/.exec(sql)?.[1] ?? []);
  const tables = new Set([...(sharesTransaction ? alteredTables : []), ...changed]);

  return changed.length === 0 ? [] : [lockTables([...tables], schema)];
}

/**
 * - SHARE UPDATE EXCLUSIVE blocks neither reads nor writes. Waiting for it cancels an autovacuum, which a short try would not.
 * - A try ends before `deadlock_timeout`, so a transaction that takes the tables in another order isn't aborted as a deadlock.
 * - The exception block releases what a failed try has locked. The next try starts with the table that was busy.
 * - Where busy transactions take the tables in both orders, some always slip in while a try waits. Between two tries, NOWAIT
 *   looks for a moment in which all tables are free.
 */
function lockTables(tables: readonly string[], schema: string | undefined): string {
  const prefix = schema === undefined ? '' : `"${schema.replaceAll('"', '""')}".`;
  const names = tables.map(table => `'${prefix.replaceAll("'", "''")}"${table}"'`).join(', ');

  return `do $lock_job_tables$
    declare
      tables regclass[] := array_remove(array(select to_regclass(name) from unnest(array[${names}]) name), null);
      own_timeout text := current_setting('lock_timeout');
      try_length interval := 0.8 * least(interval '1 s', current_setting('deadlock_timeout')::interval);
      deadline timestamptz := clock_timestamp() + interval '10 minutes';
      try_end timestamptz;
      target regclass;
      holders text[];
    begin
      foreach target in array tables loop
        execute format('lock table %s in share update exclusive mode', target);
      end loop;

      loop
        begin
          try_end := clock_timestamp() + try_length;
          foreach target in array tables loop
            perform set_config('lock_timeout', greatest(1, extract(epoch from try_end - clock_timestamp()) * 1000)::int::text, true);
            execute format('lock table %s in access exclusive mode', target);
          end loop;
          perform set_config('lock_timeout', own_timeout, true);
          return;
        exception when lock_not_available or deadlock_detected then
          tables := target || array_remove(tables, target);
        end;

        holders := array(
          select virtualtransaction from pg_locks
          where granted and relation = any (tables::oid[]) and pid is distinct from pg_backend_pid()
            and database = (select oid from pg_database where datname = current_database())
        );
        loop
          if exists (
            select from pg_locks
            where not granted and mode <> 'ShareUpdateExclusiveLock' and pg_backend_pid() = any (pg_blocking_pids(pid))
          ) then
            raise lock_not_available using message = format(
              'Cannot wait for table %s, because an earlier statement of this transaction blocks other sessions. Run this migration on its own.', target);
          elsif clock_timestamp() > deadline then
            raise lock_not_available using message = format(
              'Could not lock table %s within 10 minutes. End the long transactions that use it (see pg_stat_activity), and migrate again.', target);
          end if;

          perform pg_sleep(0.5);
          exit when not exists (select from pg_locks where virtualtransaction = any (holders));
        end loop;

        for sample in 1..1000 loop
          begin
            execute format('lock table %s in access exclusive mode nowait', array_to_string(tables, ', '));
            return;
          exception when lock_not_available then
            perform pg_sleep(0.001);
          end;
        end loop;
      end loop;
    end
  $lock_job_tables$`;
}
