import type { Invocation } from '../commands/command.ts';
import { queryRows } from './check.ts';
import { isLibraryTable } from './tables.ts';

/** Ids of transactions that committed shortly before and after a point in time. They date other ids and snapshots. */
export interface IdsAround {
  readonly before: readonly number[];
  readonly after: readonly number[];
}

/** Rows that record when they were written. An index covers each `where` and `time`. */
const sources = [
  { table: 'durable_job', where: `state = 'succeeded'`, time: 'finished_at', writtenWithinMs: 0 },
  { table: 'durable_inbox_message', where: `state = 'processed'`, time: 'finished_at', writtenWithinMs: 0 },
  { table: 'durable_outbox_message', where: `state = 'sent'`, time: 'finished_at', writtenWithinMs: 0 },
  // The only trace of jobs with `keep: 'nothing'`. A period lasts five minutes, and is written once a minute.
  { table: 'durable_job_statistics', where: 'true', time: 'since', writtenWithinMs: 420_000 },
] as const;

/** A frozen row keeps its `xmin`, which can't be compared once the ids have wrapped around. So older rows are ignored. */
const maxRowAgeMs = 86_400_000;

/**
 * PostgreSQL stores no time for a transaction id or a snapshot, so this reads the `xmin` of the library's rows, at two
 * index lookups per table.
 */
export async function idsAround(invocation: Invocation, atMs: number, nowMs: number): Promise<IdsAround> {
  const tables = await queryRows<{ relname: string; name: string }>(
    invocation,
    `select t.relname, t.oid::regclass::text as name from pg_class t where ${isLibraryTable(invocation.orm)}`,
  );
  const results = await Promise.allSettled(
    sources.flatMap(({ table, where, time, writtenWithinMs }) => {
      const name = tables.find(({ relname }) => relname === table)?.name;
      const first = (fromMs: number, toMs: number, order: 'asc' | 'desc') => `
        select xmin::text from ${name}
        where ${where} and ${time} between ${Math.round(fromMs * 1000)} and ${Math.round(toMs * 1000)}
        order by ${time} ${order} limit 1`;

      return name === undefined
        ? []
        : queryRows<Record<keyof IdsAround, string | null>>(
            invocation,
            `select (${first(atMs - maxRowAgeMs, atMs - writtenWithinMs, 'desc')}) as before,
               (${first(atMs, nowMs, 'asc')}) as after`,
          );
    }),
  );
  // Other checks report a table that is locked or can't be read. It must not hide what holds back vacuum.
  const rows = results.flatMap(result => (result.status === 'fulfilled' ? result.value : []));
  const idsOf = (side: keyof IdsAround) => rows.flatMap(row => (row[side] === null ? [] : Number(row[side])));

  return { before: idsOf('before'), after: idsOf('after') };
}

/** Negative if transaction id `a` is older than `b`. The ids have 32 bits, and wrap around. */
export function compareIds(a: number, b: number): number {
  return (a - b) | 0;
}
