import { QueryTooSlowError } from '../../core/contracts/control-errors.ts';
import { isCancelledStatement } from '../sql/database-errors.ts';
import { sessionWithin, type Session } from '../sql/session.ts';
import { sql } from '../sql/statement.ts';

/**
 * Wraps a session so that each read has a server-side `statement_timeout` of three seconds. The setting is
 * transaction-local, so it doesn't affect the application's next statement on the connection, even behind a pooler.
 *
 * @param operation the name used in the timeout error
 */
export function withStatementTimeout(session: Session, operation: string): Session {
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

/** Keeps the application's own timeout if that is shorter. */
const setTimeoutStatement = sql`
  select set_config('statement_timeout', '3s', true)
  where current_setting('statement_timeout')::interval not between interval '1 ms' and interval '3 s'
`;
