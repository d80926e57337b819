import type { Session } from '../adapter/sql/session.ts';
import { nextTurn } from '../core/loops/next-turn.ts';
import { PruneBatches } from '../core/loops/prune-batches.ts';
import type { Micros } from '../core/basics/time.ts';
import { deleteReceipts } from '../adapter/sql/messages/delete-receipts.ts';

/** Deletes processed receipts in batches. @returns how many were deleted */
export async function pruneReceipts({ write, tables }: Session, before: Micros): Promise<number> {
  const batches = new PruneBatches();
  let deleted = 0;
  const prune = async (limit: number) => {
    const { length } = await write(deleteReceipts(tables, before, limit));
    deleted += length;

    return length;
  };

  while (await batches.next(prune)) {
    // SQLite is synchronous: yield to the event loop so that timers can fire.
    await nextTurn();
  }
  return deleted;
}
