import type { SqlDialect } from '../sql/dialect.ts';
import type { Session } from '../sql/session.ts';
import type { Run } from '../sql/statement.ts';

/**
 * Runs a transaction that locks rows every executor needs, such as recurring jobs or a queue with a concurrency limit,
 * with an `idle_in_transaction_session_timeout` of at most 15 s. Otherwise, if the process froze or its machine
 * vanished, PostgreSQL would hold the locks until TCP times out and block all other executors.
 */
export function withIdleTimeout<T>(session: Session, dialect: SqlDialect, work: (run: Run) => Promise<T>): Promise<T> {
  return session.atomically(async run => {
    // Don't change the timeouts of the application's transaction.
    if (dialect.timeouts.idle !== null && !session.isTransaction) {
      await run(dialect.timeouts.idle);
    }

    return work(run);
  });
}
