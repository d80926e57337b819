import { isUniqueViolation } from '../sql/database-errors.ts';
import { holdersOfKeys } from '../sql/dedupe.ts';
import type { RecordRow } from '../sql/job-patch.ts';
import type { Session } from '../sql/session.ts';
import { sql, type Run, type Selected } from '../sql/statement.ts';
import type { Tables } from '../sql/tables.ts';

/** Which of the `dedupe` keys of these jobs are held. Without such keys, it sends no statement. */
export async function heldKeysOf(run: Run, tables: Tables, jobs: readonly RecordRow[]): Promise<Set<string | null>> {
  const hashes = jobs.flatMap(job => job.dedupe_hash ?? []);
  if (hashes.length === 0) {
    return new Set();
  }

  const holders = holdersOfKeys(tables, hashes);
  const rows = await run(sql<Selected<typeof holders>>`${holders} ${run.currentRead ?? sql``}`);
  return new Set(rows.map(row => row.unique_hash));
}

/** A second violation needs the new holder to finish, and yet another job to take the key, within one round. */
const maxRounds = 5;

/**
 * Repeats a requeue if an enqueue took a `dedupe` key after `heldKeysOf` had found it free. The next round sees that
 * holder. In an open transaction, which the violation may have aborted, the error is its owner's to handle.
 */
export async function repeatIfKeyTaken<T>(session: Session, requeue: () => Promise<T>): Promise<T> {
  for (let round = 1; ; round++) {
    try {
      return await requeue();
    } catch (error) {
      if (!isUniqueViolation(error) || session.isTransaction || round === maxRounds) throw error;
    }
  }
}
