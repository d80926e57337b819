import { QueryTooSlowError } from '../../core/contracts/control-errors.ts';
import { isCancelledStatement } from '../sql/database-errors.ts';
import type { SqlDialect } from '../sql/dialect.ts';
import { sessionWithin, type Session } from '../sql/session.ts';
import { runnerOf } from '../sql/statement.ts';

/**
 * Wraps a session so that each read has a server-side statement timeout: at most 3 s, and none on SQLite. The setting
 * ends with the transaction or statement, so it doesn't affect the application's next statement on the connection, even
 * behind a pooler.
 *
 * @param operation the name used in the timeout error
 */
export function withStatementTimeout(session: Session, dialect: SqlDialect, operation: string): Session {
  const { timeouts, withTimeout } = dialect;
  const explain = (error: unknown): never => {
    throw isCancelledStatement(error) ? new QueryTooSlowError(operation, { cause: error }) : error;
  };

  if (withTimeout !== undefined) {
    return withReads(session, { read: runnerOf(query => session.read(withTimeout(query)).catch(explain)) });
  }
  if (timeouts.statement === null) {
    return session;
  }

  const together = <T>(work: (within: Session) => Promise<T>): Promise<T> => {
    return session
      .atomically(async run => {
        await run(timeouts.statement!);
        return work(sessionWithin(session, run));
      })
      .catch(explain);
  };

  return withReads(session, { read: statement => together(({ read }) => read(statement)), together });
}

function withReads(session: Session, reads: Pick<Session, 'read' | 'together'>): Session {
  return {
    ...reads,
    get tables() {
      return session.tables;
    },
    isTransaction: session.isTransaction,
    write: session.write,
    atomically: session.atomically,
    inTransaction: (em, tables) => session.inTransaction(em, tables),
  };
}
