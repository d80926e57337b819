import { QueryTooSlowError } from '../../core/contracts/control-errors.ts';
import { isCancelledStatement } from '../sql/database-errors.ts';
import type { SqlDialect } from '../sql/dialect.ts';
import { sessionWithin, type Session } from '../sql/session.ts';

/**
 * Wraps a session so that each read has a server-side statement timeout: at most 3 s on PostgreSQL, none on SQLite. The
 * setting is transaction-local, so it doesn't affect the application's next statement on the connection, even behind a
 * pooler.
 *
 * @param operation the name used in the timeout error
 */
export function withStatementTimeout(session: Session, { timeouts }: SqlDialect, operation: string): Session {
  const setTimeoutStatement = timeouts.statement;
  if (setTimeoutStatement === null) {
    return session;
  }

  const together = async <T>(work: (within: Session) => Promise<T>): Promise<T> => {
    try {
      return await session.atomically(async run => {
        await run(setTimeoutStatement);
        return work(sessionWithin(session, run));
      });
    } catch (error) {
      throw isCancelledStatement(error) ? new QueryTooSlowError(operation, { cause: error }) : error;
    }
  };

  return {
    get tables() {
      return session.tables;
    },
    isTransaction: session.isTransaction,
    read: statement => together(({ read }) => read(statement)),
    together,
    write: session.write,
    atomically: session.atomically,
    inTransaction: (em, tables) => session.inTransaction(em, tables),
  };
}
