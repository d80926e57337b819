import type { SqlDialect } from '../sql/dialect.ts';
import { limitIdleTime } from '../sql/postgresql/limit-idle-time.ts';
import type { Run, Session } from '../sql/session.ts';

/**
 * A transaction that locks rows which every executor needs, such as recurring jobs or a capped queue. If its process froze or its
 * host vanished, PostgreSQL would keep the locks until TCP gives up, and all other executors would wait for as long.
 */
export function withSharedLocks<T>(session: Session, dialect: SqlDialect, work: (run: Run) => Promise<T>): Promise<T> {
  return session.atomically(async run => {
    // An open transaction is the application's, and so are its limits.
    if (dialect.name === 'postgresql' && !session.isTransaction) {
      await run(limitIdleTime);
    }

    return work(run);
  });
}
