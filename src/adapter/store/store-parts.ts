import type { Clock, CreationClock } from '../../core/basics/clock.ts';
import type { Logger } from '../../core/basics/logger.ts';
import type { ResolvedJob } from '../../core/events/emit-job-events.ts';
import type { Hints } from '../../core/contracts/hint-channel.ts';
import type { JobSnapshot } from '../../core/job/snapshot.ts';
import type { Session } from '../sql/session.ts';
import type { SqlDialect } from '../sql/dialect.ts';
import type { HeldAttempts } from './held-attempts.ts';
import type { Staged } from './staged.ts';

/** What everything that moves jobs needs, on connections of the library's own or inside a transaction. */
export interface MovingParts {
  readonly session: Session;
  readonly dialect: SqlDialect;
  readonly clock: Clock;
  readonly hints: Hints;
  readonly logger: Logger;
  /** Called with new jobs after their commit, before any executor of this process hears of them. */
  readonly tellStaged?: ((jobs: readonly JobSnapshot[]) => void) | undefined;
  /** Called with jobs that no longer wait for their parents, after the commit. */
  readonly tellResolved?: ((jobs: readonly ResolvedJob[]) => void) | undefined;
  /**
   * Set in a transaction that somebody else commits. Keeps the jobs that ended there and may have children, and those
   * that wait for their parents again, so that both are resolved after the commit. Before it, a child that is committed
   * meanwhile would be missed, and two parents that end at once would each see the other one running.
   */
  readonly keepUntilCommit?: (left: Partial<Staged>) => void;
}

/** What a store is made of. */
export interface StoreParts extends MovingParts {
  /** Where searches and other long reads of operators go. @default `session` */
  readonly searching?: Session;
  readonly creationClock: CreationClock;
  /** What executors of this process run. */
  readonly held: HeldAttempts;
}
