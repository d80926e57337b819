import type { DatabaseSetup, DescribedRow } from '../dialect.ts';
import { prepared, Raw, sql, values, type Run } from '../statement.ts';
import type { TableName } from '../tables.ts';

/** SQLite has no privileges, so none is denied. */
export function describeTables(tables: readonly TableName[]) {
  return sql<DescribedRow>`
    with sought(name) as (${values(tables.map(({ name }) => [name]))})
    select sought.name, (select group_concat(c.name) from pragma_table_info(sought.name) c) as columns, null as denied
    from sought
  `;
}

/**
 * Runs one of the library's transactions with a busy timeout of 10 ms, after which it fails and is retried.
 * better-sqlite3 waits for locks synchronously, so the usual five seconds would block the event loop. The application
 * shares the connection, so the setting is restored before the transaction ends and releases the connection.
 *
 * In rollback-journal mode a commit waits for readers, so it is issued here, under the short timeout, and the driver
 * then commits an empty transaction. In that mode reads wait for writers, so they also run through this function.
 */
export async function withShortBusyTimeout<T>(
  run: Run,
  work: (run: Run) => Promise<T>,
  { hasWaitingCommit, hasBusyTimeout }: DatabaseSetup,
): Promise<T> {
  if (!hasBusyTimeout) {
    return work(run);
  }

  const before = await busyTimeoutOf(run);
  await run(setBusyTimeout(10));
  try {
    const result = await work(run);
    if (hasWaitingCommit) {
      await run(sql`commit`);
      await run(sql`begin`);
    }

    return result;
  } finally {
    await run(setBusyTimeout(before));
  }
}

/** A remote libSQL database refuses the pragma. Its server does the waiting for locks. */
export async function canSetBusyTimeout(run: Run): Promise<boolean> {
  try {
    await run(setBusyTimeout(await busyTimeoutOf(run)));
    return true;
  } catch {
    return false;
  }
}

async function busyTimeoutOf(run: Run): Promise<number> {
  const [row] = await run(prepared(sql`pragma busy_timeout`));

  return Number(Object.values(row ?? {})[0] ?? 0);
}

function setBusyTimeout(ms: number) {
  return prepared(sql`pragma busy_timeout = ${new Raw(String(ms))}`);
}
