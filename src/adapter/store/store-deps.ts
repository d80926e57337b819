import type { Clock, CreationClock } from '../../core/basics/clock.ts';
import type { Logger } from '../../core/basics/logger.ts';
import type { DueLanes } from '../../core/contracts/claims.ts';
import type { ResolvedJob } from '../../core/events/event-stream.ts';
import { dedupeHashOf, isMergeable } from '../../core/job/dedupe.ts';
import type { JobSnapshot } from '../../core/job/snapshot.ts';
import { dueLanesOf } from '../../core/rules/claim-rules.ts';
import type { Hints } from '../../core/rules/notification-channel.ts';
import type { SqlDialect } from '../sql/dialect.ts';
import { hashedKey, type RowKey } from '../sql/job-row.ts';
import type { Session } from '../sql/session.ts';
import type { Run } from '../sql/statement.ts';
import type { HeldAttempts } from './held-attempts.ts';
import type { SharedMerges } from './shared-merges.ts';

/**
 * What the code that changes job states (cancel, retry, storing an outcome) needs. `session` runs its SQL on pooled
 * connections or in an open transaction, and `hints` sends the notifications that wake executors.
 */
export interface TransitionDeps {
  readonly session: Session;
  readonly dialect: SqlDialect;
  readonly clock: Clock;
  readonly hints: Hints;
  readonly logger: Logger;
  /** Absent on SQLite, whose transactions wait for each other anyway. */
  readonly sharedMerges?: SharedMerges | undefined;
  /** Called with new jobs after their commit, before any executor of this process is notified. */
  readonly emitStaged?: ((jobs: readonly JobSnapshot[]) => void) | undefined;
  /** Called with jobs that no longer wait for their parents, after the commit. */
  readonly emitResolved?: ((jobs: readonly ResolvedJob[]) => void) | undefined;
  /**
   * Set if `session` is in a transaction that other code commits, as for `jobs.scope(…).in(em)`. Records finished jobs
   * that may have children (jobs that depend on them), and jobs that are awaiting their parents again, so that their
   * dependencies are resolved after the commit. Resolving earlier would miss a child committed meanwhile, and two
   * parents that finish concurrently would each see the other as running.
   */
  readonly deferUntilCommit?: (left: Partial<PostCommitWork>) => void;
}

/** What the stores of jobs, queues, recurring jobs and messages are constructed with. */
export interface StoreDeps extends TransitionDeps {
  /** The session for searches and other long admin reads. @default `session` */
  readonly searching?: Session;
  /** The same without the statement timeout, for the pages of a bulk call. @default `session` */
  readonly bulkSearching?: Session;
  readonly creationClock: CreationClock;
  /** The attempts that executors of this process are running. */
  readonly held: HeldAttempts;
  /** Set if `session` is in a transaction that other code commits. `callback` must not throw. */
  readonly afterCommit?: (callback: () => void) => void;
}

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

/** What to do after a transaction that changed jobs commits: merge, resolve dependencies and notify executors. */
export interface PostCommitWork {
  /** Jobs that wait for their parents (the jobs they depend on). The parents' states are checked again. */
  readonly awaiting: readonly RowKey[];
  /** Jobs that have ended. Any jobs that wait for them are queued or cancelled. */
  readonly ended: readonly RowKey[];
  /** The hashes of the `dedupe` keys that got an awaiting job. */
  readonly unmerged: readonly string[];
  /** The hashes of the `dedupe` keys of jobs that have finished. */
  readonly released: readonly string[];
  /** The lanes (queue + name + version + priority) in which jobs became due. */
  readonly lanes: DueLanes;
}

/**
 * The post-commit work for new jobs. Awaiting jobs are rechecked after the commit, because a parent may finish in a
 * concurrent transaction, and neither transaction sees the other.
 */
export function postCommitWorkOf(created: readonly JobSnapshot[]): PostCommitWork {
  const awaiting = created.filter(({ state }) => state === 'awaiting');

  return {
    awaiting: awaiting.filter(job => !isMergeable(job)).map(hashedKey),
    ended: [],
    unmerged: awaiting.filter(isMergeable).map(job => dedupeHashOf(job)!),
    released: [],
    lanes: dueLanesOf(created),
  };
}
