import { Admin, AuditNote, Control, DeadLetters, Executor, ExecutorOptions, Health, HealthOptions, HintChannel, QueueControl, RecurringControl, TraceHook, WithoutScope } from "./audit-note-DLeMzN_D.mjs";
import { AnyDefinition, Attempt, AttemptRef, AttemptSnapshot, AttemptState, AttemptStatus, AuditAnswer, AuditFilter, BulkCall, CancelAnswer, ClaimAnswer, ClaimRequest, Clock, CreationClock, DoneBy, ExecutorRegistration, FailureReason, FamilyAnswer, FinishedState, JobSnapshot, JobState, JobStore, Keep, OnInterrupt, ProgressAnswer, ProgressReport, PruneAnswer, PrunePolicy, RecoverAnswer, RecoverLapsedAnswer, Recovery, ReleaseAnswer, RenewAnswer, Repair, RepairAnswer, ResolveAnswer, ResolvedRetryPolicy, ResurrectAnswer, Resurrection, RetryAnswer, RunNowAnswer, RunningAttempt, RunningFilter, SettleAnswer, Settlement, StageResult, StoreHint, Submission, TraceContext } from "./definition-D7VyFLOu.mjs";
import { EventJob, JobMiddleware, JobsEvents } from "./telemetry-BAJCgdCb.mjs";
import { JobHandler, Logger, RegisteredHandler } from "./handler-Ha_QvaIY.mjs";
import { AwaitedParent, Backlog, BoundedCount, ExecutorSnapshot, JobCount, JobDetails, JobFamily, JobFilter, JobQueries, LaneList, LaneQueries, ListPosition, ListedJob, PeriodCounts, ReasonCount, SearchAnswer, SearchRequest } from "./job-queries-BAjDKnfV.mjs";
import { TestBench, testBench } from "./test-bench-DISjVbvt.mjs";
import { JobKey, Micros } from "./time-Ca2RJFko.mjs";
import { ClaimKeyAnswer, FireAnswer, Firing, IdempotencyStore, RecurringJob, RecurringStore, RecurringUpsert, Resumption } from "./recurring-store-Dv544Ra-.mjs";
import { QueueSettings, QueueStore } from "./queue-store-DRg7Qi9f.mjs";
interface ResolvedJob extends EventJob {
    readonly state: "queued" | "cancelled";
}
interface MemoryJobsOptions {
    readonly clock?: Clock;
    readonly logger?: Logger;
    readonly trace?: TraceHook;
}
interface MemoryExecutorOptions extends ExecutorOptions {
    readonly handlers: ReadonlyArray<RegisteredHandler<undefined>>;
    readonly middleware?: ReadonlyArray<JobMiddleware<undefined>>;
    readonly lease?: ExecutorOptions["lease"];
}
declare class MemoryJobs extends WithoutScope {
    #private;
    readonly store: JobStore & JobQueries;
    readonly queues: QueueControl;
    readonly admin: Admin;
    readonly deadLetters: DeadLetters;
    readonly events: JobsEvents;
    readonly [testBench]: TestBench<undefined>;
    constructor(options?: MemoryJobsOptions);
    submit(submission: Submission): Promise<StageResult>;
    submit(submissions: readonly Submission[]): Promise<StageResult[]>;
    stage(em: unknown, submission: Submission): Promise<StageResult>;
    stage(em: unknown, submissions: readonly Submission[]): Promise<StageResult[]>;
    scope(scope: string): Control;
    get recurring(): RecurringControl;
    health(options?: HealthOptions): Promise<Health>;
    handler<D extends AnyDefinition>(definition: D, run: JobHandler<D, undefined>): RegisteredHandler<undefined>;
    executor(options: MemoryExecutorOptions): Executor<undefined>;
}
declare class Journal {
    #private;
    record(undo: () => void): void;
    atomically<T>(work: () => T): T;
}
declare class AuditLog {
    #private;
    constructor(journal: Journal);
    note({ actor, callId }: DoneBy, note: AuditNote, now: Micros): string | null;
    read(filter: AuditFilter, { after, limit }: {
        readonly after: string | null;
        readonly limit: number;
    }): AuditAnswer;
    prune(before: Micros, limit: number): number;
}
interface StoredJob extends JobKey {
    readonly name: string;
    readonly version: string;
    readonly payload: string;
    readonly payloadOverride: string | null;
    readonly queue: string;
    readonly initialQueue: string | null;
    readonly priority: number;
    readonly maxAttempts: number;
    readonly attemptLimit: number;
    readonly notBefore: Micros | null;
    readonly nextRunAt: Micros;
    readonly state: JobState;
    readonly attemptCount: number;
    readonly failureCount: number;
    readonly token: string | null;
    readonly executorId: string | null;
    readonly onInterrupt: OnInterrupt;
    readonly keep?: Keep;
    readonly timeoutMs: number | null;
    readonly retryPolicy: ResolvedRetryPolicy | false | null;
    readonly retryUntil: Micros | null;
    readonly progress: number;
    readonly progressMessage: string | null;
    readonly cancelRequestedAt: Micros | null;
    readonly cancelReason: string | null;
    readonly resultRef: string | null;
    readonly failureReason: FailureReason | null;
    readonly lastError: string | null;
    readonly uniqueKey: string | null;
    readonly heldKey: string | null;
    readonly metadata: Readonly<Record<string, string>>;
    readonly recurringId: string | null;
    readonly trace: TraceContext | null;
    readonly changedBy: string | null;
    readonly after: readonly string[];
    readonly createdAt: Micros;
    readonly finishedAt: Micros | null;
    readonly revision: number;
}
declare class JobTable {
    #private;
    constructor(journal: Journal, onWritten: (before: StoredJob | undefined, after: StoredJob | undefined) => void);
    get(key: JobKey): StoredJob | undefined;
    all(): StoredJob[];
    inState(state: JobState): StoredJob[];
    holderOf(heldKey: string): StoredJob | undefined;
    childrenOf(parent: JobKey): StoredJob[];
    insert(job: StoredJob): void;
    update(job: StoredJob, changes: Partial<StoredJob>): StoredJob;
    release(parent: JobKey): void;
    waitFor(child: StoredJob, parents: readonly string[]): void;
    delete(key: JobKey): void;
}
interface StoredAttempt extends AttemptRef {
    readonly executorId: string;
    readonly state: AttemptState;
    readonly progress: number;
    readonly progressMessage: string | null;
    readonly failureReason: FailureReason | null;
    readonly error: string | null;
    readonly resultRef: string | null;
    readonly startedAt: Micros;
    readonly endedAt: Micros | null;
}
interface StoredKey {
    readonly hash: string;
    readonly state: "in_progress" | "completed";
    readonly owner: JobKey & {
        readonly token: string;
    };
    readonly expiresAt: Micros;
    readonly value: string | null;
}
interface StoredExecutor {
    readonly id: string;
    readonly name: string;
    readonly host: string;
    readonly state: "active" | "lapsed" | "stopped";
    readonly leaseUntil: Micros | null;
    readonly startedAt: Micros;
    readonly metadata: string;
}
type StoredRecurringJob = Omit<RecurringJob, "lastState" | "lastJobId">;
declare class Table<Row extends object> {
    #private;
    constructor(journal: Journal, onChange?: (before: Row | undefined, after: Row | undefined) => void);
    get(key: string): Row | undefined;
    all(): Row[];
    put(key: string, row: Row): void;
    delete(key: string): void;
}
interface StoredQueue {
    readonly name: string;
    readonly isPaused: boolean;
    readonly maxRunning: number | null;
    readonly changedBy: string | null;
    readonly updatedAt: Micros;
}
declare class MemoryDatabase {
    #private;
    readonly jobs: JobTable;
    readonly attempts: Table<StoredAttempt>;
    readonly executors: Table<StoredExecutor>;
    readonly queues: Table<StoredQueue>;
    readonly recurring: Table<StoredRecurringJob>;
    readonly keys: Table<StoredKey>;
    readonly statistics: Table<PeriodCounts>;
    readonly audit: AuditLog;
    readonly hints: HintChannel;
    onResolved: (jobs: readonly ResolvedJob[]) => void;
    constructor(logger?: Logger);
    atomically<T>(work: () => T): T;
    noteResolved({ scope, id, name, version, queue }: StoredJob, state: ResolvedJob["state"]): void;
    deleteAttempt(attempt: JobKey & {
        readonly attempt: number;
    }): void;
    deleteJob({ scope, id }: JobKey): void;
}
declare class MemoryLaneQueries implements LaneQueries {
    #private;
    constructor({ database, clock }: {
        readonly database: MemoryDatabase;
        readonly clock: Clock;
    });
    lanes(): Promise<LaneList>;
    countUpTo(filter: JobFilter, upTo: number): Promise<BoundedCount>;
    countBefore(...[key, isCounted, upTo]: Parameters<Required<LaneQueries>["countBefore"]>): Promise<BoundedCount>;
    awaitedParents({ scope, id }: JobKey): Promise<AwaitedParent[]>;
}
declare class MemoryJobQueries extends MemoryLaneQueries implements JobQueries {
    #private;
    constructor({ database, clock }: {
        readonly database: MemoryDatabase;
        readonly clock: Clock;
    });
    get(key: JobKey): Promise<JobSnapshot | null>;
    attempts({ scope, id }: JobKey): Promise<AttemptSnapshot[]>;
    list(filter: JobFilter, { after, limit }: {
        readonly after: ListPosition | null;
        readonly limit: number;
    }): Promise<ListedJob[]>;
    search(filter: JobFilter, request: SearchRequest): Promise<SearchAnswer>;
    find(id: string): Promise<JobSnapshot[]>;
    details(key: JobKey): Promise<JobDetails | null>;
    family(key: JobKey, limit: number): Promise<JobFamily>;
    cancelledChildren(key: JobKey): Promise<number>;
    counts(filter: JobFilter): Promise<JobCount[]>;
    countsByReason(filter: JobFilter): Promise<ReasonCount[]>;
    backlog(): Promise<Backlog[]>;
    noteCall(call: BulkCall): Promise<string | null>;
    audit(...given: Parameters<AuditLog["read"]>): Promise<AuditAnswer>;
    pruneAudit(before: Micros, limit: number): Promise<number>;
    writeStatistics(counts: PeriodCounts): Promise<void>;
    statistics(from: Micros, before: Micros): Promise<PeriodCounts[]>;
    pruneStatistics(before: Micros): Promise<void>;
    executors({ onlyActive }: {
        readonly onlyActive: boolean;
    }): Promise<ExecutorSnapshot[]>;
}
interface MemoryStoreParts {
    readonly database: MemoryDatabase;
    readonly clock: Clock;
    readonly creationClock: CreationClock;
}
declare class MemoryJobStore extends MemoryJobQueries implements JobStore {
    #private;
    readonly capabilities: Readonly<{
        readonly wakeUp: "local";
    }>;
    constructor({ database, clock, creationClock }: MemoryStoreParts);
    submit(submissions: readonly Submission[]): Promise<StageResult[]>;
    register(executor: ExecutorRegistration): Promise<void>;
    renew(executorId: string, leaseUntil: Micros): Promise<RenewAnswer>;
    recoverLapsed(limit: number): Promise<RecoverLapsedAnswer>;
    retire(executorId: string): Promise<void>;
    retireUnleased(alive: readonly string[]): Promise<void>;
    claim(request: ClaimRequest): Promise<ClaimAnswer>;
    tryStart(key: JobKey, executorId: string): Promise<Attempt | null>;
    progress(reports: readonly ProgressReport[]): Promise<ProgressAnswer[]>;
    status(attempts: readonly AttemptRef[]): Promise<AttemptStatus[]>;
    settle(settlements: readonly Settlement[]): Promise<SettleAnswer[]>;
    release(attempts: readonly AttemptRef[]): Promise<ReleaseAnswer[]>;
    recover(attempts: readonly AttemptRef[], how: Recovery): Promise<RecoverAnswer[]>;
    running({ limit, ...filter }: RunningFilter): Promise<RunningAttempt[]>;
    cancel(key: JobKey, how: Parameters<JobStore["cancel"]>[1]): Promise<CancelAnswer>;
    resolve({ keys, limit }: Parameters<JobStore["resolve"]>[0]): Promise<ResolveAnswer>;
    retry(key: JobKey, how: Parameters<JobStore["retry"]>[1]): Promise<RetryAnswer>;
    resurrect(key: JobKey, how: Resurrection): Promise<ResurrectAnswer>;
    markSucceeded(...[key, how]: Parameters<JobStore["markSucceeded"]>): ReturnType<JobStore["markSucceeded"]>;
    returnFamily(...[key, how]: Parameters<Required<JobStore>["returnFamily"]>): Promise<FamilyAnswer>;
    repair(key: JobKey, how: Repair): Promise<RepairAnswer>;
    runNow(key: JobKey, by?: DoneBy): Promise<RunNowAnswer>;
    prune(policy: PrunePolicy): Promise<PruneAnswer>;
    purge(keys: readonly JobKey[], states: readonly FinishedState[], by?: DoneBy): Promise<number>;
    subscribe(listener: (hint: StoreHint) => void): () => Promise<void>;
}
declare class MemoryIdempotencyStore implements IdempotencyStore {
    #private;
    constructor({ database, clock }: Pick<MemoryStoreParts, "database" | "clock">);
    claimKey(attempt: AttemptRef, key: string, expiresAt: Micros): Promise<ClaimKeyAnswer>;
    completeKey(attempt: AttemptRef, key: string, value: string | null, expiresAt: Micros): Promise<"completed" | "lost">;
    releaseKey(attempt: AttemptRef, key: string): Promise<void>;
    pruneKeys(limit: number): Promise<number>;
}
declare class MemoryQueueStore implements QueueStore {
    #private;
    constructor({ database, clock }: Pick<MemoryStoreParts, "database" | "clock">);
    setQueuePaused(name: string, isPaused: boolean, actor: string | null): Promise<void>;
    setQueueLimit(name: string, maxRunning: number | null, actor: string | null): Promise<void>;
    queueSettings(): Promise<QueueSettings[]>;
}
declare class MemoryRecurringStore implements RecurringStore {
    #private;
    constructor({ database, clock, creationClock }: MemoryStoreParts);
    upsertRecurring(job: RecurringUpsert): Promise<void>;
    replaceRecurring(scope: string, jobs: readonly RecurringUpsert[]): Promise<string[]>;
    getRecurring(key: JobKey): Promise<RecurringJob | null>;
    listRecurring(scope: string): Promise<RecurringJob[]>;
    pageOfRecurring(after: JobKey | null, limit: number): Promise<RecurringJob[]>;
    removeRecurring(key: JobKey, by?: DoneBy): Promise<boolean>;
    pauseRecurring(key: JobKey, by?: DoneBy): Promise<boolean>;
    resumeRecurring(key: JobKey, { cron, timeZone, next }: Resumption, by?: DoneBy): Promise<boolean>;
    dueRecurring(limit: number): Promise<{
        readonly due: RecurringJob[];
        readonly nextFireAt: Micros | null;
    }>;
    fire({ key, expected, next, occurrences }: Firing): Promise<FireAnswer>;
    runRecurringNow(key: JobKey, by?: DoneBy): Promise<JobSnapshot | null>;
}
interface MemoryStores {
    readonly jobs: MemoryJobStore;
    readonly queues: MemoryQueueStore;
    readonly recurring: MemoryRecurringStore;
    readonly idempotency: MemoryIdempotencyStore;
}
declare function memoryStores(clock: Clock, database?: MemoryDatabase): MemoryStores;
export { MemoryDatabase, type MemoryExecutorOptions, MemoryIdempotencyStore, MemoryJobStore, MemoryJobs, type MemoryJobsOptions, MemoryQueueStore, MemoryRecurringStore, type MemoryStoreParts, type MemoryStores, memoryStores };
