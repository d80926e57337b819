import type { SessionTransaction } from '../../sql/database-setup.ts';
import { runnerOf, sql, type Run } from '../../sql/statement.ts';

const commit = sql`commit`;
const rollback = sql`rollback`;

/**
 * Runs `work` in a transaction that changes session variables, and leaves the connection as it was, or closed.
 *
 * @param run sends statements on one checked-out connection
 */
export async function inSessionTransaction<T>(
  run: Run,
  { begin, restore, disconnect }: SessionTransaction,
  work: (run: Run) => Promise<T>,
): Promise<T> {
  // The statement fails when it succeeds, and also if the connection is lost already.
  const close = () => run(disconnect).catch(() => {});

  try {
    await run(begin);
    const result = await confined(run, work);
    await run(commit);
    await run(restore).catch(close);

    return result;
  } catch (error) {
    // After a failed rollback, restoring autocommit would commit.
    await run(rollback)
      .then(() => run(restore))
      .catch(close);
    throw error;
  }
}

/** Lets no statement outlast `work`, because the restore would commit one that follows the rollback. */
async function confined<T>(run: Run, work: (run: Run) => Promise<T>): Promise<T> {
  const sent: Array<Promise<unknown>> = [];
  let isOpen = true;

  try {
    return await work(
      runnerOf(async statement => {
        if (!isOpen) throw new Error('The statement was not executed, because its transaction has ended.');
        const rows = run(statement);
        sent.push(rows);
        return rows;
      }),
    );
  } finally {
    isOpen = false;
    await Promise.allSettled(sent);
  }
}
