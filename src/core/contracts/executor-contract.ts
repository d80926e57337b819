// What an executor calls. These types have no optional members: `executor/complete-host.ts` supplies those that a
// store or an environment lacks.
import type { Attempt } from './attempt.ts';
import type { ExecutorEnvironment, LazyEm } from './executor-environment.ts';
import type { ExpiringStore } from './expiry.ts';
import type { JobStore } from './job-store.ts';
import type { PrunesLimitKeys } from './limits.ts';
import type { RecurringStore } from './recurring-store.ts';
import type { StepEnvironment } from './step-environment.ts';
import type { PrunesOrphanedSteps } from './step-store.ts';
import type { MergingStore, RecurringBatchReads, ResultEnvironment, Store } from './store.ts';

export interface ExecutorStore
  extends Pick<Store, StoreMember>, MergingStore, ExpiringStore, PrunesLimitKeys, PrunesOrphanedSteps {
  supports(feature: StoreFeature): boolean;
}

// prettier-ignore
type StoreMember =
  | 'register' | 'updateExecutor' | 'renew' | 'retire' | 'retireUnleased' | 'subscribe'
  | 'claim' | 'progress' | 'status' | 'settle' | 'release' | 'results' | 'steps' | 'replaceAttemptLog'
  | 'get' | 'list' | 'cancelAll'
  | 'running' | 'recover' | 'recoverLapsed' | 'resolve'
  | 'attempts' | 'counts' | 'executors' | 'lanes' | 'writeStatistics'
  | 'prune' | 'pruneAudit' | 'pruneStatistics';

/** What no default can replace. The executor refuses an option, or skips a check, that needs a missing feature. */
export type StoreFeature = keyof StoreFlags | 'expireLane' | 'results' | 'steps' | 'logs' | 'counts' | 'executors';

/** The properties with which the built-in stores declare the features that have no method of their own. */
export interface StoreFlags {
  /** The store inserts the failure jobs (`onFailure`) that an executor's metadata declares. */
  readonly insertsFailureJobs: boolean;
  /** `claim` and `tryStart` obey limits per key. */
  readonly enforcesLimits: boolean;
  /** `claim` obeys `QueueClaimRequest`. */
  readonly claimsByQueue: boolean;
}

export interface ExecutorRecurringStore extends Required<Pick<RecurringStore, RecurringMember>>, RecurringBatchReads {
  /** `fireAll` is atomic, so several calls of `fire` can't replace it. */
  supports(feature: 'fireAll'): boolean;
}

// prettier-ignore
type RecurringMember =
  | 'getRecurring' | 'upsertRecurring' | 'removeRecurring' | 'dueRecurring' | 'fire' | 'fireAll' | 'farthest' | 'putBack';

/** What a handler's code has selected on its EntityManagers, such as filters. Empty if it has used none. */
export type Tenant = readonly unknown[];

/** What a transaction that several jobs share needs from an environment. */
export interface BatchEnvironment<Em> {
  /** Call it in the handler's async context. @returns null if only the job's own EntityManager can complete it */
  tenantOf(lazy: LazyEm<Em>): Tenant | null;
  isSameTenant(first: Tenant, second: Tenant): boolean;
  /** Like `runLazily`, with new EntityManagers for this tenant. If it is abandoned, it waits for the rollback. */
  runAs<T>(tenant: Tenant, work: (lazy: LazyEm<Em>) => Promise<T>, abandoned: AbortSignal): Promise<T>;
}

export interface CompleteEnvironment<Em>
  extends
    Required<Omit<ExecutorEnvironment<Em>, 'run'> & StepEnvironment<Em>>,
    ResultEnvironment<Em>,
    BatchEnvironment<Em> {
  /** Whether `stepMode` and `resolvesTo` may be called. */
  readonly runsSteps: boolean;
  /**
   * @param onQuietCommit called just before the COMMIT, unless that adds jobs, or lets others start. An environment may
   *   ignore it
   */
  transactional<T>(
    em: Em,
    work: (em: Em) => Promise<T>,
    settle: (store: Pick<JobStore, 'settle'>, result: T) => Promise<void>,
    cut: AbortSignal,
    attempt?: Attempt,
    onQuietCommit?: () => void,
  ): Promise<T>;
}
