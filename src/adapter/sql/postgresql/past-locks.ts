import { isLockTimeout } from '../database-errors.ts';
import { attemptRowKey } from '../job-row.ts';
import type { Row, Session } from '../session.ts';
import type { AttemptKeyRow } from '../attempt-rows.ts';
import type { AttemptRow } from '../dialect.ts';
import { Raw, sql, type Statement } from '../statement.ts';

/** The lock wait policy: wait for rows that another transaction has locked (`wait`), or skip them (`pass`). */
export type WhereLocked = Raw;

export const wait: WhereLocked = new Raw('');
export const pass: WhereLocked = new Raw('skip locked');

/** The lock timeout for the second try. Most locks are released sooner. */
const longestWait = new Raw("'500ms'");

/**
 * Updates running attempts and returns the updated rows, without letting one locked job block the batch. An application
 * transaction can hold a job's lock indefinitely, for example after cancelling it. So the first try skips locked rows;
 * these are retried with a short lock timeout, and omitted if it expires. In an already open transaction, it simply
 * waits.
 */
export async function pastLocks<A extends AttemptKeyRow>(
  session: Session,
  attempts: readonly A[],
  statementFor: (attempts: readonly A[], whereLocked: WhereLocked) => Statement,
): Promise<Row[]> {
  if (session.isTransaction) {
    return session.write(statementFor(attempts, wait));
  }

  const written = await session.write(statementFor(attempts, pass));
  if (written.length === attempts.length) {
    return written;
  }

  const keys = new Set(written.map(row => attemptRowKey(row as AttemptRow)));
  const rest = attempts.filter(attempt => !keys.has(attemptRowKey(attempt)));
  try {
    return [...written, ...(await waitShortly(session, statementFor(rest, wait)))];
  } catch (error) {
    // The first write has committed, so its rows must be returned even if the second one failed.
    if (isLockTimeout(error) || written.length > 0) {
      return written;
    }
    throw error;
  }
}

function waitShortly({ atomically }: Session, statement: Statement): Promise<Row[]> {
  return atomically(async run => {
    await run(sql`set local lock_timeout = ${longestWait}`);
    return run(statement);
  });
}
