// The environment as an executor calls it. `executor/complete-environment.ts` supplies the optional members.
import type { ExecutorEnvironment, LazyEm } from './executor-environment.ts';
import type { JobStore } from './job-store.ts';
import type { StepEnvironment } from './step-environment.ts';
import type { ResultEnvironment } from './store.ts';

/** What a host's environment implements. */
export type HostEnvironment<Em> = ExecutorEnvironment<Em> & StepEnvironment<Em>;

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
  /** @param plain an environment may ignore it */
  transactional<T>(
    em: Em,
    work: (em: Em) => Promise<T>,
    settle: (store: Pick<JobStore, 'settle'>, result: T) => Promise<void>,
    cut: AbortSignal,
    plain?: PlainOutcome,
  ): Promise<T>;
}

/** Says that a transaction's outcome is a single settlement, for which it needs nothing else of the store. */
export interface PlainOutcome {
  /** Called just before a COMMIT that has its own round trip, unless it adds jobs, or lets others start. */
  readonly onQuietCommit: (() => void) | undefined;
}
