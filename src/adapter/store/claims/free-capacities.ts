import type { Session } from '../../sql/session.ts';
import type { Row } from '../../sql/statement.ts';
import type { SqlDialect } from '../../sql/dialect.ts';
import { countRunning } from '../../sql/queues.ts';

/**
 * The free capacity of each queue under its concurrency limit. Locks the queue rows, so the result holds until the
 * transaction ends. The count is a separate statement, because the locking statement's snapshot would miss commits made
 * during the lock wait.
 */
export async function freeCapacities(
  { tables, write }: Session,
  dialect: SqlDialect,
  queues: readonly string[],
): Promise<Map<string, number>> {
  const settings = await dialect.lockQueues(write, tables, queues);
  const counts = await write(countRunning(tables, queues));
  const running = new Map(counts.map(row => [row.name as string, Number(row.running)]));

  return new Map(settings.map(row => [row.name as string, freeCapacityOf(row, running.get(row.name as string) ?? 0)]));
}

function freeCapacityOf(settings: Row, running: number): number {
  if (settings.paused) {
    return 0;
  }

  return settings.max_running === null ? Infinity : Math.max(0, Number(settings.max_running) - running);
}
