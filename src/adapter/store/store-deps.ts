import type { Clock, CreationClock } from '../../core/basics/clock.ts';
import type { Logger } from '../../core/basics/logger.ts';
import type { ResolvedJob } from '../../core/events/emit-job-events.ts';
import type { Hints } from '../../core/stores/notification-channel.ts';
import type { JobSnapshot } from '../../core/job/snapshot.ts';
import type { Session } from '../sql/session.ts';
import type { SqlDialect } from '../sql/dialect.ts';
import type { HeldAttempts } from './held-attempts.ts';
import type { PostCommitWork } from './post-commit-work.ts';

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
  readonly creationClock: CreationClock;
  /** The attempts that executors of this process are running. */
  readonly held: HeldAttempts;
}
