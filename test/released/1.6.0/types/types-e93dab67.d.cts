export declare function lockJobTables(schema?: string): string;
export declare const jobStates: readonly [
    "awaiting",
    "queued",
    "running",
    "succeeded",
    "failed",
    "cancelled",
    "interrupted"
];
export type JobState = (typeof jobStates)[number];
export declare const activeStates: readonly [
    "awaiting",
    "queued",
    "running"
];
export declare const finishedStates: readonly [
    "succeeded",
    "failed",
    "cancelled",
    "interrupted"
];
export type FinishedState = (typeof finishedStates)[number];
export declare const attemptStates: readonly [
    "running",
    "succeeded",
    "failed",
    "cancelled",
    "interrupted",
    "snoozed"
];
export type AttemptState = (typeof attemptStates)[number];
export type OnInterrupt = "hold" | "requeue";
export declare const failureReasons: readonly [
    "handler_error",
    "attempts_exhausted",
    "permanent_error",
    "throttled",
    "timeout",
    "retry_lifetime_expired",
    "payload_invalid",
    "result_invalid",
    "cancel_requested",
    "cancelled_by_parent",
    "lease_lapsed",
    "instance_restart",
    "shutdown"
];
export type FailureReason = (typeof failureReasons)[number];
declare const units: readonly [
    readonly [
        604800000,
        readonly [
            "w",
            "week",
            "weeks"
        ]
    ],
    readonly [
        86400000,
        readonly [
            "d",
            "day",
            "days"
        ]
    ],
    readonly [
        3600000,
        readonly [
            "h",
            "hr",
            "hrs",
            "hour",
            "hours"
        ]
    ],
    readonly [
        60000,
        readonly [
            "m",
            "min",
            "mins",
            "minute",
            "minutes"
        ]
    ],
    readonly [
        1000,
        readonly [
            "s",
            "sec",
            "secs",
            "second",
            "seconds"
        ]
    ],
    readonly [
        1,
        readonly [
            "ms",
            "millisecond",
            "milliseconds"
        ]
    ]
];
type DurationUnit = (typeof units)[number][1][number];
export type Duration = number | `${number}${DurationUnit}` | `${number}${"w" | "d" | "h" | "m" | "min" | "s"}${number}${"d" | "h" | "m" | "min" | "s" | "ms"}` | `${number}${"week" | "day" | "hour" | "minute"}${"" | "s"}${number}${"day" | "hour" | "minute" | "second"}${"" | "s"}` | `${number}d${number}h${number}m` | `${number}h${number}m${number}s`;
export interface JobKey {
    readonly scope: string;
    readonly id: string;
}
export declare abstract class JobsError extends Error {
    abstract readonly code: string;
    constructor(message: string, options?: ErrorOptions);
}
export declare class InvalidSubmissionError extends JobsError {
    readonly code = "INVALID_SUBMISSION";
    readonly field: string;
    readonly rule: string;
    constructor(field: string, rule: string, options?: ErrorOptions & {
        got?: unknown;
        message?: string;
    });
}
export declare class InvalidOptionError extends JobsError {
    readonly code = "INVALID_OPTION";
    readonly option: string;
    readonly rule: string;
    readonly value: unknown;
    constructor(option: string, rule: string, value: unknown, options?: {
        message?: string;
        advice?: string;
    });
}
export declare class TransactionRequiredError extends JobsError {
    readonly code = "TRANSACTION_REQUIRED";
    constructor(what: string, advice: string);
}
export declare class AmbientTransactionError extends JobsError {
    readonly code = "AMBIENT_TRANSACTION";
    readonly operation: string;
    constructor(operation: string, advice: string);
}
export declare class TransactionEndedError extends JobsError {
    readonly code = "TRANSACTION_ENDED";
    constructor(why: string, options?: ErrorOptions);
}
export declare class TransactionControlError extends JobsError {
    readonly code = "TRANSACTION_CONTROL";
    readonly call: string;
    constructor(call: string);
}
export declare class SavepointConflictError extends JobsError {
    readonly code = "SAVEPOINT_CONFLICT";
    constructor(subject: string, fate: "undone" | "kept" | "running");
}
export declare class EntityManagerMismatchError extends JobsError {
    readonly code = "ENTITY_MANAGER_MISMATCH";
    constructor(explanation: string);
}
export interface IdentityDifference {
    readonly field: "name" | "version" | "payload" | "queue" | "maxAttempts" | "notBefore";
    readonly stored?: unknown;
    readonly submitted?: unknown;
}
export declare class JobIdentityConflictError extends JobsError {
    readonly code = "JOB_IDENTITY_CONFLICT";
    readonly key: JobKey;
    readonly differences: readonly IdentityDifference[];
    constructor(key: JobKey, differences: readonly IdentityDifference[]);
}
export declare class ParentNotFoundError extends JobsError {
    readonly code = "PARENT_NOT_FOUND";
    readonly key: JobKey;
    readonly parentId: string;
    constructor(key: JobKey, parentId: string);
}
export declare class AttemptMissingError extends JobsError {
    readonly code = "ATTEMPT_MISSING";
    readonly key: JobKey;
    readonly attempt: number;
    constructor(key: JobKey, attempt: number);
}
export declare class AttemptSettledError extends JobsError {
    readonly code = "ATTEMPT_SETTLED";
    readonly key: JobKey;
    readonly attempt: number;
    constructor(key: JobKey, attempt: number, operation: string, since: string, options?: ErrorOptions);
}
export declare class StaleAttemptError extends JobsError {
    readonly code = "STALE_ATTEMPT";
    readonly key: JobKey;
    readonly attempt: number;
    constructor(key: JobKey, attempt: number);
}
export declare class EntitiesNotRegisteredError extends JobsError {
    readonly code = "ENTITIES_NOT_REGISTERED";
    readonly entities: readonly string[];
    constructor(entities: readonly string[]);
}
export declare class SchemaMissingError extends JobsError {
    readonly code = "SCHEMA_MISSING";
    constructor(options?: ErrorOptions & Partial<Record<"missing" | "grants" | "defects", readonly string[]>> & {
        searched?: string;
    });
}
export declare class UnsupportedDriverError extends JobsError {
    readonly code = "UNSUPPORTED_DRIVER";
    readonly driver: string;
    constructor(driver: string);
}
export declare class ConnectionTimeoutError extends JobsError {
    readonly code = "CONNECTION_TIMEOUT";
    constructor(operation: string, options?: ErrorOptions & {
        reason?: string;
    });
}
export declare class ExecutorStalledError extends JobsError {
    readonly code = "EXECUTOR_STALLED";
    constructor(options?: ErrorOptions);
}
export declare class InsertRefusedError extends JobsError {
    readonly code = "INSERT_REFUSED";
    readonly key: JobKey;
    constructor(key: JobKey);
}
export declare class UnsupportedDatabaseError extends JobsError {
    readonly code = "UNSUPPORTED_DATABASE";
    readonly setting: string;
    constructor(setting: string, found: string, fix: string);
}
export type Micros = number;
export interface Clock {
    now(): Micros;
}
export declare class CreationClock implements Clock {
    #private;
    constructor(clock: Clock);
    now(): Micros;
    next(): Micros;
    nextOf(count: number): Micros;
}
declare class SettableClock implements Clock {
    #private;
    constructor(clock: Clock);
    get isStopped(): boolean;
    now(): Micros;
    set(now: Micros): void;
    restore(): void;
}
export type Keep = "everything" | "job" | "nothing";
interface StoredOptions {
    readonly queue: string;
    readonly priority: number;
    readonly maxAttempts: number;
    readonly onInterrupt: OnInterrupt;
}
export interface JobFailure {
    readonly id: string;
    readonly name: string;
    readonly state: "failed" | "interrupted";
    readonly reason: FailureReason;
    readonly message: string | null;
}
export interface RetryPolicy {
    readonly base?: Duration;
    readonly factor?: number;
    readonly cap?: Duration;
    readonly jitter?: number;
    readonly lifetime?: Duration;
    readonly timeouts?: boolean;
}
export interface ResolvedRetryPolicy {
    readonly baseMs: number;
    readonly factor: number;
    readonly capMs: number;
    readonly jitter: number;
    readonly lifetimeMs: number | null;
    readonly timeouts?: true;
}
export interface TraceContext {
    readonly traceParent: string;
    readonly traceState?: string;
    readonly baggage?: string;
}
export interface AttemptRef extends JobKey {
    readonly attempt: number;
    readonly token: string;
}
export interface Attempt extends AttemptRef, StoredOptions {
    readonly name: string;
    readonly version: string;
    readonly payload: string;
    readonly attemptLimit: number;
    readonly failureCount: number;
    readonly timeoutMs: number | null;
    readonly retryPolicy: ResolvedRetryPolicy | false | null;
    readonly retryUntil: Micros | null;
    readonly scheduledFor: Micros;
    readonly metadata: Readonly<Record<string, string>>;
    readonly subject?: string;
    readonly trace: TraceContext | null;
    readonly startedAt: Micros;
    readonly isAfterCrash?: boolean;
    readonly unreadable?: string;
    readonly failure?: JobFailure;
}
export interface RunningAttempt extends AttemptRef {
    readonly name: string;
    readonly version: string;
    readonly queue: string;
    readonly executorId: string;
    readonly onInterrupt: OnInterrupt;
    readonly startedAt?: Micros;
}
export interface Progress {
    readonly value: number;
    readonly message: string | null;
}
export type Settlement = AttemptRef & {
    readonly progress: Progress | null;
} & ({
    readonly outcome: "succeeded";
    readonly resultRef: string | null;
} | {
    readonly outcome: "failed" | "interrupted";
    readonly failureReason: FailureReason;
    readonly error: string | null;
} | {
    readonly outcome: "rescheduled";
    readonly nextRunAt: Micros;
    readonly failureReason: FailureReason;
    readonly error: string | null;
} | {
    readonly outcome: "snoozed";
    readonly nextRunAt: Micros;
});
export type SettlementOutcome = Settlement["outcome"];
export interface IdempotencyStore {
    claimKey(attempt: AttemptRef, key: string, expiresAt: Micros): Promise<ClaimKeyAnswer>;
    completeKey(attempt: AttemptRef, key: string, value: string | null, expiresAt: Micros): Promise<"completed" | "lost">;
    releaseKey(attempt: AttemptRef, key: string): Promise<void>;
    pruneKeys(limit: number): Promise<number>;
}
export type ClaimKeyAnswer = {
    readonly answer: "claimed" | "in_progress" | "lost";
} | {
    readonly answer: "completed";
    readonly value: string | null;
};
export interface DedupeOptions {
    readonly key: string;
    readonly while?: "active" | "waiting";
    readonly replace?: boolean;
    readonly maxDelay?: Duration;
}
export interface Dedupe {
    readonly key: string;
    readonly while: "active" | "waiting";
    readonly replace: boolean;
    readonly maxDelayMs: number | null;
}
export interface JobSnapshot extends JobKey, StoredOptions {
    readonly name: string;
    readonly version: string;
    readonly queue: string;
    readonly state: JobState;
    readonly attemptCount: number;
    readonly failureCount: number;
    readonly maxAttempts: number;
    readonly attemptLimit: number;
    readonly progress: number;
    readonly progressMessage: string | null;
    readonly resultRef: string | null;
    readonly failureReason: FailureReason | null;
    readonly lastError: string | null;
    readonly lastErrorMessage?: string | null;
    readonly cancelRequestedAt: Date | null;
    readonly cancelReason: string | null;
    readonly uniqueKey: string | null;
    readonly dedupe?: Dedupe;
    readonly limitKey?: string;
    readonly subject?: string;
    readonly isRepaired: boolean;
    readonly changedBy: string | null;
    readonly metadata: Readonly<Record<string, string>>;
    readonly recurringId: string | null;
    readonly notBefore: Date | null;
    readonly nextRunAt: Date;
    readonly createdAt: Date;
    readonly startedAt?: Date | null;
    readonly finishedAt: Date | null;
    readonly revision: number;
}
export interface AttemptSnapshot extends JobKey {
    readonly attempt: number;
    readonly state: AttemptState;
    readonly executorId: string;
    readonly executor?: {
        readonly name: string;
        readonly host: string;
    };
    readonly progress: number;
    readonly progressMessage: string | null;
    readonly failureReason: FailureReason | null;
    readonly error: string | null;
    readonly errorMessage?: string | null;
    readonly resultRef: string | null;
    readonly startedAt: Date;
    readonly endedAt: Date | null;
}
export type Matched = "none" | "identity" | "uniqueKey";
export interface StageResult {
    readonly job: JobSnapshot;
    readonly created: boolean;
    readonly matched: Matched;
}
export interface JobDetails extends JobSnapshot {
    readonly payload: string;
    readonly repairedPayload: string | null;
    readonly result?: string;
    readonly trace: TraceContext | null;
    readonly timeoutMs: number | null;
    readonly retryUntil: Date | null;
    readonly executorId: string | null;
    readonly keep?: Keep;
    readonly failure?: JobFailure;
    readonly copyOf?: string;
}
export interface JobFamily {
    readonly jobs: readonly JobSnapshot[];
    readonly edges: readonly JobEdge[];
    readonly isMore: boolean;
}
export interface JobEdge {
    readonly parentId: JobKey["id"];
    readonly childId: JobKey["id"];
}
export declare const auditActions: readonly [
    "cancel",
    "retry",
    "resurrect",
    "mark_succeeded",
    "run_now",
    "run_again",
    "repair",
    "signal",
    "purge",
    "pause_queue",
    "resume_queue",
    "limit_queue",
    "pause_key",
    "resume_key",
    "limit_key",
    "pause_recurring",
    "resume_recurring",
    "remove_recurring",
    "run_recurring",
    "resend_message",
    "discard_message",
    "replay_message"
];
export type AuditAction = (typeof auditActions)[number];
export interface AuditEntry {
    readonly id: string;
    readonly at: Date;
    readonly actor: string;
    readonly action: AuditAction;
    readonly scope: string | null;
    readonly target: string | null;
    readonly answer: string | null;
    readonly callId: string | null;
    readonly details: Readonly<Record<string, unknown>>;
}
export interface AuditFilter {
    readonly actors?: readonly string[];
    readonly actions?: readonly AuditAction[];
    readonly scope?: string;
    readonly targets?: readonly string[];
    readonly callId?: string;
    readonly from?: Date;
    readonly before?: Date;
}
export interface DoneBy {
    readonly actor?: string | undefined;
    readonly callId?: string | undefined;
}
export interface BulkCall {
    readonly actor: string;
    readonly action: AuditAction;
    readonly scope: string | null;
    readonly details: Readonly<Record<string, unknown>>;
}
export interface AuditQueries {
    noteCall?(call: BulkCall): Promise<string | null>;
    audit?(filter: AuditFilter, page: {
        readonly after: string | null;
        readonly limit: number;
    }): Promise<AuditAnswer>;
    pruneAudit?(before: Micros, limit: number): Promise<number>;
}
export interface AuditAnswer {
    readonly entries: readonly AuditEntry[];
    readonly next: string | null;
    readonly searchedTo: Micros | null;
}
export interface AttemptNumbers {
    readonly started: number;
    readonly succeeded: number;
    readonly failed: number;
    readonly retried: number;
    readonly waitMs: Quantiles;
    readonly runMs: Quantiles;
}
export interface Quantiles {
    readonly p50: number | null;
    readonly p95: number | null;
    readonly p99: number | null;
}
export interface DefinitionNumbers extends AttemptNumbers {
    readonly queue: string | null;
    readonly name: string | null;
    readonly version: string | null;
}
export interface PeriodNumbers extends AttemptNumbers {
    readonly since: Date;
}
export interface Statistics {
    readonly total: AttemptNumbers;
    readonly definitions: readonly DefinitionNumbers[];
    readonly periods: readonly PeriodNumbers[];
}
export interface PeriodCounts {
    readonly since: Micros;
    readonly executorId: string;
    readonly definitions: readonly DefinitionCounts[];
}
export type DefinitionCounts = AttemptCounts & Pick<DefinitionNumbers, "queue" | "name" | "version">;
export interface StatisticsQueries {
    writeStatistics?(counts: PeriodCounts): Promise<void>;
    statistics?(from: Micros, before: Micros): Promise<PeriodCounts[]>;
    pruneStatistics?(before: Micros, limit?: number): Promise<number | void>;
}
export type Buckets = Record<number, number>;
export interface AttemptCounts {
    started: number;
    succeeded: number;
    failed: number;
    retried: number;
    readonly wait: Buckets;
    readonly run: Buckets;
}
export interface JobQueries extends LaneQueries, OperatorQueries, AuditQueries, StatisticsQueries {
    attempts(key: JobKey): Promise<AttemptSnapshot[]>;
    list(filter: JobFilter, page: {
        readonly after: ListPosition | null;
        readonly limit: number;
    }): Promise<ListedJob[]>;
    counts(filter: JobFilter): Promise<JobCount[]>;
    countsByReason(filter: JobFilter): Promise<ReasonCount[]>;
    backlog(late?: AbortSignal): Promise<Backlog[]>;
    cancelledChildren?(key: JobKey): Promise<number>;
    areParents?(keys: readonly JobKey[]): Promise<boolean[]>;
    executors(options: {
        readonly onlyActive: boolean;
    }): Promise<ExecutorSnapshot[]>;
}
export type ListedQueries = Pick<JobQueries, "list" | "search" | "searchBriefly">;
export interface ListPosition {
    readonly createdAt: Micros;
    readonly scope: string;
    readonly id: string;
}
export interface ListedJob {
    readonly job: JobSnapshot;
    readonly position: ListPosition;
}
export interface JobCount {
    readonly queue: string;
    readonly name: string;
    readonly version: string;
    readonly state: JobState;
    readonly count: number;
}
export interface ReasonCount {
    readonly reason: FailureReason;
    readonly count: number;
}
export interface Backlog {
    readonly queue: string;
    readonly due: number;
    readonly isMore?: boolean;
    readonly lag: Micros;
}
export interface ExecutorSnapshot {
    readonly id: string;
    readonly name: string;
    readonly host: string;
    readonly state: "active" | "lapsed" | "stopped";
    readonly leaseUntil: Date | null;
    readonly startedAt: Date;
    readonly definitions: ReadonlyArray<{
        readonly name: string;
        readonly version: string;
    }> | null;
    readonly queues: readonly string[] | null;
    readonly concurrency: number | null;
    readonly queueConcurrency?: Readonly<Record<string, number>>;
    readonly schedules?: readonly string[];
    readonly retentionMs?: Readonly<Record<FinishedState | "audit", number | null>>;
    readonly running: number;
    readonly problems?: readonly ExecutorProblem[];
}
export interface JobFilter {
    readonly scope?: string;
    readonly states?: readonly JobState[];
    readonly queues?: readonly string[];
    readonly names?: readonly string[];
    readonly reasons?: readonly FailureReason[];
    readonly subject?: string;
    readonly recurringId?: string;
    readonly batchOf?: string;
    readonly createdFrom?: Date;
    readonly createdBefore?: Date;
    readonly finishedFrom?: Date;
    readonly finishedBefore?: Date;
    readonly dueAfter?: Date;
    readonly hasFailed?: boolean;
    readonly waitsForSignal?: boolean;
    readonly ids?: readonly string[];
    readonly idPrefix?: string;
    readonly metadata?: Readonly<Record<string, string>>;
    readonly text?: string;
    readonly textIn?: readonly SearchedText[];
}
declare const searchedTexts: readonly [
    "id",
    "uniqueKey",
    "metadata",
    "error",
    "payload"
];
export type SearchedText = (typeof searchedTexts)[number];
export interface OperatorQueries {
    search?(filter: JobFilter, request: SearchRequest): Promise<SearchAnswer>;
    searchBriefly?(filter: JobFilter, request: SearchRequest): Promise<SearchAnswer<BriefJob>>;
    find?(id: string): Promise<JobSnapshot[]>;
    details?(key: JobKey): Promise<JobDetails | null>;
    family?(key: JobKey, limit: number): Promise<JobFamily>;
}
declare const jobOrders: readonly [
    "created",
    "ended",
    "due"
];
export type JobOrder = (typeof jobOrders)[number];
export interface SearchRequest {
    readonly order: JobOrder;
    readonly after: SearchPosition | null;
    readonly limit: number;
    readonly examine: number | null;
}
export type BriefJob = Pick<JobSnapshot, "scope" | "id" | "name" | "version" | "state" | "failureReason" | "lastErrorMessage" | "finishedAt">;
export interface SearchAnswer<Job = JobSnapshot> {
    readonly jobs: readonly Job[];
    readonly next: SearchPosition | null;
    readonly searchedTo: Micros | null;
}
export interface SearchPosition {
    readonly at: Micros;
    readonly createdAt: Micros;
    readonly scopeHash: string;
    readonly id: string;
}
export interface LaneQueries {
    lanes?(isAsked?: (lane: Pick<Lane, "queue" | "name" | "version">) => boolean, late?: AbortSignal): Promise<LaneList>;
    countOrphans?(upTo: number): Promise<number>;
    countUpTo?(filter: JobFilter, upTo: number): Promise<BoundedCount>;
    countBefore?(key: JobKey, isCounted: (lane: Pick<Lane, "queue" | "name" | "version">) => boolean, upTo: number): Promise<BoundedCount>;
    awaitedParents?(key: JobKey): Promise<AwaitedParent[]>;
}
export interface Lane {
    readonly queue: string;
    readonly name: string;
    readonly version: string;
    readonly due: number;
    readonly hasMoreDue: boolean;
    readonly scheduled: number;
    readonly hasMoreScheduled: boolean;
    readonly firstDueAt: Date;
}
export interface LaneList {
    readonly lanes: readonly Lane[];
    readonly isMore: boolean;
}
export interface BoundedCount {
    readonly count: number;
    readonly isMore: boolean;
}
export interface AwaitedParent {
    readonly id: string;
    readonly state: JobState | null;
}
export type StateCounts = Readonly<Record<JobState | "scheduled" | "retrying", BoundedCount>>;
export interface ExecutorProblem {
    readonly code: string;
    readonly message: string;
}
export interface QueueSettings {
    readonly name: string;
    readonly isPaused: boolean;
    readonly maxRunning: number | null;
    readonly changedBy: string | null;
    readonly updatedAt: Date;
}
export interface QueueStore {
    setQueuePaused(name: string, isPaused: boolean, actor: string | null): Promise<void>;
    setQueueLimit(name: string, maxRunning: number | null, actor: string | null): Promise<void>;
    queueSettings(): Promise<QueueSettings[]>;
}
export interface Logger {
    info(fields: LogFields, message: string): void;
    warn(fields: LogFields, message: string): void;
    error(fields: LogFields, message: string): void;
}
export interface LogFields {
    readonly event: string;
    readonly error?: unknown;
    readonly [field: string]: unknown;
}
export interface StandardSchema<Input = unknown, Output = Input> {
    readonly "~standard": {
        readonly version: 1;
        readonly vendor: string;
        readonly validate: (value: unknown) => StandardResult<Output> | Promise<StandardResult<Output>>;
        readonly types?: {
            readonly input: Input;
            readonly output: Output;
        } | undefined;
    };
}
type StandardResult<Output> = {
    readonly value: Output;
    readonly issues?: undefined;
} | {
    readonly issues: ReadonlyArray<StandardIssue>;
};
interface StandardIssue {
    readonly message: string;
    readonly path?: ReadonlyArray<PropertyKey | {
        readonly key: PropertyKey;
    }> | undefined;
}
type SchemaInput<S> = SchemaTypes<S> extends {
    readonly input: infer I;
} ? I : unknown;
type SchemaOutput<S> = SchemaTypes<S> extends {
    readonly output: infer O;
} ? O : unknown;
type SchemaTypes<S> = S extends {
    readonly "~standard": {
        readonly types?: infer T;
    };
} ? NonNullable<T> : unknown;
export interface LimitOptions<Payload = never> {
    readonly key?: (payload: Payload) => string | null;
    readonly concurrency?: number;
    readonly rate?: RateLimit;
    readonly ordered?: boolean;
}
export interface RateLimit {
    readonly max: number;
    readonly per: Duration;
}
export interface Limit {
    readonly concurrency: number | null;
    readonly rate: {
        readonly max: number;
        readonly perMs: number;
    } | null;
    readonly ordered: boolean;
}
interface LimitOverride extends Pick<Limit, "concurrency" | "rate"> {
    readonly isPaused: boolean;
}
interface LimitKeys {
    readonly limitKey?: string;
    readonly failureLimitKey?: string;
}
export interface SubmissionOptions {
    readonly scope?: string;
    readonly queue?: string;
    readonly priority?: number;
    readonly maxAttempts?: number;
    readonly retry?: RetryPolicy | false;
    readonly timeout?: Duration;
    readonly onInterrupt?: OnInterrupt;
    readonly keep?: Keep;
    readonly uniqueKey?: string;
    readonly dedupe?: DedupeOptions;
    readonly subject?: string | null;
    readonly metadata?: Readonly<Record<string, string>>;
    readonly after?: ReadonlyArray<JobKey>;
    readonly trace?: TraceContext | null;
}
export type Identity = {
    readonly id?: string;
    readonly notBefore?: Date | null;
    readonly delay?: never;
} | {
    readonly id?: never;
    readonly notBefore?: null;
    readonly delay?: Duration;
};
export interface Submission<Name extends string = string> extends JobKey, StoredOptions, LimitKeys {
    readonly name: Name;
    readonly version: string;
    readonly payload: string;
    readonly notBefore: Date | null;
    readonly keep?: Keep;
    readonly timeoutMs: number | null;
    readonly retryPolicy: ResolvedRetryPolicy | false | null;
    readonly lifetimeMs: number | null;
    readonly uniqueKey: string | null;
    readonly dedupe?: Dedupe;
    readonly subject?: string;
    readonly metadata: Readonly<Record<string, string>> | null;
    readonly after: readonly string[];
    readonly trace: TraceContext | null;
}
export type TraceHook = () => TraceContext | undefined;
export type Overlap = "queue" | "skip";
export type JobTemplate = Pick<Submission, "scope" | "name" | "version" | "payload" | keyof StoredOptions | "timeoutMs" | "retryPolicy" | "lifetimeMs" | "metadata" | "subject" | "limitKey" | "failureLimitKey">;
export interface RecurringJob extends JobKey {
    readonly cron: string;
    readonly timeZone: string;
    readonly template: JobTemplate;
    readonly missed: Missed;
    readonly overlap: Overlap;
    readonly nextFireAt: Micros | null;
    readonly lastFireAt: Micros | null;
    readonly isPaused: boolean;
    readonly lastState: JobState | null;
    readonly lastJobId?: string | null;
    readonly unreadable?: string;
}
export type RecurringUpsert = Omit<RecurringJob, "lastFireAt" | "isPaused" | "lastState" | "lastJobId" | "unreadable"> & {};
export interface Firing {
    readonly key: JobKey;
    readonly expected: Micros;
    readonly next: Micros | null;
    readonly occurrences: readonly Micros[];
}
interface FireAnswer {
    readonly won: boolean;
    readonly created: number;
}
export interface Resumption extends Pick<RecurringJob, "cron" | "timeZone"> {
    readonly next: Micros | null;
}
export interface PutBack extends Pick<RecurringJob, "cron" | "timeZone"> {
    readonly after: Micros;
    readonly next: Micros;
}
export interface RecurringStore {
    upsertRecurring(job: RecurringUpsert): Promise<void>;
    replaceRecurring(scope: string, jobs: readonly RecurringUpsert[]): Promise<string[]>;
    getRecurring(key: JobKey): Promise<RecurringJob | null>;
    listRecurring(scope: string): Promise<RecurringJob[]>;
    pageOfRecurring?(after: JobKey | null, limit: number): Promise<RecurringJob[]>;
    removeRecurring(key: JobKey, by?: DoneBy): Promise<boolean>;
    pauseRecurring(key: JobKey, by?: DoneBy): Promise<boolean>;
    resumeRecurring(key: JobKey, resumption: Resumption, by?: DoneBy): Promise<boolean>;
    dueRecurring(limit: number): Promise<{
        readonly due: RecurringJob[];
        readonly nextFireAt: Micros | null;
    }>;
    fire(firing: Firing): Promise<FireAnswer>;
    fireAll?(firings: readonly Firing[]): Promise<FireAnswer[]>;
    farthest?(): Promise<Array<Pick<RecurringJob, "cron" | "timeZone"> & {
        readonly nextFireAt: Micros;
    }>>;
    putBack?(schedule: PutBack): Promise<number>;
    runRecurringNow(key: JobKey, by?: DoneBy): Promise<JobSnapshot | null>;
}
export type Missed = "one" | "none" | {
    readonly upTo: number;
};
export type CancelAnswer = "cancelled" | "requested" | "finished" | "not_found";
export type RetryAnswer = "queued" | "awaiting" | "no_starts_left" | "not_finished" | "succeeded" | "parents_not_succeeded" | "not_found";
export type ResurrectAnswer = Exclude<RetryAnswer, "no_starts_left">;
export type MarkSucceededAnswer = "succeeded" | "cancelled" | "not_finished" | "not_found";
export type RescheduleAnswer = "rescheduled" | "not_waiting" | "not_found";
export type RunNowAnswer = "due" | "not_queued" | "not_found";
interface Repairs {
    repair?(key: JobKey, how: Repair): Promise<RepairAnswer>;
}
export interface Repair extends DoneBy {
    readonly repair?: Pick<Submission, "name" | "version" | "payload" | "limitKey" | "failureLimitKey">;
    readonly priority?: number;
    readonly queue?: string;
}
export type RepairAnswer = "repaired" | "not_waiting" | "not_found";
export type Resurrection = Repair;
interface Conditional {
    readonly onlyIf?: JobFilter | undefined;
}
export interface BulkChanges {
    cancelAll?(keys: readonly JobKey[], how: {
        readonly reason?: string;
    } & DoneBy & Conditional): Promise<CancelAnswer[]>;
    retryAll?(keys: readonly JobKey[], how: DoneBy & Conditional): Promise<ReturnAnswer[]>;
    resurrectAll?(keys: readonly JobKey[], how: DoneBy & Conditional): Promise<ReturnAnswer[]>;
    returnFamily?(key: JobKey, how: FamilyReturn & Conditional): Promise<FamilyAnswer>;
}
export type FamilyReturn = ({
    readonly budget: "rest";
    readonly at?: Micros;
} & DoneBy) | ({
    readonly budget: "fresh";
} & Resurrection);
export interface FamilyAnswer {
    readonly answer: RetryAnswer;
    readonly children: ReadonlyArray<JobKey & {
        readonly state: "queued" | "awaiting";
    }>;
}
export type ReturnAnswer = "queued" | "awaiting" | null;
export declare class RepairMismatchError extends JobsError {
    readonly code = "REPAIR_MISMATCH";
    readonly key: JobKey;
    readonly stored: DefinitionName;
    readonly repaired: DefinitionName;
    constructor(key: JobKey, stored: DefinitionName, repaired: DefinitionName);
}
interface DefinitionName {
    readonly name: string;
    readonly version: string;
}
export declare class UpdateRefusedError extends JobsError {
    readonly code = "UPDATE_REFUSED";
    readonly key: JobKey;
    constructor(key: JobKey);
}
export declare class QueryTooSlowError extends JobsError {
    readonly code = "QUERY_TOO_SLOW";
    readonly operation: string;
    constructor(operation: string, options?: ErrorOptions);
}
export interface PrunePolicy {
    readonly finishedBefore: Readonly<Record<FinishedState, Micros | null>>;
    readonly executorsBefore: Micros;
    readonly limit: number;
}
export interface PruneAnswer {
    readonly jobs: number;
    readonly executors: number;
}
export interface DueLane {
    readonly queue: string;
    readonly name: string;
    readonly version: string;
    readonly priority: number;
    readonly count: number;
}
export type StoreHint = {
    readonly kind: "due";
    readonly lanes?: readonly DueLane[];
} | {
    readonly kind: "recurring";
} | {
    readonly kind: "cancel";
    readonly key: JobKey;
} | {
    readonly kind: "room";
} | {
    readonly kind: "missed";
};
type Hint = StoreHint | {
    readonly kind: "message";
    readonly since?: Micros;
};
type HintListener = (hint: Hint) => void;
declare const suspicions: readonly [
    "none",
    "crashed_once",
    "crashed_again",
    "last_start"
];
type Suspicion = (typeof suspicions)[number];
export interface JobStore extends BulkChanges, Repairs {
    readonly capabilities: StoreCapabilities;
    submit(submissions: readonly Submission[]): Promise<StageResult[]>;
    register(executor: ExecutorRegistration): Promise<void>;
    updateExecutor?(executorId: string, metadata: ExecutorRegistration["metadata"]): Promise<void>;
    renew(executorId: string, leaseUntil: Micros, options?: {
        readonly keepsLater: boolean;
    }): Promise<RenewAnswer>;
    recoverLapsed(limit: number, horizon?: Micros): Promise<RecoverLapsedAnswer>;
    retire(executorId: string): Promise<void>;
    retireUnleased(alive: readonly string[]): Promise<void>;
    claim(request: ClaimRequest): Promise<ClaimAnswer>;
    tryStart(key: JobKey, executorId: string): Promise<Attempt | null>;
    progress(reports: readonly ProgressReport[]): Promise<ProgressAnswer[]>;
    status(attempts: readonly AttemptRef[]): Promise<AttemptStatus[]>;
    settle(settlements: readonly Settlement[]): Promise<SettleAnswer[]>;
    release(attempts: readonly AttemptRef[]): Promise<ReleaseAnswer[]>;
    recover(attempts: readonly AttemptRef[], how: Recovery): Promise<RecoverAnswer[]>;
    running(filter: RunningFilter): Promise<RunningAttempt[]>;
    cancel(key: JobKey, options: {
        readonly reason?: string;
    } & DoneBy & Conditional): Promise<CancelAnswer>;
    resolve(which: {
        readonly keys?: readonly JobKey[];
        readonly limit: number;
    }): Promise<ResolveAnswer>;
    retry(key: JobKey, options: {
        readonly at?: Micros;
    } & DoneBy & Conditional): Promise<RetryAnswer>;
    resurrect(key: JobKey, how: Resurrection & Conditional): Promise<ResurrectAnswer>;
    markSucceeded(key: JobKey, how: {
        readonly resultRef: string | null;
    } & DoneBy & Conditional): Promise<"marked" | MarkSucceededAnswer>;
    runNow(key: JobKey, options?: DoneBy & Conditional): Promise<RunNowAnswer>;
    get(key: JobKey): Promise<JobSnapshot | null>;
    prune(policy: PrunePolicy): Promise<PruneAnswer>;
    purge(keys: readonly JobKey[], states: readonly FinishedState[], by?: DoneBy & Conditional): Promise<number>;
    subscribe(listener: (hint: StoreHint) => void): () => Promise<void>;
    offerSlots?(offer: SlotOffer): () => void;
}
export interface StoreCapabilities {
    readonly wakeUp: "none" | "local" | "everywhere";
}
export type RenewAnswer = {
    readonly answer: "renewed";
    readonly attempts: ReadonlyArray<{
        readonly token: string;
        readonly status: AttemptStatus;
    }>;
} | {
    readonly answer: "lapsed";
};
export interface ClaimRequest {
    readonly executorId: string;
    readonly definitions: ReadonlyArray<{
        readonly name: string;
        readonly version: string;
    }>;
    readonly queues: readonly string[] | null;
    readonly limit: number;
    readonly lanes?: readonly DueLane[];
    readonly maxSuspicion?: Suspicion | undefined;
}
export interface ClaimAnswer {
    readonly attempts: Attempt[];
    readonly nextDueAt: Micros | null;
    readonly isHeldBack: boolean;
}
export interface ProgressReport extends AttemptRef, Progress {
}
export type AttemptStatus = "active" | "cancel_requested" | "ended";
export interface ProgressAnswer {
    readonly status: AttemptStatus;
    readonly written: boolean;
}
type NotEnded = "lost" | "attempt_missing" | "locked";
export type SettleAnswer = {
    readonly answer: "settled";
    readonly state: JobState;
} | {
    readonly answer: NotEnded;
};
export type ReleaseAnswer = "released" | "cancelled" | NotEnded;
export interface Recovery {
    readonly requeue: "declared" | "always" | "never";
    readonly reason: FailureReason;
}
export type RecoverAnswer = "queued" | "interrupted" | "cancelled" | NotEnded;
export interface RunningFilter {
    readonly executorId?: string;
    readonly unleased?: boolean;
    readonly withStartedAt?: boolean;
    readonly limit: number;
}
export interface ResolveAnswer {
    readonly queued: number;
    readonly cancelled: number;
}
export interface ExecutorRegistration {
    readonly id: string;
    readonly name: string;
    readonly host: string;
    readonly leaseUntil: Micros | null;
    readonly metadata: Readonly<Record<string, unknown>>;
}
export interface RecoverLapsedAnswer {
    readonly lapsed: readonly string[];
    readonly recovered: readonly Recovered[];
    readonly nextLapseAt?: Micros;
}
export interface Recovered {
    readonly attempt: RunningAttempt;
    readonly state: "queued" | "interrupted" | "cancelled";
}
export type SlotOffer = (job: Pick<DueLane, "queue" | "name" | "version">) => OfferedSlot | null;
export interface OfferedSlot {
    readonly executorId: string;
    readonly token: string;
    begin(attempt: Attempt): void;
    free(): void;
    doubt(): void;
}
export declare class ManualClock implements Clock {
    #private;
    constructor(start?: Date);
    now(): Micros;
    date(): Date;
    advance(ms: number): void;
    set(now: Micros): void;
}
export interface Harness {
    readonly name: string;
    readonly abilities: readonly Ability[];
    create(): Promise<Subject>;
}
export declare const abilities: readonly [
    "severalHandles",
    "deleteAttempt",
    "deleteJob",
    "wakeUp"
];
export type Ability = (typeof abilities)[number] | "keep";
export interface Handle {
    readonly store: JobStore & JobQueries;
    readonly queues: QueueStore;
    readonly recurring: RecurringStore;
    readonly idempotency: IdempotencyStore;
}
export interface Subject extends Handle {
    readonly clock: ManualClock;
    open?(clock?: Clock): Promise<Handle>;
    readonly faults?: {
        deleteAttempt?(attempt: AttemptRef): Promise<void>;
        deleteJob?(key: JobKey): Promise<void>;
    };
    close(): Promise<void>;
}
export interface Fact {
    readonly title: string;
    readonly needs: readonly Ability[];
    readonly run: (harness: Harness) => Promise<void>;
}
export interface FactGroup {
    readonly subject: string;
    readonly facts: readonly Fact[];
}
export interface FactContext extends Handle {
    readonly clock: ManualClock;
    open(clock?: Clock): Promise<Handle>;
    handles(count: number): Promise<Handle[]>;
    deleteAttempt(attempt: AttemptRef): Promise<void>;
    deleteJob(key: JobKey): Promise<void>;
}
type FactBody = (on: FactContext) => Promise<void>;
export declare function fact(title: string, body: FactBody): Fact;
export declare function fact(title: string, requirements: {
    readonly needs: readonly Ability[];
}, body: FactBody): Fact;
export declare function group(subject: string, facts: ReadonlyArray<Fact | readonly Fact[]>): FactGroup;
export declare const factGroups: readonly FactGroup[];
export declare const facts: readonly Fact[];
export interface BoundFact {
    readonly title: string;
    readonly leftOut: string | null;
    readonly run: () => Promise<void>;
}
export interface FactsOptions {
    readonly timeLimit?: Duration;
}
export declare function factsOn(harness: Harness, facts?: readonly Fact[], { timeLimit }?: FactsOptions): BoundFact[];
export interface FactResult {
    readonly title: string;
    readonly outcome: "holds" | "fails" | "left out";
    readonly why: unknown;
}
export interface RunOptions extends FactsOptions {
    readonly only?: string | RegExp;
}
export declare function runFacts(harness: Harness, { only, ...options }?: RunOptions): Promise<FactResult[]>;
export declare function report({ name }: Harness, results: readonly FactResult[]): string;
type ResultOption = StandardSchema | true;
export declare class NoResultError extends JobsError {
    readonly code = "NO_RESULT";
    readonly key: JobKey;
    readonly state: JobState | null;
    constructor(key: JobKey, state: JobState | null, why: string, options?: ErrorOptions);
}
declare const types: unique symbol;
declare const resultTypes: unique symbol;
export interface JobDefinition<Input, Output = Input, Name extends string = string> {
    readonly name: Name;
    readonly version: string;
    create(payload: Input, options?: SubmissionOptions & Identity): Submission<Name>;
    createFromJson(json: string, options?: SubmissionOptions & Identity): Submission<Name>;
    parse(json: string): Output;
    readonly timeoutMs: number | null;
    readonly retryPolicy: ResolvedRetryPolicy | false;
    readonly [types]?: {
        readonly input: Input;
        readonly output: Output;
    };
}
export interface JobDefinitionWithResult<Input, Output, Returned, Result, Name extends string = string> extends JobDefinition<Input, Output, Name> {
    readonly result: ResultOption;
    readonly [resultTypes]?: {
        readonly input: Returned;
        readonly output: Result;
    };
}
export type AnyDefinition = JobDefinition<any, any>;
export type PayloadInput<D> = D extends {
    readonly [types]?: {
        readonly input: infer I;
    };
} ? I : never;
export type Payload<D> = D extends {
    readonly [types]?: {
        readonly output: infer O;
    };
} ? O : never;
type AnyResultDefinition = AnyDefinition & {
    readonly result: ResultOption;
};
type Returned<D, Otherwise> = {
    result: D extends JobDefinitionWithResult<infer _Input, infer _Output, infer R, unknown> ? R : never;
    none: Otherwise;
}[D extends {
    readonly result: ResultOption;
} ? "result" : "none"];
export type ReturnedByBatch<D, Results = ReadonlyArray<Returned<D, never>>> = D extends {
    readonly result: ResultOption;
} ? Results | Promise<Results> : unknown;
export type JobResult<D> = D extends HasResult<infer O> ? O : never;
interface HasResult<Output> {
    readonly result: ResultOption;
    readonly [resultTypes]?: {
        readonly output: Output;
    };
}
export declare const sendMail: JobDefinition<unknown, unknown, "mail.send">;
export declare const buildReport: JobDefinition<unknown, unknown, "report.build">;
export declare const theExecutor = "executor-1";
export type SubmissionGiven = SubmissionOptions & {
    readonly definition?: AnyDefinition;
    readonly payload?: unknown;
    readonly json?: string;
    readonly id?: string;
    readonly notBefore?: Date;
};
export declare function aSubmission(given?: SubmissionGiven): Submission;
export declare function someSubmissions(count: number, given?: Omit<SubmissionGiven, "id">): Submission[];
export declare function aClaim(request?: Partial<ClaimRequest>): ClaimRequest;
export declare function anExecutor(registration?: Partial<ExecutorRegistration>): ExecutorRegistration;
export declare function aReport(attempt: AttemptRef, value: number, message?: string | null): ProgressReport;
interface SettlementGiven {
    readonly progress?: Progress | null;
}
export declare function succeeded(attempt: AttemptRef, { progress, resultRef }?: SettlementGiven & {
    readonly resultRef?: string | null;
}): Settlement;
type EndGiven = SettlementGiven & Partial<Pick<Settlement & {
    outcome: "failed";
}, "failureReason" | "error">>;
export declare function failed(attempt: AttemptRef, given?: EndGiven): Settlement;
export declare function interrupted(attempt: AttemptRef, given?: EndGiven): Settlement;
export declare function rescheduled(attempt: AttemptRef, nextRunAt: Micros, given?: EndGiven): Settlement;
export declare function snoozed(attempt: AttemptRef, nextRunAt: Micros, { progress }?: SettlementGiven): Settlement;
export type RecurringGiven = Partial<Omit<RecurringUpsert, "template">> & {
    readonly job?: SubmissionGiven;
};
export declare function aRecurringJob(nextFireAt: Micros | null, given?: RecurringGiven): RecurringUpsert;
export declare function aFiring(job: JobKey, occurrence: Micros): Firing;
export declare function keyOf({ scope, id }: JobKey): JobKey;
export declare function refOf({ scope, id, attempt, token }: AttemptRef): AttemptRef;
export interface DashboardAccess {
    readonly actor: string;
    readonly may: "read" | "act" | readonly Permission[];
    readonly maySignal?: boolean;
    readonly mayRunAgain?: boolean;
    readonly mayReadMessages?: boolean;
    readonly scopes: "all" | readonly string[];
    readonly formFields?: Readonly<Record<string, string>>;
}
declare const permissions: readonly [
    "retry",
    "cancel",
    "repair",
    "markSucceeded",
    "purge",
    "queues",
    "recurring",
    "messages"
];
type Permission = (typeof permissions)[number];
interface LazyEm<Em> {
    readonly em: Em;
    readonly isMade: boolean;
    handlerEnded?(): void;
    giveUp?(): void;
}
export interface ExecutorEnvironment<Em> {
    check(executor?: {
        readonly hasLimits: boolean;
        readonly hasSteps?: boolean;
        readonly hasExpiry?: boolean;
    }): Promise<{
        readonly connections: number | null;
    }>;
    readonly isClosed?: boolean;
    beforeClose?(listener: () => Promise<void>): () => void;
    refuseTransaction(em: Em, operation: string, advice: string): void;
    hasUnflushed?(em: Em): boolean;
    hasOpenTransaction?(em: Em): boolean;
    run<T>(work: (em: Em) => Promise<T>, abandoned?: AbortSignal): Promise<T>;
    runLazily?<T>(work: (lazy: LazyEm<Em>) => Promise<T>, abandoned?: AbortSignal): Promise<T>;
    transactional<T>(em: Em, work: (em: Em) => Promise<T>, settle: (store: Pick<JobStore, "settle">, result: T) => Promise<void>, cut: AbortSignal, attempt?: Attempt): Promise<T>;
}
interface LimitedDefinition {
    readonly name: string;
    readonly version: string;
    readonly limit?: Limit;
}
export interface LimitKeyStatus {
    readonly key: string;
    readonly backlog?: {
        readonly count: number;
        readonly isMore: boolean;
    };
    readonly isPaused: boolean;
    readonly limit: Limit;
    readonly override: Pick<Limit, "concurrency" | "rate"> | null;
    readonly running: number;
    readonly full: "concurrency" | "rate" | null;
    readonly nextStartAt: Date | null;
    readonly changedBy: string | null;
    readonly updatedAt: Date | null;
}
interface LimitKeyStore {
    change(key: string, change: KeyChange, actor: string | null): Promise<void>;
    definitions(): Promise<DefinedLimit[]>;
    findKeys(search: KeySearch): Promise<string[]>;
    states(keys: readonly string[]): Promise<KeyState[]>;
    backlog(key: string, limit: number): Promise<KeyBacklog>;
    nthNewestStarts(questions: readonly StartQuestion[]): Promise<Array<Map<string, Micros>>>;
    dueKeys(isAsked: (lane: LaneName) => boolean): Promise<DueKey[]>;
    countBeforeInKey(job: JobKey, upTo: number): Promise<number>;
    interruptedKeys(names: readonly string[], limit: number): Promise<string[]>;
}
type DefinedLimit = Required<LimitedDefinition>;
type LaneName = Pick<Lane, "queue" | "name" | "version">;
type KeyChange = Pick<LimitOverride, "isPaused"> | Pick<LimitOverride, "concurrency" | "rate">;
interface KeySearch {
    readonly after: string;
    readonly keys: readonly string[];
    readonly configured?: number;
    readonly minRunning?: number;
    readonly startedAfter?: Micros;
}
interface KeyState {
    readonly key: string;
    readonly settings: KeySettings;
    readonly running: number;
    readonly first: (JobKey & LaneName & {
        readonly state: JobState;
        readonly nextRunAt: Micros;
    }) | null;
    readonly last: {
        readonly name: string;
        readonly version: string;
        readonly at: Micros;
    } | null;
}
interface KeySettings extends LimitOverride {
    readonly changedBy: string | null;
    readonly updatedAt: Micros | null;
}
interface StartQuestion {
    readonly keys: readonly string[];
    readonly n: number;
    readonly after: Micros;
    readonly until: Micros;
}
interface DueKey extends LaneName {
    readonly key: string | null;
    readonly firstDueAt: Micros;
}
type KeyBacklog = NonNullable<LimitKeyStatus["backlog"]>;
export type StepKind = "step" | "cursor" | "sleep" | "signal" | "batch";
export type StepState = "open" | "sent" | "done";
export interface BatchCounts {
    readonly total: number;
    readonly succeeded: number;
    readonly failed: number;
    readonly cancelled: number;
    readonly pending: number;
}
export interface StepSnapshot {
    readonly name: string;
    readonly kind: StepKind;
    readonly state: StepState;
    readonly counts: BatchCounts | null;
    readonly deadline: Date | null;
    readonly total: number;
    readonly createdAt: Date;
    readonly updatedAt: Date;
    readonly valueText?: string | null;
}
export type SignalAnswer = "sent" | "already_sent" | "timed_out" | "finished" | "not_found";
type SignalOptions = Readonly<Record<string, ResultOption>>;
export interface WithSteps<Step extends string = string, Signals extends SignalOptions = SignalOptions> {
    readonly steps: readonly Step[];
    readonly signals: Signals;
    readonly entities?: "isolated" | "legacy";
}
type StepName<Listed extends string> = Listed | `${Listed}:${string}`;
type SignalSchema<Signals, Name> = Signals[(Name extends `${infer Listed}:${string}` ? Listed : Name) & keyof Signals];
export declare class StepError extends JobsError {
    readonly code = "STEP";
    readonly step: string;
    constructor(step: string, message: string, options?: ErrorOptions);
}
type Stage = (em: unknown, submissions: readonly Submission[]) => Promise<StageResult[]>;
export interface JobLogLine {
    readonly attempt: number;
    readonly at: Date;
    readonly message: string;
}
export type RunAgainResult = {
    readonly answer: "queued" | "already_copied";
    readonly copy: JobSnapshot;
    readonly holder?: undefined;
} | {
    readonly answer: "key_held";
    readonly copy?: undefined;
    readonly holder: JobSnapshot;
} | {
    readonly answer: CopyRefusal;
    readonly copy?: undefined;
    readonly holder?: undefined;
};
type CopyRefusal = "not_found" | "not_finished" | "not_succeeded" | "parents_not_succeeded" | "interrupted" | "recurring";
export interface UnknownJobs {
    readonly queue: string;
    readonly name: string;
    readonly version: string;
    readonly queued: number;
    readonly isMore?: boolean;
}
export interface Message {
    readonly id: string;
    readonly name: string;
    readonly version: string;
    readonly content: string;
}
export interface OutboxOptions {
    readonly destination?: string | null;
    readonly key?: string | null;
    readonly correlationId?: string | null;
    readonly traceParent?: string | null;
    readonly traceState?: string | null;
    readonly baggage?: string | null;
    readonly sendBefore?: Date | null;
}
interface FrozenMessage {
    readonly id: string;
    readonly name: string;
    readonly version: string;
    readonly destination: string | null;
    readonly key: string | null;
    readonly document: string;
    readonly documentSha256: string;
    readonly correlationId: string | null;
    readonly traceParent: string | null;
    readonly traceState: string | null;
    readonly sendDeadline: Micros | null;
}
export declare class InvalidMessageError extends JobsError {
    readonly code = "INVALID_MESSAGE";
    readonly field: string;
    readonly rule: string;
    constructor(field: string, rule: string, options?: ErrorOptions & {
        message?: string;
    });
}
export interface ContractDifference {
    readonly field: "name" | "version" | "content" | "destination";
    readonly stored?: string | null;
    readonly given?: string | null;
}
export declare class MessageContractError extends JobsError {
    readonly code = "MESSAGE_CONTRACT";
    readonly messageId: string;
    readonly box: "inbox" | "outbox";
    readonly differences: readonly ContractDifference[];
    constructor(messageId: string, box: "inbox" | "outbox", differences: readonly ContractDifference[]);
}
export declare class MessageRefusedError extends JobsError {
    readonly code = "MESSAGE_REFUSED";
    readonly messageId: string;
    constructor(messageId: string, box: "inbox" | "outbox");
}
export declare const outboxStates: readonly [
    "pending",
    "sending",
    "sent",
    "review"
];
export type OutboxState = (typeof outboxStates)[number];
export declare const stopCodes: readonly [
    "refused",
    "failures_exhausted",
    "too_late",
    "damaged",
    "discarded"
];
export type StopCode = (typeof stopCodes)[number];
export interface EventJob extends JobKey {
    readonly name: string;
    readonly version: string;
    readonly queue: string;
}
export interface EventAttempt extends EventJob {
    readonly attempt: number;
}
export interface EventMessage {
    readonly id: string;
    readonly name: string;
    readonly version: string;
    readonly destination: string | null;
}
export interface EventFields {
    readonly job_staged: EventJob & {
        readonly state: JobState;
    };
    readonly cancel_requested: JobKey & {
        readonly answer: "cancelled" | "requested";
        readonly reason: string | null;
        readonly actor: string | null;
    };
    readonly job_retried: JobKey & {
        readonly state: "queued" | "awaiting";
        readonly actor: string | null;
    };
    readonly job_resurrected: JobKey & {
        readonly state: "queued" | "awaiting";
        readonly repaired: boolean;
        readonly actor: string | null;
    };
    readonly children_left_cancelled: JobKey & {
        readonly children: number;
    };
    readonly job_marked_succeeded: JobKey & {
        readonly resultRef: string | null;
        readonly actor: string | null;
    };
    readonly signal_sent: JobKey & {
        readonly name: string;
        readonly signal: string;
    };
    readonly job_resolved: EventJob & {
        readonly state: "queued" | "cancelled";
    };
    readonly job_merged: EventJob & {
        readonly into: string;
    };
    readonly job_expired: EventJob & {
        readonly waitMs: number;
    };
    readonly attempt_started: EventAttempt & {
        readonly executorId: string;
        readonly waitMs: number;
    };
    readonly attempt_progressed: EventAttempt & {
        readonly progress: number;
        readonly message: string | null;
    };
    readonly step_done: EventAttempt & {
        readonly step: string;
        readonly kind: StepKind;
    };
    readonly attempt_settled: EventAttempt & {
        readonly outcome: SettlementOutcome;
        readonly state: JobState;
        readonly failureReason: FailureReason | null;
        readonly error: string | null;
        readonly nextRunAt: Date | null;
        readonly trace?: TraceContext | null;
        readonly waitMs: number;
        readonly runMs: number;
    };
    readonly attempt_lost: EventAttempt;
    readonly attempt_missing: EventAttempt;
    readonly attempt_released: EventAttempt;
    readonly attempt_recovered: EventAttempt & {
        readonly state: "queued" | "interrupted" | "cancelled";
        readonly failureReason: FailureReason;
    };
    readonly jobs_purged: {
        readonly scope: string;
        readonly actor: string | null;
        readonly purged: number;
    };
    readonly dead_letters_purged: {
        readonly actor: string | null;
        readonly purged: number;
    };
    readonly messages_sent: {
        readonly destination: string | null;
        readonly count: number;
        readonly longestWaitMs: number;
    };
    readonly message_failed: EventMessage & {
        readonly failures: number;
        readonly nextSendAt: Date;
        readonly error: string;
    };
    readonly message_stopped: EventMessage & {
        readonly stopCode: StopCode;
        readonly error: string | null;
    };
    readonly message_replayed: {
        readonly messageId: string;
        readonly consumer: string;
        readonly actor: string | null;
        readonly answer: "resent" | "waits_for_delivery";
    };
    readonly received_messages_discarded: {
        readonly actor: string | null;
        readonly discarded: number;
    };
    readonly messages_resent: {
        readonly actor: string | null;
        readonly resent: number;
    };
    readonly messages_discarded: {
        readonly actor: string | null;
        readonly discarded: number;
    };
    readonly recurring_fired: JobKey & {
        readonly created: number;
        readonly skipped: number;
    };
    readonly schedule_broken: JobKey & {
        readonly error: unknown;
    };
    readonly executor_started: {
        readonly executorId: string;
        readonly name: string;
        readonly recovered: number;
        readonly connections: number | null;
        readonly concurrency?: number;
    };
    readonly executor_stopped: {
        readonly executorId: string;
        readonly recovered: number;
        readonly unsettled: number;
    };
    readonly lease_lost: {
        readonly executorId: string;
    };
    readonly executors_lapsed: {
        readonly lapsed: readonly string[];
    };
    readonly loop_failed: {
        readonly loop: ExecutorLoop;
        readonly error: unknown;
    };
    readonly loop_recovered: {
        readonly loop: ExecutorLoop;
    };
}
export type ExecutorLoop = "claim" | "renew" | "progress" | "status" | "recover_lapsed" | "resolve" | "prune" | "prune_keys" | "fire" | (string & {});
export type EventName = keyof EventFields;
export type JobsEvent<Name extends EventName = EventName> = {
    [E in Name]: {
        readonly event: E;
    } & EventFields[E];
}[Name];
export type JobsListener = (event: JobsEvent) => void | Promise<void>;
export interface JobsEvents {
    subscribe(listener: JobsListener): () => void;
}
export declare class EventStream implements JobsEvents {
    #private;
    constructor(logger: Logger);
    get isHeard(): boolean;
    hears(state: JobState): boolean;
    get readable(): JobsEvents;
    subscribe(listener: JobsListener): () => void;
    emit(event: JobsEvent): void;
}
type ResolvedJob = EventJob & ({
    readonly state: "queued" | "cancelled";
} | {
    readonly state: "merged";
    readonly into: string;
});
export interface ActorOption {
    readonly actor?: string;
}
interface OutboxStore {
    check(): Promise<void>;
    isAnyDue(): Promise<boolean>;
    claim(request: MessageClaimRequest, onRefused?: OnRowRefused): Promise<ClaimedMessages>;
    settle(token: string, outcomes: readonly MessageOutcome[], onRefused?: OnRowRefused): Promise<ReadonlySet<string>>;
    prune(finishedBefore: Micros, limit: number, onRefused?: OnRowRefused): Promise<number>;
    neverClaimed(before: Micros): Promise<{
        readonly count: number;
        readonly since: Micros;
    } | null>;
    subscribe(listener: HintListener): () => Promise<void>;
}
type OnRowRefused = (id: string, error: unknown) => void;
interface MessageClaimRequest {
    readonly isOrdered: boolean;
    readonly limit: number;
    readonly leaseMs: number;
    readonly except?: ReadonlySet<string>;
}
interface ClaimedMessages {
    readonly token: string;
    readonly leaseUntil: Micros;
    readonly messages: readonly StoredMessage[];
}
interface StoredMessage extends FrozenMessage {
    readonly sendCount: number;
    readonly failureCount: number;
    readonly createdAt: Micros;
    readonly wasAbandoned: boolean;
}
type MessageOutcome = {
    readonly id: string;
} & ({
    readonly state: "sent";
    readonly receipt: string | null;
} | {
    readonly state: "pending";
    readonly nextSendAt: Micros;
    readonly error: string | null;
    readonly wasSent: boolean;
} | {
    readonly state: "review";
    readonly stopCode: StopCode;
    readonly error: string | null;
    readonly wasSent: boolean;
});
export interface OutboxMessageSnapshot extends Omit<Message, "content"> {
    readonly destination: string | null;
    readonly key: string | null;
    readonly state: OutboxState;
    readonly stopCode: StopCode | null;
    readonly mayHaveArrived: boolean;
    readonly sendCount: number;
    readonly failureCount: number;
    readonly lastError: string | null;
    readonly nextSendAt: Date | null;
    readonly sendBefore: Date | null;
    readonly receipt: string | null;
    readonly correlationId: string | null;
    readonly changedBy: string | null;
    readonly createdAt: Date;
    readonly finishedAt: Date | null;
}
export interface OutboxFilter {
    readonly ids?: readonly string[];
    readonly states?: readonly OutboxState[];
    readonly reasons?: readonly StopCode[];
    readonly names?: readonly string[];
    readonly destinations?: readonly string[];
    readonly keys?: readonly string[];
    readonly createdFrom?: Date;
    readonly createdBefore?: Date;
}
export interface OutboxCounts {
    readonly pending: number;
    readonly review: number;
    readonly lagMs: number;
}
export interface DeadLetteredMessage extends Omit<Message, "content"> {
    readonly consumer: string;
    readonly failureCount: number;
    readonly lastError: string | null;
    readonly receivedAt: Date;
    readonly deadLetteredAt: Date;
    readonly stored?: StoredDeadLetter;
}
interface StoredDeadLetter {
    readonly key: string | null;
    readonly isReplaying: boolean;
    readonly isReplayable: boolean;
    readonly hasFailedAgain?: true;
    readonly isOrdered?: false;
    readonly source?: string;
}
export interface InboxFilter {
    readonly consumers?: readonly string[];
    readonly names?: readonly string[];
    readonly ids?: readonly string[];
    readonly keys?: readonly string[];
    readonly since?: Date;
    readonly before?: Date;
    readonly group?: string;
}
export type ReplayAnswer = "resent" | "waits_for_delivery" | "not_dead_lettered" | "not_found";
declare class Problems {
    #private;
    constructor(onChange: () => void);
    get current(): ExecutorProblem[];
    report(code: string, message: string): void;
    clear(code: string): void;
}
interface ProblemReporter extends Pick<Problems, "report" | "clear"> {
    close(): void;
}
declare class MessagingProblems {
    #private;
    get current(): ExecutorProblem[];
    get isActive(): boolean;
    get unstartedExecutors(): number;
    reportUnstartedExecutor(): () => void;
    reporter(): ProblemReporter;
    subscribe(listener: () => void): () => void;
    attachTo(unitOfWork: object): void;
}
interface DatabaseWatch extends Pick<MessagingProblems, "current" | "subscribe"> {
    whileStopping(stopped: Promise<void>): Promise<void>;
}
export interface BulkOptions extends ActorOption {
    readonly actor?: string;
    readonly limit: number | "all";
    readonly preview?: boolean;
    readonly onProgress?: (soFar: BulkAnswer) => void;
}
export interface BulkAnswer {
    readonly matched: number;
    readonly affected: number;
}
export interface PageOptions {
    readonly cursor?: string;
    readonly limit?: number;
    readonly order?: JobOrder;
    readonly examine?: number;
}
export interface JobPage {
    readonly jobs: readonly JobSnapshot[];
    readonly next: string | null;
    readonly searchedTo: Date | null;
}
interface GetOptions {
    readonly payload?: boolean;
}
export interface JobCounts {
    readonly total: number;
    readonly byState: Readonly<Record<JobState, number>>;
    readonly details: readonly JobCount[];
}
type MessagePageOptions = Pick<PageOptions, "cursor" | "limit">;
export interface DeadLetterGroup {
    readonly id: string;
    readonly name: string;
    readonly version: string;
    readonly state: DeadState;
    readonly reason: FailureReason | null;
    readonly pattern: string | null;
    readonly count: number;
    readonly last: Date;
    readonly examples: readonly JobKey[];
}
export interface DeadLetterGroups {
    readonly groups: readonly DeadLetterGroup[];
    readonly searchedTo: Date | null;
}
declare const deadStates: readonly [
    "failed",
    "interrupted",
    "cancelled"
];
type DeadState = (typeof deadStates)[number];
export type Problem = ProblemDetails & {
    readonly affectsHealth: boolean;
};
type ProblemDetails = {
    readonly code: "schema_missing";
    readonly message: string;
} | {
    readonly code: "database_silent";
} | {
    readonly code: "lease_expired";
    readonly executor: ExecutorSnapshot;
    readonly expiredMs: number;
} | {
    readonly code: "executor_unhealthy";
    readonly executor: ExecutorSnapshot;
} | ({
    readonly code: "jobs_orphaned";
} & Count) | {
    readonly code: "jobs_unserved";
    readonly lanes: readonly Lane[];
} | {
    readonly code: "recurring_overdue";
    readonly scope: string;
    readonly id: string;
    readonly overdueMs: number;
} | {
    readonly code: "key_blocked";
    readonly key: string;
    readonly scope: string;
    readonly id: string;
} | {
    readonly code: "queue_late";
    readonly queue: string;
    readonly lagMs: number;
} | {
    readonly code: "queue_stalled";
    readonly queue: string;
    readonly lagMs: number;
} | {
    readonly code: "jobs_failed";
    readonly groups: readonly DeadLetterGroup[];
    readonly isMore: boolean;
} | {
    readonly code: "messaging_unhealthy";
    readonly problem: ExecutorProblem;
    readonly executors: readonly ExecutorSnapshot[];
} | {
    readonly code: "messages_late";
    readonly ageMs: number;
} | ({
    readonly code: "messages_stopped";
} & Count) | ({
    readonly code: "messages_stuck";
    readonly consumers: readonly string[];
} & Count) | ({
    readonly code: "messages_dead_lettered";
} & Count);
interface Count {
    readonly count: number;
    readonly isMore: boolean;
}
export interface LimitKeyCounts {
    readonly full: number;
    readonly paused: number;
    readonly isMore: boolean;
}
export interface QueueLag {
    readonly queue: string;
    readonly due: number;
    readonly isMore?: boolean;
    readonly lagMs: number;
    readonly isPaused: boolean;
    readonly maxRunning: number | null;
}
export interface OverviewOptions {
    readonly maxLag?: Duration | Readonly<Record<string, Duration>>;
    readonly maxMessageLag?: Duration;
    readonly failedSince?: Date;
}
export interface Overview {
    readonly problems: readonly Problem[];
    readonly executors: readonly ExecutorSnapshot[];
    readonly lanes: readonly Lane[];
    readonly settings: readonly QueueSettings[];
    readonly limitKeys?: LimitKeyCounts;
}
export interface StatisticsOptions {
    readonly from?: Date;
    readonly to?: Date;
}
export interface RecurringOptions {
    readonly cron: string;
    readonly every?: undefined;
    readonly timeZone?: string;
    readonly missed?: Missed;
    readonly overlap?: Overlap;
    readonly job: Submission;
}
export interface RecurringIntervalOptions extends Pick<RecurringOptions, "missed" | "overlap" | "job"> {
    readonly every: Duration;
    readonly cron?: undefined;
    readonly timeZone?: undefined;
}
export declare const scheduleOptions: readonly [
    "cron",
    "every",
    "timeZone",
    "missed",
    "overlap"
];
export interface RecurringControl {
    upsert(id: string, options: RecurringOptions | RecurringIntervalOptions): Promise<void>;
    upsert(id: string, options: RecurringOptions): Promise<void>;
    replaceAll(jobs: Readonly<Record<string, RecurringOptions | RecurringIntervalOptions>>): Promise<string[]>;
    replaceAll(jobs: Readonly<Record<string, RecurringOptions>>): Promise<string[]>;
    get(id: string, options?: OccurrencesOption): Promise<RecurringSnapshot | null>;
    list(options?: OccurrencesOption): Promise<RecurringSnapshot[]>;
    pause(id: string, options?: ActorOption): Promise<boolean>;
    resume(id: string, options?: ActorOption): Promise<boolean>;
    remove(id: string, options?: ActorOption): Promise<boolean>;
    runNow(id: string, options?: ActorOption): Promise<JobSnapshot | null>;
}
type RecurringWrites = Pick<RecurringControl, "upsert" | "remove">;
export interface RecurringPageOptions extends OccurrencesOption {
    readonly cursor?: string;
    readonly limit?: number;
}
export interface RecurringPage {
    readonly recurring: readonly RecurringSnapshot[];
    readonly next: string | null;
}
export interface RecurringSnapshot {
    readonly scope: string;
    readonly id: string;
    readonly cron: string;
    readonly every?: string;
    readonly isDeclared?: true;
    readonly timeZone: string;
    readonly name: string;
    readonly version: string;
    readonly queue: string;
    readonly missed: Missed;
    readonly overlap: Overlap;
    readonly isPaused: boolean;
    readonly nextFireAt: Date | null;
    readonly lastFireAt: Date | null;
    readonly lastState: JobState | null;
    readonly lastJobId: string | null;
    readonly occurrences: readonly Date[];
}
export interface OccurrencesOption {
    readonly occurrences?: number;
}
export interface Admin {
    overview(options?: OverviewOptions): Promise<Overview>;
    list(filter?: JobFilter, page?: PageOptions): Promise<JobPage>;
    find(id: string): Promise<JobSnapshot[]>;
    counts(filter?: JobFilter): Promise<JobCounts>;
    count(filter?: JobFilter, options?: {
        readonly upTo?: number;
    }): Promise<BoundedCount>;
    countByState(filter?: Pick<JobFilter, "scope" | "queues" | "names" | "subject">): Promise<StateCounts>;
    lanes(): Promise<Lane[]>;
    lag(): Promise<QueueLag[]>;
    recurring(page?: RecurringPageOptions): Promise<RecurringPage>;
    audit(filter?: AuditFilter, page?: MessagePageOptions): Promise<AuditPage>;
    statistics(options?: StatisticsOptions): Promise<Statistics>;
    executors(options?: {
        readonly all?: boolean;
    }): Promise<ExecutorSnapshot[]>;
    unknown(): Promise<UnknownJobs[]>;
    cancelAll(filter: JobFilter, options: BulkOptions & {
        readonly reason?: string;
    }): Promise<BulkAnswer>;
}
export interface AuditPage {
    readonly entries: readonly AuditEntry[];
    readonly next: string | null;
    readonly searchedTo: Date | null;
}
export interface TimelineEntry extends StepSnapshot {
    readonly status: "open" | "sent" | "done" | "retrying" | "failed";
    readonly startedAt: Date;
    readonly endedAt: Date | null;
    readonly attempts: number;
    readonly error: string | null;
    readonly isStored: boolean;
}
interface StepControl {
    signal<Signals extends SignalOptions, Name extends StepName<keyof Signals & string>>(definition: AnyDefinition & WithSteps<string, Signals>, id: string, name: Name, ...value: SignalArgument<SchemaInput<SignalSchema<Signals, Name>>>): Promise<SignalAnswer>;
    steps(id: string, options?: GetOptions): Promise<StepSnapshot[]>;
    timeline(id: string, options?: TimelineOptions): Promise<TimelineEntry[]>;
}
interface TimelineOptions extends GetOptions {
}
type SignalArgument<Value> = null extends Value ? [
    value?: Value
] : [
    value: Value
];
export interface AwaitedStep {
    readonly name: string;
    readonly kind: Extract<StepKind, "sleep" | "signal" | "batch">;
    readonly deadline: Date;
}
interface AttemptsOptions {
    readonly executor?: boolean;
}
interface LogsOptions {
    readonly lastAttempts?: number;
}
export interface CancelBySubjectOptions extends ActorOption {
    readonly names?: readonly string[];
    readonly reason?: string;
}
export interface CancelBySubjectResult {
    readonly cancelled: number;
    readonly requested: number;
}
export interface TypedJob<D extends AnyDefinition> extends JobSnapshot {
    readonly payload: Payload<D>;
    readonly payloadText: string;
    readonly result: JobResult<D> | undefined;
}
export interface SingleJobs extends StepControl {
    get<D extends AnyDefinition>(definition: D, id: string): Promise<TypedJob<D> | null>;
    get(id: string, options: {
        readonly payload: true;
    }): Promise<JobDetails | null>;
    get(id: string): Promise<JobSnapshot | null>;
    listByKey(definition: AnyDefinition, key: string): Promise<JobSnapshot[]>;
    attempts(id: string, options: AttemptsOptions): Promise<AttemptSnapshot[]>;
    attempts(id: string): Promise<AttemptSnapshot[]>;
    logs(id: string, options?: LogsOptions): Promise<JobLogLine[]>;
    cancel(id: string, options?: {
        readonly reason?: string;
    } & ActorOption): Promise<CancelAnswer>;
    cancelBySubject(subject: string, options?: CancelBySubjectOptions): Promise<CancelBySubjectResult>;
    retry(id: string, options?: RetryOptions): Promise<RetryAnswer>;
    resurrect(id: string, options?: ResurrectOptions): Promise<ResurrectAnswer>;
    markSucceeded(id: string, options?: {
        readonly resultRef?: string | null;
    } & ActorOption & OnlyIfOption): Promise<MarkSucceededAnswer>;
    repair(id: string, options: RepairOptions): Promise<RepairAnswer>;
    reschedule(id: string, at: Date, options?: ActorOption): Promise<RescheduleAnswer>;
    runNow(id: string, options?: ActorOption & OnlyIfOption): Promise<RunNowAnswer>;
}
export interface JobControl extends SingleJobs {
    readonly scope: string;
}
interface OnlyIfOption {
    readonly onlyIf?: JobFilter;
}
export interface ChildrenOption {
    readonly children?: boolean;
}
export interface RetryOptions extends ActorOption, ChildrenOption {
    readonly at?: Date;
}
export interface ResurrectOptions extends RepairOptions, ChildrenOption {
    readonly redo?: readonly string[];
}
export interface RepairOptions extends ActorOption {
    readonly repaired?: Submission;
    readonly priority?: number;
    readonly queue?: string;
}
export interface ScopedDeadLetterFilter extends Omit<JobFilter, "scope"> {
    readonly reason?: readonly FailureReason[];
    readonly name?: string;
    readonly queue?: string;
    readonly group?: string;
    readonly includeInterrupted?: boolean;
    readonly includeCancelled?: boolean;
}
export interface DeadLetterFilter extends ScopedDeadLetterFilter {
    readonly scope?: string;
}
export interface DeadLetters<Filter extends ScopedDeadLetterFilter = DeadLetterFilter> {
    list(filter?: Filter, page?: PageOptions): Promise<JobPage>;
    count(filter?: Omit<Filter, "group">): Promise<Readonly<Partial<Record<FailureReason, number>>>>;
    groups(filter?: Omit<Filter, "group"> & {
        readonly newest?: number;
    }): Promise<DeadLetterGroups>;
    retry(filter: Filter, options: BulkOptions & ChildrenOption): Promise<BulkAnswer>;
    resurrect(filter: Filter, options: BulkOptions & ChildrenOption): Promise<BulkAnswer>;
    purge(filter: Filter, options: BulkOptions): Promise<BulkAnswer>;
}
export type AuditNote = Pick<AuditEntry, "action" | "scope" | "target" | "answer" | "details">;
export declare function noteOf(action: AuditAction, { scope, id }: {
    readonly scope: string | null;
    readonly id: string;
}, answer: string, how?: object): AuditNote;
export declare function entryOf(actor: string, callId: string | null, note: AuditNote, at: Micros): AuditEntry;
type KeyReason = {
    readonly reason: "key_paused";
    readonly key: string;
    readonly changedBy: string | null;
    readonly changedAt: Date;
} | {
    readonly reason: "key_ordered";
    readonly key: string;
    readonly holder: JobKey & {
        readonly state: JobState;
    };
} | {
    readonly reason: "key_concurrency";
    readonly key: string;
    readonly concurrency: number;
    readonly running: number;
} | {
    readonly reason: "key_rate";
    readonly key: string;
    readonly rate: NonNullable<Limit["rate"]>;
    readonly nextStartAt: Date;
};
export type WaitingReason = {
    readonly reason: "not_found";
} | {
    readonly reason: "not_waiting";
    readonly state: Exclude<JobState, "awaiting" | "queued">;
    readonly cancelRequestedAt?: Date;
    readonly cancelJobId?: string;
} | {
    readonly reason: "parents";
    readonly parents: readonly AwaitedParent[];
} | {
    readonly reason: "dedupe";
    readonly holderId: string;
} | {
    readonly reason: "due_later";
    readonly dueAt: Date;
    readonly step?: AwaitedStep;
    readonly retriedStep?: string;
    readonly problem?: "workflow_unknown";
} | {
    readonly reason: "waits_for_retry";
    readonly dueAt: Date;
    readonly failureReason: FailureReason;
} | {
    readonly reason: "queue_paused";
    readonly queue: string;
    readonly changedBy: string | null;
    readonly changedAt: Date;
} | Extract<KeyReason, {
    reason: "key_paused";
}> | NotServed | Exclude<KeyReason, {
    reason: "key_paused";
}> | {
    readonly reason: "cap_reached";
    readonly queue: string;
    readonly maxRunning: number;
    readonly running: number;
} | ({
    readonly reason: "others_first";
} & BoundedCount & Hindrances) | ({
    readonly reason: "executors_busy";
    readonly executors: number;
    readonly running: number;
} & Hindrances) | ({
    readonly reason: "about_to_start";
} & Hindrances);
type Hindrances = {
    readonly problems?: readonly ExecutorProblem[];
    readonly isCrashSuspect?: true;
};
export interface NotServed {
    readonly reason: "not_served";
    readonly missing: "executor" | "definition" | "queue" | "both";
    readonly lapsed: ReadonlyArray<Pick<ExecutorSnapshot, "id" | "name" | "host">>;
}
export type WhyWaiting = WaitingReason & {
    readonly text: string;
};
export interface RunAgainOptions extends ActorOption {
    readonly copyId?: string;
    readonly force?: boolean;
}
interface WorkflowControl {
    cancelWorkflow(id: string, options?: ActorOption & {
        readonly reason?: string;
    }): Promise<{
        readonly job: CancelAnswer;
        readonly descendants: number;
    }>;
    sendSignal(id: string, name: string, options?: ActorOption & {
        readonly value?: unknown;
        readonly definition?: AnyDefinition | undefined;
    }): Promise<SignalAnswer>;
}
export interface JobsById extends WorkflowControl, SingleJobs {
    whyWaiting(id: string): Promise<WhyWaiting>;
    runAgain(id: string, options?: RunAgainOptions): Promise<RunAgainResult>;
    family(id: string, options?: {
        readonly limit?: number;
    }): Promise<JobFamily>;
    wait<D extends AnyResultDefinition>(definition: D, id: string, options: {
        readonly timeout: Duration;
    }): Promise<JobResult<D>>;
    wait(id: string, options: {
        readonly timeout: Duration;
    }): Promise<JobSnapshot>;
    watch(id: string, options?: {
        readonly signal?: AbortSignal | undefined;
    }): AsyncGenerator<JobSnapshot, void, undefined>;
}
export interface Control extends JobControl, JobsById {
    list(filter?: Omit<JobFilter, "scope">, page?: PageOptions): Promise<JobPage>;
    counts(filter?: Omit<JobFilter, "scope">): Promise<JobCounts>;
    cancelAll(filter: Omit<JobFilter, "scope">, options: BulkOptions & {
        readonly reason?: string;
    }): Promise<BulkAnswer>;
    purge(filter: Omit<JobFilter, "scope">, options: BulkOptions): Promise<BulkAnswer>;
    readonly recurring: RecurringControl;
    readonly deadLetters: DeadLetters<ScopedDeadLetterFilter>;
}
export interface ScopedJobs<Em> extends Control {
    in(em: Em): TransactionControl;
}
export interface TransactionControl extends JobControl {
    readonly recurring: RecurringWrites;
}
export interface InboxGroup {
    readonly id: string;
    readonly consumer: string;
    readonly name: string;
    readonly pattern: string | null;
    readonly count: number;
    readonly replaying: number;
    readonly failedAgain: number;
    readonly last: Date;
    readonly examples: readonly string[];
}
export interface InboxGroups {
    readonly groups: readonly InboxGroup[];
    readonly searchedTo: Date | null;
}
export interface InboxPage {
    readonly messages: readonly DeadLetteredMessage[];
    readonly next: string | null;
}
export interface InboxControl {
    list(filter?: InboxFilter, page?: MessagePageOptions): Promise<InboxPage>;
    replay(messageId: string, consumer: string, options?: ActorOption): Promise<ReplayAnswer>;
}
export interface KeptDeadLetters {
    get(messageId: string, consumer: string): Promise<(Message & StoredDeadLetter) | null>;
    replayAll(filter: InboxFilter, options: BulkOptions): Promise<BulkAnswer>;
    discard(filter: InboxFilter, options: BulkOptions): Promise<BulkAnswer & {
        readonly running?: number;
    }>;
}
export interface InboxGrouping {
    groups(filter?: Omit<InboxFilter, "group"> & {
        readonly newest?: number;
    }): Promise<InboxGroups>;
}
export declare const WithoutScope: new () => JobsById;
export interface LimitControl {
    set(key: string, limits: Pick<LimitOptions, "concurrency" | "rate"> | null, options?: ActorOption): Promise<LimitKeyStatus>;
    pause(key: string, options?: ActorOption): Promise<LimitKeyStatus>;
    resume(key: string, options?: ActorOption): Promise<LimitKeyStatus>;
    list(options?: {
        readonly keys?: readonly string[];
        readonly after?: string;
        readonly limit?: number;
        readonly backlog?: boolean;
    }): Promise<LimitKeyStatus[]>;
}
export type HealthStatus = "ok" | "degraded" | "down";
export interface HealthOptions extends Pick<OverviewOptions, "maxLag" | "maxMessageLag"> {
    readonly timeout?: Duration;
}
export interface Health {
    readonly status: HealthStatus;
    readonly checks: {
        readonly storage: HealthCheck;
        readonly schema: HealthCheck;
        readonly executors: HealthCheck & {
            readonly active: readonly ExecutorHealth[];
        };
        readonly queues: HealthCheck & {
            readonly behind: readonly QueueHealth[];
            readonly limitKeys?: LimitKeyCounts;
        };
        readonly messages: HealthCheck & {
            readonly lagMs: number;
        };
    };
    readonly problems?: ReadonlyArray<Problem["code"]>;
}
export interface HealthCheck {
    readonly status: HealthStatus;
    readonly problem: string | null;
}
export interface ExecutorHealth extends Pick<ExecutorSnapshot, "id" | "name" | "host" | "concurrency" | "running" | "problems"> {
    readonly leaseLeftMs: number | null;
}
export interface QueueHealth extends QueueLag {
    readonly maxLagMs: number | null;
}
export interface QueueLoad {
    readonly awaiting: number;
    readonly queued: number;
    readonly running: number;
}
export interface QueueControl {
    pause(name: string, options?: ActorOption): Promise<QueueLoad & void>;
    resume(name: string, options?: ActorOption): Promise<QueueLoad & void>;
    limit(name: string, maxRunning: number | null, options?: ActorOption): Promise<QueueLoad & void>;
    list(): Promise<QueueSettings[]>;
}
export type FromJson<T> = 0 extends 1 & T ? T : T extends {
    toJSON(...args: never): infer Json;
} ? FromJson<Json> : T extends string | number | boolean | null | undefined | void ? T : T extends bigint | symbol | ((...args: never) => unknown) ? never : T extends object ? {
    [Key in keyof T]: FromJson<T[Key]>;
} : T;
export interface OnceOptions {
    readonly ttl: Duration;
    readonly claimTtl?: Duration;
}
export interface StepMethods<Em, Step extends string = string, Signals extends SignalOptions = SignalOptions> {
    step<T>(name: StepName<Step>, work: () => T | PromiseLike<T>, options?: StepOptions$1): Promise<FromJson<T>>;
    transactionalStep<T>(name: StepName<Step>, work: (em: Em) => Promise<T>, options?: StepOptions$1): Promise<FromJson<T>>;
    iterate<Cursor>(name: StepName<Step>, first: Cursor, page: (em: Em, cursor: FromJson<Cursor>) => Promise<Cursor | null | undefined>): Promise<FromJson<Cursor>>;
    sleep(name: StepName<Step>, until: Duration | Date): Promise<void>;
    waitForSignal<Name extends StepName<keyof Signals & string>>(name: Name, options: (WaitOptions | {
        readonly timeout: Date;
    }) & {
        readonly isLast?: boolean | undefined;
    }): Promise<{
        readonly value: SchemaOutput<SignalSchema<Signals, Name>>;
    } | null>;
    stageBatch(em: Em, name: StepName<Step>, submissions: readonly Submission[]): Promise<string[]>;
    waitForBatch(name: StepName<Step>, options: WaitOptions | {
        readonly timeout: Date;
    }): Promise<BatchCounts>;
}
type WorkflowMethods<Em, Step extends string = string, Signals extends SignalOptions = SignalOptions> = StepMethods<Em, Step, Signals> & {
    parallel<Branches extends ReadonlyArray<() => unknown> | [
    ]>(branches: Branches): Promise<{
        -readonly [K in keyof Branches]: Branches[K] extends (() => infer T) ? Awaited<T> : never;
    }>;
};
interface StepOptions$1 {
    readonly maxAttempts: number;
    readonly retry?: Pick<RetryPolicy, "base" | "factor" | "cap" | "jitter">;
}
export interface WaitOptions {
    readonly timeout: Duration;
}
type StepMethodsOf<D, Em> = Pick<StepMembers<D, Em>, keyof WorkflowMethods<Em>>;
type StepMembers<D, Em> = {
    steps: D extends WithSteps<infer Step, infer Signals> ? WorkflowMethods<Em, Step, Signals> : never;
    none: Partial<Record<keyof WorkflowMethods<Em>, unknown>>;
}[D extends WithSteps ? (0 extends 1 & D ? "none" : "steps") : "none"];
export interface RunningJob<P, Em, R = AnyValue> extends JobKey {
    readonly payload: P;
    readonly payloadText: string;
    readonly name: string;
    readonly version: string;
    readonly queue: string;
    readonly attempt: number;
    readonly maxAttempts: number;
    readonly scheduledFor: Date;
    readonly metadata: Readonly<Record<string, string>>;
    readonly subject?: string;
    readonly trace: TraceContext | null;
    readonly failure: JobFailure | null;
    readonly signal: AbortSignal;
    readonly em: Em;
    progress(percent: number, message?: string): void;
    log(this: void, message: unknown): void;
    transactional<T extends R>(work: (em: Em) => Promise<T>): Promise<T>;
    once<T>(key: string, options: OnceOptions, work: () => Promise<T>): Promise<FromJson<T>>;
    resultOf<D extends AnyResultDefinition>(definition: D, id: string): Promise<JobResult<D>>;
    resultOf<D extends AnyResultDefinition>(definition: D, ids: readonly string[]): Promise<Array<JobResult<D>>>;
}
export type HandlerResult = string | void;
export type JobHandler<D extends AnyDefinition, Em> = HandlerReturning<D, Em, Returned<D, HandlerResult>>;
export type AcceptedHandler<D extends AnyDefinition, Em> = [
    HandlerReturning<D, Em, Returned<D, unknown>>
][D extends unknown ? 0 : never];
export type JobOf<D, Em> = RunningJob<Payload<D>, Em, Returned<D, AnyValue>> & StepMethodsOf<D, Em>;
type AnyValue = HandlerResult | NonNullable<unknown> | null;
type HandlerReturning<D, Em, R> = (job: JobOf<D, Em>) => R | Promise<R>;
export interface RegisteredHandler<Em> {
    readonly definition: AnyDefinition;
    run(job: RunningJob<never, Em>): HandlerResult | Promise<HandlerResult>;
}
export type AbortWhy = "cancelled" | "timed_out" | "stopped" | "lost";
export declare class AttemptAbortedError extends JobsError {
    readonly code = "ATTEMPT_ABORTED";
    readonly key: JobKey;
    readonly attempt: number;
    readonly why: AbortWhy;
    constructor(key: JobKey, attempt: number, why: AbortWhy, options?: ErrorOptions);
}
export declare const testBench: unique symbol;
export interface TestBench<Em> {
    readonly clock: SettableClock;
    readonly logger: Logger;
    hear(listener: (hint: StoreHint) => void): () => unknown;
    place(em: Em | undefined): Promise<TestStores>;
    readonly stage: Stage;
    staged(em: Em, definition: {
        readonly name: string;
        readonly version: string;
    } | null): Promise<StagedText[]>;
}
interface TestStores {
    store(): JobStore & Pick<JobQueries, "list">;
    readonly limits: LimitKeyStore;
    readonly recurring: RecurringStore;
    readonly idempotency: IdempotencyStore;
    readonly environment: ExecutorEnvironment<unknown>;
}
interface StagedText {
    readonly job: JobSnapshot;
    readonly payload: string;
}
export interface ExecutorOptions {
    readonly concurrency?: number;
    readonly queues?: readonly string[] | QueueConcurrency;
    readonly pollInterval?: Duration;
    readonly progressInterval?: Duration;
    readonly renewEvery?: Duration;
    readonly maintenanceInterval?: Duration;
    readonly retention?: Retention | false;
    readonly statistics?: boolean;
    readonly drainTimeout?: Duration;
    readonly abortGrace?: Duration;
    readonly name?: string;
    readonly lease?: Duration | false;
    readonly clockSkew?: Duration;
}
type QueueConcurrency = Readonly<Record<string, number>>;
export interface Retention {
    readonly succeeded?: Duration | false;
    readonly cancelled?: Duration | false;
    readonly failed?: Duration | false;
    readonly interrupted?: Duration | false;
    readonly audit?: Duration | false;
}
export type MiddlewareJob<Em> = Omit<RunningJob<unknown, Em>, "progress" | "log" | "transactional" | "once" | "resultOf">;
export type JobMiddleware<Em> = {
    call(job: MiddlewareJob<Em>, next: () => Promise<HandlerResult>): Promise<HandlerResult>;
}["call"];
export declare class MiddlewareError extends JobsError {
    readonly code = "MIDDLEWARE";
}
export interface OutgoingMessage extends Message {
    readonly document: string;
    readonly destination: string | null;
    readonly key: string | null;
    readonly correlationId: string | null;
    readonly traceParent: string | null;
    readonly traceState: string | null;
    readonly baggage?: string;
}
export type PublishAnswer = string | undefined | Error;
export interface Transport {
    publish(messages: readonly OutgoingMessage[], signal: AbortSignal): Promise<readonly PublishAnswer[] | void>;
    close?(): Promise<void>;
}
export type Telemetry = (jobs: MeasuredJobs) => JobsTelemetry;
export interface MeasuredJobs {
    isRelaying(): boolean;
    backlog(): Promise<readonly Backlog[]>;
    messageLagMs(): Promise<number>;
    problems?(): Promise<readonly string[]>;
    onMessaging?(listener: (isActive: boolean) => void): void;
}
export interface ReceivedMessage {
    readonly message: Message;
    readonly consumer: string;
    readonly trace: TraceContext | null;
    readonly baggage?: string | null;
}
export interface JobsTelemetry {
    send<T>(operation: "stage" | "submit", submissions: readonly Submission[], next: () => Promise<T>): Promise<T>;
    trace(): TraceContext | undefined;
    baggage?(): string | undefined;
    readonly handle: JobMiddleware<unknown>;
    step?<T>(name: string, next: () => Promise<T>): Promise<T>;
    publish<T>(messages: readonly OutgoingMessage[], next: () => Promise<T>): Promise<T>;
    receive<T extends {
        readonly outcome: string;
    }>(received: ReceivedMessage, next: () => Promise<T>): Promise<T>;
    batch?<T>(name: string, members: ReadonlyArray<Pick<ReceivedMessage, "trace" | "baggage">>, next: () => Promise<T>): Promise<T>;
    listen(event: JobsEvent): void;
    detached<T>(work: () => T): T;
}
export interface ExecutorHost<Em> {
    readonly store: JobStore & Partial<JobQueries>;
    readonly recurring: RecurringStore;
    readonly idempotency: IdempotencyStore;
    readonly environment: ExecutorEnvironment<Em>;
    readonly clock: Clock;
    readonly logger: Logger;
    readonly events?: EventStream;
    readonly random: () => number;
    readonly telemetry?: JobsTelemetry | undefined;
}
interface StopOnSignalsOptions {
    readonly deferListeners?: boolean;
}
export interface RunUntilIdleOptions {
    readonly timeout?: Duration;
}
export interface RunUntilIdleResult {
    readonly succeeded: number;
    readonly failed: number;
    readonly rescheduled: number;
    readonly timedOut: boolean;
}
export declare class Executor<Em = any> {
    #private;
    constructor(host: ExecutorHost<Em>, handlers: ReadonlyArray<RegisteredHandler<Em>>, options?: ExecutorOptions, middleware?: ReadonlyArray<JobMiddleware<Em>>);
    start(): Promise<void>;
    runUntilIdle(options?: RunUntilIdleOptions): Promise<RunUntilIdleResult>;
    stop(): Promise<void>;
    stopOnSignals(signals?: readonly NodeJS.Signals[], options?: StopOnSignalsOptions): () => void;
}
export interface OutboxPage {
    readonly messages: readonly OutboxMessageSnapshot[];
    readonly next: string | null;
}
export interface OutboxControl {
    list(filter?: OutboxFilter, page?: MessagePageOptions): Promise<OutboxPage>;
    get(id: string): Promise<(OutboxMessageSnapshot & Message) | null>;
    counts(): Promise<OutboxCounts>;
    resend(filter: OutboxFilter, options: BulkOptions): Promise<BulkAnswer>;
    discard(filter: Omit<OutboxFilter, "states">, options: BulkOptions): Promise<BulkAnswer>;
}
interface CloseWatchParts {
    readonly beforeClose: (listener: () => Promise<void>) => () => void;
    readonly logger: Logger;
    readonly what: "an executor" | "a relay";
    readonly isStarted: () => boolean;
    readonly stop: () => Promise<void>;
}
export interface RelayOptions {
    readonly transport: Transport;
    readonly batchSize?: number;
    readonly timeout?: Duration;
    readonly retry?: Omit<RetryPolicy, "lifetime" | "timeouts">;
    readonly maxFailures?: number;
    readonly retention?: Duration;
    readonly pollInterval?: Duration;
}
interface RelayHost {
    readonly store: OutboxStore;
    readonly refuseTransaction: () => void;
    readonly beforeClose: CloseWatchParts["beforeClose"];
    readonly pollIntervalMs?: number | undefined;
    readonly clock: Clock;
    readonly logger: Logger;
    readonly events: EventStream;
    readonly messagingProblems: MessagingProblems;
    readonly databaseWatch?: DatabaseWatch | undefined;
    readonly random: () => number;
    readonly telemetry?: JobsTelemetry | undefined;
}
export declare class Relay {
    #private;
    constructor(host: RelayHost, options: RelayOptions);
    get isStarted(): boolean;
    start(): Promise<void>;
    stop(): Promise<void>;
    stopOnSignals(signals?: readonly NodeJS.Signals[], options?: StopOnSignalsOptions): () => void;
}
export interface BatchingOptions<Member> {
    readonly size?: number;
    readonly groupBy?: (member: Member) => string | number | null | undefined;
    readonly splitAfter?: Duration;
}
export declare function defineMessage<S extends StandardSchema>(options: MessageOptions<SchemaInput<S>, SchemaOutput<S>> & {
    readonly schema: S;
}): MessageDefinition<SchemaInput<S>, SchemaOutput<S>>;
export declare function defineMessage<P>(): (options: MessageOptions<P, P>) => MessageDefinition<P, P>;
export interface MessageDefinition<Input, Output> {
    readonly name: string;
    readonly version: string;
    create(payload: Input, options?: CreateOptions): TypedMessage<Output>;
    parse(content: string): Output;
}
export interface TypedMessage<Output> extends Message {
    readonly payload: Output;
}
export type MessageOf<D extends AnyMessageDefinition> = TypedMessage<ReturnType<D["parse"]>>;
export type AnyMessageDefinition = MessageDefinition<never, unknown>;
type CreateOptions = {
    readonly id?: string;
    readonly scope?: string;
};
type MessageOptions<Input, Output> = CommonOptions<Input> & (LocalOptions | RelayedOptions<Output>);
interface CommonOptions<Input> {
    readonly name: string;
    readonly version?: string;
    readonly subscribers?: ReadonlyArray<AnyDefinition & {
        readonly create: (payload: Input) => unknown;
    }>;
}
interface RelayedOptions<Output> {
    readonly key: ((payload: Output) => string | null) | null;
    readonly local?: false;
}
interface LocalOptions {
    readonly local: true;
    readonly key?: never;
}
export interface Unit<Em> {
    readonly em: Em;
    readonly signal: AbortSignal;
    stage(submission: Submission): Promise<StageResult>;
    stage(submissions: readonly Submission[]): Promise<StageResult[]>;
    readonly outbox: Outbox;
}
export interface Outbox {
    add(message: Message, options?: OutboxOptions): void;
}
export type Consumed = {
    readonly outcome: "processed" | "already_processed";
    readonly reply: "ack";
} | {
    readonly outcome: "lost" | "aborted";
    readonly reply: "requeue";
} | {
    readonly outcome: "busy" | "snoozed";
    readonly reply: "requeue";
    readonly retryAt: Date;
} | {
    readonly outcome: "failed";
    readonly reply: "requeue";
    readonly retryAt: Date;
    readonly error: unknown;
} | {
    readonly outcome: "dead_lettered";
    readonly reply: "reject";
    readonly error?: unknown;
};
export type BatchConsumed = Consumed | Refusal;
type Refusal = {
    readonly outcome: "invalid";
    readonly reply: "reject";
    readonly error: unknown;
} | {
    readonly outcome: "refused";
    readonly reply: "requeue";
    readonly error: unknown;
};
export declare function defineJob<const Name extends string, S extends StandardSchema, R extends ResultOption, const Steps extends StepNames = undefined, Signals extends SignalSchemas = undefined>(options: DefinitionOptions<Name, SchemaInput<S>, SchemaOutput<S>> & StepOptions<Steps, Signals> & {
    readonly schema: S;
    readonly result: R;
}): Defined<JobDefinitionWithResult<SchemaInput<S>, SchemaOutput<S>, SchemaInput<R>, SchemaOutput<R>, Name>, Steps, Signals>;
export declare function defineJob<const Name extends string, S extends StandardSchema, const Steps extends StepNames = undefined, Signals extends SignalSchemas = undefined>(options: DefinitionOptions<Name, SchemaInput<S>, SchemaOutput<S>> & StepOptions<Steps, Signals> & {
    readonly schema: S;
}): Defined<JobDefinition<SchemaInput<S>, SchemaOutput<S>, Name>, Steps, Signals>;
export declare function defineJob(): DefineWithoutSchema<unknown>;
export declare function defineJob<P, R>(): <const Name extends string, const Steps extends StepNames = undefined, Signals extends SignalSchemas = undefined>(options: DefinitionOptions<Name, P, P> & StepOptions<Steps, Signals> & {
    readonly result: true;
}) => Defined<JobDefinitionWithResult<P, P, R, FromJson<R>, Name>, Steps, Signals>;
export declare function defineJob<P>(): DefineWithoutSchema<P>;
export declare namespace defineJob {
    var withDefaults: (defaults: Pick<DefinitionOptions<string> & StepOptions<unknown, unknown>, ShareableOption>) => typeof defineJob;
}
export declare const defineWorkflow: typeof defineJob;
type DefineWithoutSchema<P> = {
    <const Name extends string, R extends ResultOption, const Steps extends StepNames = undefined, Signals extends SignalSchemas = undefined>(options: DefinitionOptions<Name, P, P> & StepOptions<Steps, Signals> & {
        readonly result: R;
    }): Defined<JobDefinitionWithResult<P, P, SchemaInput<R>, SchemaOutput<R>, Name>, Steps, Signals>;
    <const Name extends string, const Steps extends StepNames = undefined, Signals extends SignalSchemas = undefined>(options: DefinitionOptions<Name, P, P> & StepOptions<Steps, Signals>): Defined<JobDefinition<P, P, Name>, Steps, Signals>;
};
type StepNames = readonly string[] | undefined;
type SignalSchemas = SignalOptions | undefined;
type Defined<D, Steps extends StepNames, Signals extends SignalSchemas> = [
    undefined,
    undefined
] extends [
    Steps,
    Signals
] ? D : D & WithSteps<NonNullable<Steps>[number], undefined extends Signals ? Record<never, never> : NonNullable<Signals>>;
export interface DefinitionOptions<Name extends string, Input = never, Output = unknown> {
    readonly name: Name;
    readonly version?: string;
    readonly queue?: string;
    readonly priority?: number;
    readonly maxAttempts?: number;
    readonly retry?: RetryPolicy | false;
    readonly timeout?: Duration;
    readonly expiresAfter?: Duration;
    readonly onInterrupt?: OnInterrupt;
    readonly keep?: Keep;
    readonly onFailure?: AnyDefinition & {
        readonly create: (payload: Input) => unknown;
    };
    readonly onCancel?: AnyDefinition & {
        readonly create: (payload: Input) => unknown;
    };
    readonly limit?: LimitOptions<Output>;
    readonly subject?: (payload: Output) => string | null;
}
interface StepOptions<Steps, Signals> {
    readonly steps?: Steps;
    readonly signals?: Signals;
    readonly repeatedSignals?: ReadonlyArray<Extract<keyof Signals, string>>;
    readonly entities?: "shared" | "legacy";
}
declare const shareable: readonly [
    "queue",
    "priority",
    "maxAttempts",
    "retry",
    "timeout",
    "onInterrupt",
    "keep",
    "entities"
];
type ShareableOption = (typeof shareable)[number];
export declare class StepFailedError extends JobsError {
    readonly code = "STEP_FAILED";
    readonly step: string;
    readonly attempts: number;
    readonly cause: Error & {
        readonly code?: string | number;
    };
    constructor(step: string, attempts: number, cause: Error);
}
export declare class PermanentError extends JobsError {
    readonly code = "PERMANENT";
}
export declare class RetryAfterError extends JobsError {
    readonly code = "RETRY_AFTER";
    readonly after: Duration | Date;
    constructor(after: Duration | Date, message?: string, options?: ErrorOptions);
}
export declare class SnoozeError extends JobsError {
    readonly code = "SNOOZE";
    readonly delay: Duration | Date;
    constructor(delay: Duration | Date, message?: string);
}
export declare class PayloadInvalidError extends JobsError {
    readonly code = "PAYLOAD_INVALID";
}
export declare class ResultInvalidError extends JobsError {
    readonly code = "RESULT_INVALID";
}
export declare class KeyInProgressError extends JobsError {
    readonly code = "KEY_IN_PROGRESS";
    readonly job: JobKey;
    readonly key: string;
    readonly delay: Duration;
    constructor(job: JobKey, key: string, delay: Duration);
}
export declare class UnitRolledBackError extends JobsError {
    readonly code = "UNIT_ROLLED_BACK";
    constructor(what: string, options?: ErrorOptions);
}
export declare class UnitEndedError extends JobsError {
    readonly code = "UNIT_ENDED";
    constructor(what: string);
}
export declare class ConcurrentUnitError extends JobsError {
    readonly code = "CONCURRENT_UNIT";
    constructor();
}
export declare class UnitControlError extends JobsError {
    readonly code = "UNIT_CONTROL";
    constructor(what: string);
}
export declare class MessageLostError extends JobsError {
    readonly code = "MESSAGE_LOST";
    readonly messageId: string;
    readonly consumer: string;
    constructor(messageId: string, consumer: string);
}
export interface BatchedJob<P> extends Omit<RunningJob<P, unknown>, "em" | "transactional" | "once"> {
    readonly signal: AbortSignal;
}
type BatchResults<R> = [
    void
] extends [
    R
] ? unknown : readonly R[] | Promise<readonly R[]>;
export declare function transactionalBatch<P, Em, R = void>(options: BatchingOptions<BatchedJob<P>>, work: (em: Em, jobs: ReadonlyArray<BatchedJob<P>>) => BatchResults<R>): (job: RunningJob<P, Em, never>) => Promise<R>;
export declare class WaitTimeoutError extends JobsError {
    readonly code = "WAIT_TIMEOUT";
    readonly key: JobKey;
    readonly state: JobState | null;
    constructor(key: JobKey, state: JobState | null);
}
export interface AttemptFate {
    readonly attempt: {
        readonly state: AttemptState;
        readonly resultRef: string | null;
        readonly failureReason: string | null;
        readonly error: string | null;
    } | null;
    readonly job: {
        readonly state: JobState;
        readonly token: string | null;
        readonly attemptCount: number;
        readonly failureReason: string | null;
        readonly isCancelRequested: boolean;
        readonly isSpent?: boolean;
    } | null;
}
export declare function attemptStatus(ref: AttemptRef, fate: AttemptFate): AttemptStatus;
export declare function whyNotEnded(ref: AttemptRef, fate: AttemptFate): NotEnded;
export declare function stateSettledBefore(settlement: Settlement, fate: AttemptFate): JobState | null;
export declare function occurrencesOf({ template, overlap }: Pick<RecurringJob, "template" | "overlap">, occurrences: ReadonlyArray<Micros | null>, isActive: boolean): Submission[];
export declare function refuseCircle(submissions: ReadonlyArray<Pick<Submission, "scope" | "id" | "after" | "dedupe">>): void;
export declare function refuseForeignRepair(job: Pick<JobSnapshot, "scope" | "id" | "name" | "version">, repair: Resurrection["repair"]): void;
export type RequestFields = Pick<Submission, "name" | "version" | "payload" | "queue" | "maxAttempts" | "notBefore">;
export declare function differencesBetween(stored: RequestFields, submitted: RequestFields): IdentityDifference[];
export interface MemoryJobsOptions {
    readonly clock?: Clock;
    readonly logger?: Logger;
    readonly trace?: TraceHook;
}
export interface MemoryExecutorOptions extends Omit<ExecutorOptions, "lease"> {
    readonly handlers: ReadonlyArray<RegisteredHandler<undefined>>;
    readonly middleware?: ReadonlyArray<JobMiddleware<undefined>>;
    readonly lease?: ExecutorOptions["lease"];
}
export declare class MemoryJobs extends WithoutScope {
    #private;
    readonly store: JobStore & JobQueries;
    readonly queues: QueueControl;
    readonly limits: LimitControl;
    readonly admin: Admin;
    readonly deadLetters: DeadLetters;
    readonly events: JobsEvents;
    readonly [testBench]: TestBench<undefined>;
    constructor(options?: MemoryJobsOptions);
    submit(submission: Submission): Promise<StageResult>;
    submit(submissions: readonly Submission[]): Promise<StageResult[]>;
    stage(em: unknown, submission: Submission): Promise<StageResult>;
    stage(em: unknown, submissions: readonly Submission[]): Promise<StageResult[]>;
    stageAndFlush(em: unknown, submission: Submission | (() => Submission)): Promise<StageResult>;
    stageAndFlush(em: unknown, submissions: readonly Submission[] | (() => readonly Submission[])): Promise<StageResult[]>;
    scope(scope: string): Control;
    get recurring(): RecurringControl;
    health(options?: HealthOptions): Promise<Health>;
    handler<D extends AnyDefinition>(definition: D, run: AcceptedHandler<D, undefined>): RegisteredHandler<undefined>;
    executor(options: MemoryExecutorOptions): Executor<undefined>;
}
interface RemoteNotifier {
    send(hint: Hint): void;
    listen(): void;
    stop(): Promise<void>;
}
declare class NotificationChannel {
    #private;
    constructor(logger?: Logger, local?: Set<HintListener>);
    get reach(): "local" | "everywhere";
    connect(remote: RemoteNotifier): void;
    subscribe(listener: HintListener): () => Promise<void>;
    hear(listener: HintListener): () => void;
    send(hint: Hint): void;
    deliver(hint: Hint): void;
}
declare class Table<Row extends object> {
    #private;
    constructor(journal: Journal, onChange?: (before: Row | undefined, after: Row | undefined) => void);
    get(key: string): Row | undefined;
    all(): Row[];
    put(key: string, row: Row): void;
    delete(key: string): void;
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
interface StoredJob extends JobKey, StoredOptions, LimitKeys {
    readonly name: string;
    readonly version: string;
    readonly payload: string;
    readonly payloadOverride: string | null;
    readonly initialQueue: string | null;
    readonly attemptLimit: number;
    readonly notBefore: Micros | null;
    readonly nextRunAt: Micros;
    readonly state: JobState;
    readonly attemptCount: number;
    readonly failureCount: number;
    readonly token: string | null;
    readonly executorId: string | null;
    readonly keep?: Keep;
    readonly timeoutMs: number | null;
    readonly retryPolicy: ResolvedRetryPolicy | false | null;
    readonly retryUntil: Micros | null;
    readonly progress: number;
    readonly progressMessage: string | null;
    readonly cancelRequestedAt: Micros | null;
    readonly cancelReason: string | null;
    readonly resultRef: string | null;
    readonly result?: string;
    readonly failureReason: FailureReason | null;
    readonly lastError: string | null;
    readonly failure?: JobFailure;
    readonly copyOf?: string;
    readonly uniqueKey: string | null;
    readonly dedupe?: Dedupe;
    readonly heldKey: string | null;
    readonly metadata: Readonly<Record<string, string>>;
    readonly subject?: string;
    readonly recurringId: string | null;
    readonly trace: TraceContext | null;
    readonly changedBy: string | null;
    readonly after: readonly string[];
    readonly createdAt: Micros;
    readonly startedAt?: Micros | null;
    readonly finishedAt: Micros | null;
    readonly revision: number;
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
    readonly log?: string | undefined;
    readonly limitKey?: string;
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
interface StoredKey {
    readonly hash: string;
    readonly state: "in_progress" | "completed";
    readonly owner: JobKey & {
        readonly token: string;
    };
    readonly expiresAt: Micros;
    readonly value: string | null;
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
interface StoredQueue {
    readonly name: string;
    readonly isPaused: boolean;
    readonly maxRunning: number | null;
    readonly changedBy: string | null;
    readonly updatedAt: Micros;
}
export declare class MemoryDatabase {
    #private;
    readonly jobs: JobTable;
    readonly attempts: Table<StoredAttempt>;
    readonly executors: Table<StoredExecutor>;
    readonly queues: Table<StoredQueue>;
    readonly recurring: Table<StoredRecurringJob>;
    readonly keys: Table<StoredKey>;
    readonly statistics: Table<PeriodCounts>;
    readonly audit: AuditLog;
    readonly hints: NotificationChannel;
    onResolved: (jobs: readonly ResolvedJob[]) => void;
    constructor(logger?: Logger);
    atomically<T>(work: () => T): T;
    noteResolved({ scope, id, name, version, queue }: StoredJob, state: "queued" | "cancelled"): void;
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
    countOrphans(upTo: number): Promise<number>;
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
type PurgeBy = DoneBy & Conditional;
export interface MemoryStoreParts {
    readonly database: MemoryDatabase;
    readonly clock: Clock;
    readonly creationClock: CreationClock;
}
export declare class MemoryJobStore extends MemoryJobQueries implements JobStore {
    #private;
    readonly capabilities: Readonly<{
        readonly wakeUp: "local";
    }>;
    constructor({ database, clock, creationClock }: MemoryStoreParts);
    submit(submissions: readonly Submission[]): Promise<StageResult[]>;
    register(executor: ExecutorRegistration): Promise<void>;
    renew(executorId: string, leaseUntil: Micros): Promise<RenewAnswer>;
    recoverLapsed(limit: number, horizon?: number): Promise<RecoverLapsedAnswer>;
    updateExecutor(executorId: string, metadata: ExecutorRegistration["metadata"]): Promise<void>;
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
    resurrect(key: JobKey, how: Resurrection & Conditional): Promise<ResurrectAnswer>;
    markSucceeded(...[key, how]: Parameters<JobStore["markSucceeded"]>): ReturnType<JobStore["markSucceeded"]>;
    returnFamily(...[key, how]: Parameters<Required<JobStore>["returnFamily"]>): Promise<FamilyAnswer>;
    repair(key: JobKey, how: Repair): Promise<RepairAnswer>;
    runNow(key: JobKey, by?: DoneBy & Conditional): Promise<RunNowAnswer>;
    prune(policy: PrunePolicy): Promise<PruneAnswer>;
    purge(keys: readonly JobKey[], states: readonly FinishedState[], by?: PurgeBy): Promise<number>;
    subscribe(listener: (hint: StoreHint) => void): () => Promise<void>;
}
export declare class MemoryIdempotencyStore implements IdempotencyStore {
    #private;
    constructor({ database, clock }: Pick<MemoryStoreParts, "database" | "clock">);
    claimKey(attempt: AttemptRef, key: string, expiresAt: Micros): Promise<ClaimKeyAnswer>;
    completeKey(attempt: AttemptRef, key: string, value: string | null, expiresAt: Micros): Promise<"completed" | "lost">;
    releaseKey(attempt: AttemptRef, key: string): Promise<void>;
    pruneKeys(limit: number): Promise<number>;
}
export declare class MemoryQueueStore implements QueueStore {
    #private;
    constructor({ database, clock }: Pick<MemoryStoreParts, "database" | "clock">);
    setQueuePaused(name: string, isPaused: boolean, actor: string | null): Promise<void>;
    setQueueLimit(name: string, maxRunning: number | null, actor: string | null): Promise<void>;
    queueSettings(): Promise<QueueSettings[]>;
}
export declare class MemoryRecurringStore implements RecurringStore {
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
    fire(firing: Firing): Promise<FireAnswer>;
    runRecurringNow(key: JobKey, by?: DoneBy): Promise<JobSnapshot | null>;
}
export interface MemoryStores {
    readonly jobs: MemoryJobStore;
    readonly queues: MemoryQueueStore;
    readonly recurring: MemoryRecurringStore;
    readonly idempotency: MemoryIdempotencyStore;
}
export declare function memoryStores(clock: Clock, database?: MemoryDatabase): MemoryStores;
export interface DrainError extends JobKey {
    readonly name: string;
    readonly attempt: number;
    readonly error: unknown;
}
export interface DrainResult {
    readonly succeeded: number;
    readonly failed: number;
    readonly rescheduled: number;
    readonly snoozed: number;
    readonly cancelled: number;
    readonly lost: number;
    readonly errors: readonly DrainError[];
    readonly heldBack: readonly KeyReason[];
    readonly nextDueAt: Date | null;
}
export interface DrainOptions<Em> {
    readonly handlers: ReadonlyArray<RegisteredHandler<never>>;
    readonly middleware?: ReadonlyArray<JobMiddleware<Em>>;
    readonly em?: Em;
    readonly limit?: number;
    readonly throwErrors?: boolean;
    readonly replay?: boolean;
}
export declare class DrainLimitError extends JobsError {
    readonly code = "DRAIN_LIMIT";
    readonly limit: number;
    constructor(limit: number);
}
export interface TestKit<Em> {
    readonly clock: TestClock;
    staged<D extends AnyDefinition>(em: Em, definition: D): Promise<Array<StagedJob<Payload<D>>>>;
    staged(em: Em): Promise<Array<StagedJob<unknown>>>;
    drain(options: DrainOptions<Em>): Promise<DrainResult>;
}
export declare function testJobs<Em>(jobs: {
    readonly [testBench]: TestBench<Em>;
}): TestKit<Em>;
export declare class TestClock {
    #private;
    constructor(clock: SettableClock);
    get now(): Date;
    advance(by: Duration): void;
    set(to: Date): void;
    restore(): void;
}
export interface StagedJob<P> extends JobSnapshot {
    readonly payload: P;
    readonly payloadText: string;
}
export interface WriteResult {
    readonly body?: string | Uint8Array;
    readonly headers?: Readonly<Record<string, string | undefined>>;
}
export type KafkaConfig = Readonly<Record<string, unknown>>;
export declare class MissingPackageError extends JobsError {
    readonly code = "MISSING_PACKAGE";
    readonly packageName: string;
    constructor(packageName: string, options?: ErrorOptions);
}
export interface Webhook {
    readonly url: string | URL;
    readonly secret: string | readonly string[];
    readonly id: string;
    readonly body: string;
    readonly signal?: AbortSignal;
    readonly headers?: Readonly<Record<string, string>>;
    readonly timeout?: Duration;
}
export { StepOptions$1 as StepOptions };
