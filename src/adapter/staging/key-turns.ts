import { settlesWithin } from '../../core/loops/waiting.ts';
import type { Tables } from '../sql/tables.ts';
import { recordOf, type DriverTransaction } from '../transactions/state/transaction-record.ts';

/**
 * How long one insert may hold up those behind it. It may be waiting for a lock of one of their transactions, and the
 * server can't detect a deadlock that includes a wait in this process.
 */
const maxTurnMs = 1000;

/** For each unique key hash whose insert is running, the functions that wake the inserts behind it. */
const linesByTables = new WeakMap<Tables, Map<string, Array<() => void>>>();

/**
 * Sends the inserts of a unique key to InnoDB one at a time. If two of them wait there for a transaction that has staged
 * the key and then rolls back, each gets a lock on the index gap, and they deadlock. Inserts of several keys don't wait.
 *
 * @param hashes the unique key hashes of the inserted jobs
 */
export async function insertInTurn<T>(
  tables: Tables,
  transaction: DriverTransaction,
  hashes: readonly string[],
  insert: () => Promise<T>,
): Promise<T> {
  const locked = (recordOf(transaction).shared.lockedKeys ??= new Set());
  const hash = hashes.length === 1 && !locked.has(hashes[0]!) ? hashes[0] : undefined;
  hashes.forEach(each => locked.add(each));
  if (hash === undefined) {
    return insert();
  }

  const lines = linesByTables.get(tables) ?? new Map<string, Array<() => void>>();
  linesByTables.set(tables, lines);
  const line = lines.get(hash) ?? [];
  if (lines.has(hash)) {
    await new Promise<void>(wake => line.push(wake));
    if (lines.get(hash) !== line) return insert();
  }
  lines.set(hash, line);

  const inserting = (async () => insert())();
  if ((await settlesWithin(inserting, maxTurnMs)) && line.length > 0) {
    line.shift()!();
  } else {
    lines.delete(hash);
    line.forEach(wake => wake());
  }

  return inserting;
}
