declare function lockJobTables(schema?: string): string;
declare const jobStates: readonly [
    "awaiting",
    "queued",
    "running",
    "succeeded",
    "failed",
    "cancelled",
    "interrupted"
];
type JobState = (typeof jobStates)[number];
declare const activeStates: readonly [
    "awaiting",
    "queued",
    "running"
];
declare const finishedStates: readonly [
    "succeeded",
    "failed",
    "cancelled",
    "interrupted"
];
type FinishedState = (typeof finishedStates)[number];
declare const attemptStates: readonly [
    "running",
    "succeeded",
    "failed",
    "cancelled",
    "interrupted",
    "snoozed"
];
type AttemptState = (typeof attemptStates)[number];
type OnInterrupt = "hold" | "requeue";
declare const failureReasons: readonly [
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
type FailureReason = (typeof failureReasons)[number];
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
type Duration = number | `${number}${DurationUnit}` | `${number}${"w" | "d" | "h" | "m" | "min" | "s"}${number}${"d" | "h" | "m" | "min" | "s" | "ms"}` | `${number}${"week" | "day" | "hour" | "minute"}${"" | "s"}${number}${"day" | "hour" | "minute" | "second"}${"" | "s"}` | `${number}d${number}h${number}m` | `${number}h${number}m${number}s`;
interface JobKey {
    readonly scope: string;
    readonly id: string;
}
declare abstract class JobsError extends Error {
    abstract readonly code: string;
    constructor(message: string, options?: ErrorOptions);
}
declare class InvalidSubmissionError extends JobsError {
    readonly code = "INVALID_SUBMISSION";
    readonly field: string;
    readonly rule: string;
    constructor(field: string, rule: string, options?: ErrorOptions & {
        got?: unknown;
        message?: string;
    });
}
declare class InvalidOptionError extends JobsError {
    readonly code = "INVALID_OPTION";
    readonly option: string;
    readonly rule: string;
    readonly value: unknown;
    constructor(option: string, rule: string, value: unknown, options?: {
        message?: string;
        advice?: string;
    });
}
declare class TransactionRequiredError extends JobsError {
    readonly code = "TRANSACTION_REQUIRED";
    constructor(what: string, advice: string);
}
declare class AmbientTransactionError extends JobsError {
    readonly code = "AMBIENT_TRANSACTION";
    readonly operation: string;
    constructor(operation: string, advice: string);
}
declare class TransactionEndedError extends JobsError {
    readonly code = "TRANSACTION_ENDED";
    constructor(why: string, options?: ErrorOptions);
}
declare class TransactionControlError extends JobsError {
    readonly code = "TRANSACTION_CONTROL";
    readonly call: string;
    constructor(call: string);
}
declare class SavepointConflictError extends JobsError {
    readonly code = "SAVEPOINT_CONFLICT";
    constructor(subject: string, fate: "undone" | "kept");
}
declare class EntityManagerMismatchError extends JobsError {
    readonly code = "ENTITY_MANAGER_MISMATCH";
    constructor(explanation: string);
}
interface IdentityDifference {
    readonly field: "name" | "version" | "payload" | "queue" | "maxAttempts" | "notBefore";
    readonly stored?: unknown;
    readonly submitted?: unknown;
}
declare class JobIdentityConflictError extends JobsError {
    readonly code = "JOB_IDENTITY_CONFLICT";
    readonly key: JobKey;
    readonly differences: readonly IdentityDifference[];
    constructor(key: JobKey, differences: readonly IdentityDifference[]);
}
declare class ParentNotFoundError extends JobsError {
    readonly code = "PARENT_NOT_FOUND";
    readonly key: JobKey;
    readonly parentId: string;
    constructor(key: JobKey, parentId: string);
}
declare class AttemptMissingError extends JobsError {
    readonly code = "ATTEMPT_MISSING";
    readonly key: JobKey;
    readonly attempt: number;
    constructor(key: JobKey, attempt: number);
}
declare class AttemptSettledError extends JobsError {
    readonly code = "ATTEMPT_SETTLED";
    readonly key: JobKey;
    readonly attempt: number;
    constructor(key: JobKey, attempt: number, operation: string, since: string, options?: ErrorOptions);
}
declare class StaleAttemptError extends JobsError {
    readonly code = "STALE_ATTEMPT";
    readonly key: JobKey;
    readonly attempt: number;
    constructor(key: JobKey, attempt: number);
}
declare class EntitiesNotRegisteredError extends JobsError {
    readonly code = "ENTITIES_NOT_REGISTERED";
    readonly entities: readonly string[];
    constructor(entities: readonly string[]);
}
declare class SchemaMissingError extends JobsError {
    readonly code = "SCHEMA_MISSING";
    constructor(options?: ErrorOptions & Partial<Record<"missing" | "grants" | "defects", readonly string[]>> & {
        searched?: string;
    });
}
declare class UnsupportedDriverError extends JobsError {
    readonly code = "UNSUPPORTED_DRIVER";
    readonly driver: string;
    constructor(driver: string);
}
declare class ConnectionTimeoutError extends JobsError {
    readonly code = "CONNECTION_TIMEOUT";
    constructor(operation: string, options?: ErrorOptions & {
        reason?: string;
    });
}
declare class ExecutorStalledError extends JobsError {
    readonly code = "EXECUTOR_STALLED";
    constructor(options?: ErrorOptions);
}
declare class InsertRefusedError extends JobsError {
    readonly code = "INSERT_REFUSED";
    readonly key: JobKey;
    constructor(key: JobKey);
}
declare class UnsupportedDatabaseError extends JobsError {
    readonly code = "UNSUPPORTED_DATABASE";
    readonly setting: string;
    constructor(setting: string, found: string, fix: string);
}
type Micros = number;
interface Clock {
    now(): Micros;
}
declare class CreationClock implements Clock {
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
type Keep = "everything" | "job" | "nothing";
interface StoredOptions {
    readonly queue: string;
    readonly priority: number;
    readonly maxAttempts: number;
    readonly onInterrupt: OnInterrupt;
}
interface JobFailure {
    readonly id: string;
    readonly name: string;
    readonly state: "failed" | "interrupted";
    readonly reason: FailureReason;
    readonly message: string | null;
}
interface RetryPolicy {
    readonly base?: Duration;
    readonly factor?: number;
    readonly cap?: Duration;
    readonly jitter?: number;
    readonly lifetime?: Duration;
    readonly timeouts?: boolean;
}
interface ResolvedRetryPolicy {
    readonly baseMs: number;
    readonly factor: number;
    readonly capMs: number;
    readonly jitter: number;
    readonly lifetimeMs: number | null;
    readonly timeouts?: true;
}
interface TraceContext {
    readonly traceParent: string;
    readonly traceState?: string;
    readonly baggage?: string;
}
interface AttemptRef extends JobKey {
    readonly attempt: number;
    readonly token: string;
}
interface Attempt extends AttemptRef, StoredOptions {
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
interface RunningAttempt extends AttemptRef {
    readonly name: string;
    readonly version: string;
    readonly queue: string;
    readonly executorId: string;
    readonly onInterrupt: OnInterrupt;
    readonly startedAt?: Micros;
}
interface Progress {
    readonly value: number;
    readonly message: string | null;
}
type Settlement = AttemptRef & {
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
type SettlementOutcome = Settlement["outcome"];
interface IdempotencyStore {
    claimKey(attempt: AttemptRef, key: string, expiresAt: Micros): Promise<ClaimKeyAnswer>;
    completeKey(attempt: AttemptRef, key: string, value: string | null, expiresAt: Micros): Promise<"completed" | "lost">;
    releaseKey(attempt: AttemptRef, key: string): Promise<void>;
    pruneKeys(limit: number): Promise<number>;
}
type ClaimKeyAnswer = {
    readonly answer: "claimed" | "in_progress" | "lost";
} | {
    readonly answer: "completed";
    readonly value: string | null;
};
interface DedupeOptions {
    readonly key: string;
    readonly while?: "active" | "waiting";
    readonly replace?: boolean;
    readonly maxDelay?: Duration;
}
interface Dedupe {
    readonly key: string;
    readonly while: "active" | "waiting";
    readonly replace: boolean;
    readonly maxDelayMs: number | null;
}
interface JobSnapshot extends JobKey, StoredOptions {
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
interface AttemptSnapshot extends JobKey {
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
type Matched = "none" | "identity" | "uniqueKey";
interface StageResult {
    readonly job: JobSnapshot;
    readonly created: boolean;
    readonly matched: Matched;
}
interface JobDetails extends JobSnapshot {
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
interface JobFamily {
    readonly jobs: readonly JobSnapshot[];
    readonly edges: readonly JobEdge[];
    readonly isMore: boolean;
}
interface JobEdge {
    readonly parentId: JobKey["id"];
    readonly childId: JobKey["id"];
}
declare const auditActions: readonly [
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
type AuditAction = (typeof auditActions)[number];
interface AuditEntry {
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
interface AuditFilter {
    readonly actors?: readonly string[];
    readonly actions?: readonly AuditAction[];
    readonly scope?: string;
    readonly targets?: readonly string[];
    readonly callId?: string;
    readonly from?: Date;
    readonly before?: Date;
}
interface DoneBy {
    readonly actor?: string | undefined;
    readonly callId?: string | undefined;
}
interface BulkCall {
    readonly actor: string;
    readonly action: AuditAction;
    readonly scope: string | null;
    readonly details: Readonly<Record<string, unknown>>;
}
interface AuditQueries {
    noteCall?(call: BulkCall): Promise<string | null>;
    audit?(filter: AuditFilter, page: {
        readonly after: string | null;
        readonly limit: number;
    }): Promise<AuditAnswer>;
    pruneAudit?(before: Micros, limit: number): Promise<number>;
}
interface AuditAnswer {
    readonly entries: readonly AuditEntry[];
    readonly next: string | null;
    readonly searchedTo: Micros | null;
}
interface AttemptNumbers {
    readonly started: number;
    readonly succeeded: number;
    readonly failed: number;
    readonly retried: number;
    readonly waitMs: Quantiles;
    readonly runMs: Quantiles;
}
interface Quantiles {
    readonly p50: number | null;
    readonly p95: number | null;
    readonly p99: number | null;
}
interface DefinitionNumbers extends AttemptNumbers {
    readonly queue: string | null;
    readonly name: string | null;
    readonly version: string | null;
}
interface PeriodNumbers extends AttemptNumbers {
    readonly since: Date;
}
interface Statistics {
    readonly total: AttemptNumbers;
    readonly definitions: readonly DefinitionNumbers[];
    readonly periods: readonly PeriodNumbers[];
}
interface PeriodCounts {
    readonly since: Micros;
    readonly executorId: string;
    readonly definitions: readonly DefinitionCounts[];
}
type DefinitionCounts = AttemptCounts & Pick<DefinitionNumbers, "queue" | "name" | "version">;
interface StatisticsQueries {
    writeStatistics?(counts: PeriodCounts): Promise<void>;
    statistics?(from: Micros, before: Micros): Promise<PeriodCounts[]>;
    pruneStatistics?(before: Micros, limit?: number): Promise<number | void>;
}
type Buckets = Record<number, number>;
interface AttemptCounts {
    started: number;
    succeeded: number;
    failed: number;
    retried: number;
    readonly wait: Buckets;
    readonly run: Buckets;
}
interface JobQueries extends LaneQueries, OperatorQueries, AuditQueries, StatisticsQueries {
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
type ListedQueries = Pick<JobQueries, "list" | "search" | "searchBriefly">;
interface ListPosition {
    readonly createdAt: Micros;
    readonly scope: string;
    readonly id: string;
}
interface ListedJob {
    readonly job: JobSnapshot;
    readonly position: ListPosition;
}
interface JobCount {
    readonly queue: string;
    readonly name: string;
    readonly version: string;
    readonly state: JobState;
    readonly count: number;
}
interface ReasonCount {
    readonly reason: FailureReason;
    readonly count: number;
}
interface Backlog {
    readonly queue: string;
    readonly due: number;
    readonly isMore?: boolean;
    readonly lag: Micros;
}
interface ExecutorSnapshot {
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
interface JobFilter {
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
type SearchedText = (typeof searchedTexts)[number];
interface OperatorQueries {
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
type JobOrder = (typeof jobOrders)[number];
interface SearchRequest {
    readonly order: JobOrder;
    readonly after: SearchPosition | null;
    readonly limit: number;
    readonly examine: number | null;
}
type BriefJob = Pick<JobSnapshot, "scope" | "id" | "name" | "version" | "state" | "failureReason" | "lastErrorMessage" | "finishedAt">;
interface SearchAnswer<Job = JobSnapshot> {
    readonly jobs: readonly Job[];
    readonly next: SearchPosition | null;
    readonly searchedTo: Micros | null;
}
interface SearchPosition {
    readonly at: Micros;
    readonly createdAt: Micros;
    readonly scopeHash: string;
    readonly id: string;
}
interface LaneQueries {
    lanes?(isAsked?: (lane: Pick<Lane, "queue" | "name" | "version">) => boolean, late?: AbortSignal): Promise<LaneList>;
    countOrphans?(upTo: number): Promise<number>;
    countUpTo?(filter: JobFilter, upTo: number): Promise<BoundedCount>;
    countBefore?(key: JobKey, isCounted: (lane: Pick<Lane, "queue" | "name" | "version">) => boolean, upTo: number): Promise<BoundedCount>;
    awaitedParents?(key: JobKey): Promise<AwaitedParent[]>;
}
interface Lane {
    readonly queue: string;
    readonly name: string;
    readonly version: string;
    readonly due: number;
    readonly hasMoreDue: boolean;
    readonly scheduled: number;
    readonly hasMoreScheduled: boolean;
    readonly firstDueAt: Date;
}
interface LaneList {
    readonly lanes: readonly Lane[];
    readonly isMore: boolean;
}
interface BoundedCount {
    readonly count: number;
    readonly isMore: boolean;
}
interface AwaitedParent {
    readonly id: string;
    readonly state: JobState | null;
}
type StateCounts = Readonly<Record<JobState | "scheduled" | "retrying", BoundedCount>>;
interface ExecutorProblem {
    readonly code: string;
    readonly message: string;
}
interface QueueSettings {
    readonly name: string;
    readonly isPaused: boolean;
    readonly maxRunning: number | null;
    readonly changedBy: string | null;
    readonly updatedAt: Date;
}
interface QueueStore {
    setQueuePaused(name: string, isPaused: boolean, actor: string | null): Promise<void>;
    setQueueLimit(name: string, maxRunning: number | null, actor: string | null): Promise<void>;
    queueSettings(): Promise<QueueSettings[]>;
}
interface Logger {
    info(fields: LogFields, message: string): void;
    warn(fields: LogFields, message: string): void;
    error(fields: LogFields, message: string): void;
}
interface LogFields {
    readonly event: string;
    readonly error?: unknown;
    readonly [field: string]: unknown;
}
interface StandardSchema<Input = unknown, Output = Input> {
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
interface LimitOptions<Payload = never> {
    readonly key?: (payload: Payload) => string | null;
    readonly concurrency?: number;
    readonly rate?: RateLimit;
    readonly ordered?: boolean;
}
interface RateLimit {
    readonly max: number;
    readonly per: Duration;
}
interface Limit {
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
interface SubmissionOptions {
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
type Identity = {
    readonly id?: string;
    readonly notBefore?: Date | null;
    readonly delay?: never;
} | {
    readonly id?: never;
    readonly notBefore?: null;
    readonly delay?: Duration;
};
interface Submission<Name extends string = string> extends JobKey, StoredOptions, LimitKeys {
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
type TraceHook = () => TraceContext | undefined;
type Overlap = "queue" | "skip";
type JobTemplate = Pick<Submission, "scope" | "name" | "version" | "payload" | keyof StoredOptions | "timeoutMs" | "retryPolicy" | "lifetimeMs" | "metadata" | "subject" | "limitKey" | "failureLimitKey">;
interface RecurringJob extends JobKey {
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
type RecurringUpsert = Omit<RecurringJob, "lastFireAt" | "isPaused" | "lastState" | "lastJobId" | "unreadable"> & {};
interface Firing {
    readonly key: JobKey;
    readonly expected: Micros;
    readonly next: Micros | null;
    readonly occurrences: readonly Micros[];
}
interface FireAnswer {
    readonly won: boolean;
    readonly created: number;
}
interface Resumption extends Pick<RecurringJob, "cron" | "timeZone"> {
    readonly next: Micros | null;
}
interface PutBack extends Pick<RecurringJob, "cron" | "timeZone"> {
    readonly after: Micros;
    readonly next: Micros;
}
interface RecurringStore {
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
type Missed = "one" | "none" | {
    readonly upTo: number;
};
type CancelAnswer = "cancelled" | "requested" | "finished" | "not_found";
type RetryAnswer = "queued" | "awaiting" | "no_starts_left" | "not_finished" | "succeeded" | "parents_not_succeeded" | "not_found";
type ResurrectAnswer = Exclude<RetryAnswer, "no_starts_left">;
type MarkSucceededAnswer = "succeeded" | "cancelled" | "not_finished" | "not_found";
type RescheduleAnswer = "rescheduled" | "not_waiting" | "not_found";
type RunNowAnswer = "due" | "not_queued" | "not_found";
interface Repairs {
    repair?(key: JobKey, how: Repair): Promise<RepairAnswer>;
}
interface Repair extends DoneBy {
    readonly repair?: Pick<Submission, "name" | "version" | "payload" | "limitKey" | "failureLimitKey">;
    readonly priority?: number;
    readonly queue?: string;
}
type RepairAnswer = "repaired" | "not_waiting" | "not_found";
type Resurrection = Repair;
interface Conditional {
    readonly onlyIf?: JobFilter | undefined;
}
interface BulkChanges {
    cancelAll?(keys: readonly JobKey[], how: {
        readonly reason?: string;
    } & DoneBy & Conditional): Promise<CancelAnswer[]>;
    retryAll?(keys: readonly JobKey[], how: DoneBy & Conditional): Promise<ReturnAnswer[]>;
    resurrectAll?(keys: readonly JobKey[], how: DoneBy & Conditional): Promise<ReturnAnswer[]>;
    returnFamily?(key: JobKey, how: FamilyReturn & Conditional): Promise<FamilyAnswer>;
}
type FamilyReturn = ({
    readonly budget: "rest";
    readonly at?: Micros;
} & DoneBy) | ({
    readonly budget: "fresh";
} & Resurrection);
interface FamilyAnswer {
    readonly answer: RetryAnswer;
    readonly children: ReadonlyArray<JobKey & {
        readonly state: "queued" | "awaiting";
    }>;
}
type ReturnAnswer = "queued" | "awaiting" | null;
declare class RepairMismatchError extends JobsError {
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
declare class UpdateRefusedError extends JobsError {
    readonly code = "UPDATE_REFUSED";
    readonly key: JobKey;
    constructor(key: JobKey);
}
declare class QueryTooSlowError extends JobsError {
    readonly code = "QUERY_TOO_SLOW";
    readonly operation: string;
    constructor(operation: string, options?: ErrorOptions);
}
interface PrunePolicy {
    readonly finishedBefore: Readonly<Record<FinishedState, Micros | null>>;
    readonly executorsBefore: Micros;
    readonly limit: number;
}
interface PruneAnswer {
    readonly jobs: number;
    readonly executors: number;
}
interface DueLane {
    readonly queue: string;
    readonly name: string;
    readonly version: string;
    readonly priority: number;
    readonly count: number;
}
type StoreHint = {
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
interface JobStore extends BulkChanges, Repairs {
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
interface StoreCapabilities {
    readonly wakeUp: "none" | "local" | "everywhere";
}
type RenewAnswer = {
    readonly answer: "renewed";
    readonly attempts: ReadonlyArray<{
        readonly token: string;
        readonly status: AttemptStatus;
    }>;
} | {
    readonly answer: "lapsed";
};
interface ClaimRequest {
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
interface ClaimAnswer {
    readonly attempts: Attempt[];
    readonly nextDueAt: Micros | null;
    readonly isHeldBack: boolean;
}
interface ProgressReport extends AttemptRef, Progress {
}
type AttemptStatus = "active" | "cancel_requested" | "ended";
interface ProgressAnswer {
    readonly status: AttemptStatus;
    readonly written: boolean;
}
type NotEnded = "lost" | "attempt_missing" | "locked";
type SettleAnswer = {
    readonly answer: "settled";
    readonly state: JobState;
} | {
    readonly answer: NotEnded;
};
type ReleaseAnswer = "released" | "cancelled" | NotEnded;
interface Recovery {
    readonly requeue: "declared" | "always" | "never";
    readonly reason: FailureReason;
}
type RecoverAnswer = "queued" | "interrupted" | "cancelled" | NotEnded;
interface RunningFilter {
    readonly executorId?: string;
    readonly unleased?: boolean;
    readonly withStartedAt?: boolean;
    readonly limit: number;
}
interface ResolveAnswer {
    readonly queued: number;
    readonly cancelled: number;
}
interface ExecutorRegistration {
    readonly id: string;
    readonly name: string;
    readonly host: string;
    readonly leaseUntil: Micros | null;
    readonly metadata: Readonly<Record<string, unknown>>;
}
interface RecoverLapsedAnswer {
    readonly lapsed: readonly string[];
    readonly recovered: readonly Recovered[];
    readonly nextLapseAt?: Micros;
}
interface Recovered {
    readonly attempt: RunningAttempt;
    readonly state: "queued" | "interrupted" | "cancelled";
}
type SlotOffer = (job: Pick<DueLane, "queue" | "name" | "version">) => OfferedSlot | null;
interface OfferedSlot {
    readonly executorId: string;
    readonly token: string;
    begin(attempt: Attempt): void;
    free(): void;
    doubt(): void;
}
declare class ManualClock implements Clock {
    #private;
    constructor(start?: Date);
    now(): Micros;
    date(): Date;
    advance(ms: number): void;
    set(now: Micros): void;
}
interface Harness {
    readonly name: string;
    readonly abilities: readonly Ability[];
    create(): Promise<Subject>;
}
declare const abilities: readonly [
    "severalHandles",
    "deleteAttempt",
    "deleteJob",
    "wakeUp"
];
type Ability = (typeof abilities)[number] | "keep";
interface Handle {
    readonly store: JobStore & JobQueries;
    readonly queues: QueueStore;
    readonly recurring: RecurringStore;
    readonly idempotency: IdempotencyStore;
}
interface Subject extends Handle {
    readonly clock: ManualClock;
    open?(clock?: Clock): Promise<Handle>;
    readonly faults?: {
        deleteAttempt?(attempt: AttemptRef): Promise<void>;
        deleteJob?(key: JobKey): Promise<void>;
    };
    close(): Promise<void>;
}
interface Fact {
    readonly title: string;
    readonly needs: readonly Ability[];
    readonly run: (harness: Harness) => Promise<void>;
}
interface FactGroup {
    readonly subject: string;
    readonly facts: readonly Fact[];
}
interface FactContext extends Handle {
    readonly clock: ManualClock;
    open(clock?: Clock): Promise<Handle>;
    handles(count: number): Promise<Handle[]>;
    deleteAttempt(attempt: AttemptRef): Promise<void>;
    deleteJob(key: JobKey): Promise<void>;
}
type FactBody = (on: FactContext) => Promise<void>;
declare function fact(title: string, body: FactBody): Fact;
declare function fact(title: string, requirements: {
    readonly needs: readonly Ability[];
}, body: FactBody): Fact;
declare function group$1(subject: string, facts: ReadonlyArray<Fact | readonly Fact[]>): FactGroup;
declare const factGroups: readonly FactGroup[];
declare const facts: readonly Fact[];
interface BoundFact {
    readonly title: string;
    readonly leftOut: string | null;
    readonly run: () => Promise<void>;
}
interface FactsOptions {
    readonly timeLimit?: Duration;
}
declare function factsOn(harness: Harness, facts?: readonly Fact[], { timeLimit }?: FactsOptions): BoundFact[];
interface FactResult {
    readonly title: string;
    readonly outcome: "holds" | "fails" | "left out";
    readonly why: unknown;
}
interface RunOptions extends FactsOptions {
    readonly only?: string | RegExp;
}
declare function runFacts(harness: Harness, { only, ...options }?: RunOptions): Promise<FactResult[]>;
declare function report({ name }: Harness, results: readonly FactResult[]): string;
type ResultOption = StandardSchema | true;
declare class NoResultError extends JobsError {
    readonly code = "NO_RESULT";
    readonly key: JobKey;
    readonly state: JobState | null;
    constructor(key: JobKey, state: JobState | null, why: string, options?: ErrorOptions);
}
declare const types: unique symbol;
declare const resultTypes: unique symbol;
interface JobDefinition<Input, Output = Input, Name extends string = string> {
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
interface JobDefinitionWithResult<Input, Output, Returned, Result, Name extends string = string> extends JobDefinition<Input, Output, Name> {
    readonly result: ResultOption;
    readonly [resultTypes]?: {
        readonly input: Returned;
        readonly output: Result;
    };
}
type AnyDefinition = JobDefinition<any, any>;
type PayloadInput<D> = D extends {
    readonly [types]?: {
        readonly input: infer I;
    };
} ? I : never;
type Payload<D> = D extends {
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
type ReturnedByBatch<D, Results = ReadonlyArray<Returned<D, never>>> = D extends {
    readonly result: ResultOption;
} ? Results | Promise<Results> : unknown;
type JobResult<D> = D extends HasResult<infer O> ? O : never;
interface HasResult<Output> {
    readonly result: ResultOption;
    readonly [resultTypes]?: {
        readonly output: Output;
    };
}
declare const sendMail: JobDefinition<unknown, unknown, "mail.send">;
declare const buildReport: JobDefinition<unknown, unknown, "report.build">;
declare const theExecutor = "executor-1";
type SubmissionGiven = SubmissionOptions & {
    readonly definition?: AnyDefinition;
    readonly payload?: unknown;
    readonly json?: string;
    readonly id?: string;
    readonly notBefore?: Date;
};
declare function aSubmission(given?: SubmissionGiven): Submission;
declare function someSubmissions(count: number, given?: Omit<SubmissionGiven, "id">): Submission[];
declare function aClaim(request?: Partial<ClaimRequest>): ClaimRequest;
declare function anExecutor(registration?: Partial<ExecutorRegistration>): ExecutorRegistration;
declare function aReport(attempt: AttemptRef, value: number, message?: string | null): ProgressReport;
interface SettlementGiven {
    readonly progress?: Progress | null;
}
declare function succeeded(attempt: AttemptRef, { progress, resultRef }?: SettlementGiven & {
    readonly resultRef?: string | null;
}): Settlement;
type EndGiven = SettlementGiven & Partial<Pick<Settlement & {
    outcome: "failed";
}, "failureReason" | "error">>;
declare function failed(attempt: AttemptRef, given?: EndGiven): Settlement;
declare function interrupted(attempt: AttemptRef, given?: EndGiven): Settlement;
declare function rescheduled(attempt: AttemptRef, nextRunAt: Micros, given?: EndGiven): Settlement;
declare function snoozed(attempt: AttemptRef, nextRunAt: Micros, { progress }?: SettlementGiven): Settlement;
type RecurringGiven = Partial<Omit<RecurringUpsert, "template">> & {
    readonly job?: SubmissionGiven;
};
declare function aRecurringJob(nextFireAt: Micros | null, given?: RecurringGiven): RecurringUpsert;
declare function aFiring(job: JobKey, occurrence: Micros): Firing;
declare function keyOf({ scope, id }: JobKey): JobKey;
declare function refOf({ scope, id, attempt, token }: AttemptRef): AttemptRef;
interface DashboardAccess {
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
interface ExecutorEnvironment<Em> {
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
interface LimitKeyStatus {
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
type StepKind = "step" | "cursor" | "sleep" | "signal" | "batch";
type StepState = "open" | "sent" | "done";
interface BatchCounts {
    readonly total: number;
    readonly succeeded: number;
    readonly failed: number;
    readonly cancelled: number;
    readonly pending: number;
}
interface StepSnapshot {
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
type SignalAnswer = "sent" | "already_sent" | "timed_out" | "finished" | "not_found";
type SignalOptions = Readonly<Record<string, ResultOption>>;
interface WithSteps<Step extends string = string, Signals extends SignalOptions = SignalOptions> {
    readonly steps: readonly Step[];
    readonly signals: Signals;
    readonly entities?: "isolated" | "legacy";
}
type StepName<Listed extends string> = Listed | `${Listed}:${string}`;
type SignalSchema<Signals, Name> = Signals[(Name extends `${infer Listed}:${string}` ? Listed : Name) & keyof Signals];
declare class StepError extends JobsError {
    readonly code = "STEP";
    readonly step: string;
    constructor(step: string, message: string, options?: ErrorOptions);
}
type Stage = (em: unknown, submissions: readonly Submission[]) => Promise<StageResult[]>;
interface JobLogLine {
    readonly attempt: number;
    readonly at: Date;
    readonly message: string;
}
type RunAgainResult = {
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
interface UnknownJobs {
    readonly queue: string;
    readonly name: string;
    readonly version: string;
    readonly queued: number;
    readonly isMore?: boolean;
}
interface Message {
    readonly id: string;
    readonly name: string;
    readonly version: string;
    readonly content: string;
}
interface OutboxOptions {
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
declare class InvalidMessageError extends JobsError {
    readonly code = "INVALID_MESSAGE";
    readonly field: string;
    readonly rule: string;
    constructor(field: string, rule: string, options?: ErrorOptions & {
        message?: string;
    });
}
interface ContractDifference {
    readonly field: "name" | "version" | "content" | "destination";
    readonly stored?: string | null;
    readonly given?: string | null;
}
declare class MessageContractError extends JobsError {
    readonly code = "MESSAGE_CONTRACT";
    readonly messageId: string;
    readonly box: "inbox" | "outbox";
    readonly differences: readonly ContractDifference[];
    constructor(messageId: string, box: "inbox" | "outbox", differences: readonly ContractDifference[]);
}
declare class MessageRefusedError extends JobsError {
    readonly code = "MESSAGE_REFUSED";
    readonly messageId: string;
    constructor(messageId: string, box: "inbox" | "outbox");
}
declare const outboxStates: readonly [
    "pending",
    "sending",
    "sent",
    "review"
];
type OutboxState = (typeof outboxStates)[number];
declare const stopCodes: readonly [
    "refused",
    "failures_exhausted",
    "too_late",
    "damaged",
    "discarded"
];
type StopCode = (typeof stopCodes)[number];
interface EventJob extends JobKey {
    readonly name: string;
    readonly version: string;
    readonly queue: string;
}
interface EventAttempt extends EventJob {
    readonly attempt: number;
}
interface EventMessage {
    readonly id: string;
    readonly name: string;
    readonly version: string;
    readonly destination: string | null;
}
interface EventFields {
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
type ExecutorLoop = "claim" | "renew" | "progress" | "status" | "recover_lapsed" | "resolve" | "prune" | "prune_keys" | "fire" | (string & {});
type EventName = keyof EventFields;
type JobsEvent<Name extends EventName = EventName> = {
    [E in Name]: {
        readonly event: E;
    } & EventFields[E];
}[Name];
type JobsListener = (event: JobsEvent) => void | Promise<void>;
interface JobsEvents {
    subscribe(listener: JobsListener): () => void;
}
declare class EventStream implements JobsEvents {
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
interface ActorOption {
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
interface OutboxMessageSnapshot extends Omit<Message, "content"> {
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
interface OutboxFilter {
    readonly ids?: readonly string[];
    readonly states?: readonly OutboxState[];
    readonly reasons?: readonly StopCode[];
    readonly names?: readonly string[];
    readonly destinations?: readonly string[];
    readonly keys?: readonly string[];
    readonly createdFrom?: Date;
    readonly createdBefore?: Date;
}
interface OutboxCounts {
    readonly pending: number;
    readonly review: number;
    readonly lagMs: number;
}
interface DeadLetteredMessage extends Omit<Message, "content"> {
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
interface InboxFilter {
    readonly consumers?: readonly string[];
    readonly names?: readonly string[];
    readonly ids?: readonly string[];
    readonly keys?: readonly string[];
    readonly since?: Date;
    readonly before?: Date;
    readonly group?: string;
}
type ReplayAnswer = "resent" | "waits_for_delivery" | "not_dead_lettered" | "not_found";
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
interface BulkOptions extends ActorOption {
    readonly actor?: string;
    readonly limit: number | "all";
    readonly preview?: boolean;
    readonly onProgress?: (soFar: BulkAnswer) => void;
}
interface BulkAnswer {
    readonly matched: number;
    readonly affected: number;
}
interface PageOptions {
    readonly cursor?: string;
    readonly limit?: number;
    readonly order?: JobOrder;
    readonly examine?: number;
}
interface JobPage {
    readonly jobs: readonly JobSnapshot[];
    readonly next: string | null;
    readonly searchedTo: Date | null;
}
interface GetOptions {
    readonly payload?: boolean;
}
interface JobCounts {
    readonly total: number;
    readonly byState: Readonly<Record<JobState, number>>;
    readonly details: readonly JobCount[];
}
type MessagePageOptions = Pick<PageOptions, "cursor" | "limit">;
interface DeadLetterGroup {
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
interface DeadLetterGroups {
    readonly groups: readonly DeadLetterGroup[];
    readonly searchedTo: Date | null;
}
declare const deadStates: readonly [
    "failed",
    "interrupted",
    "cancelled"
];
type DeadState = (typeof deadStates)[number];
type Problem = ProblemDetails & {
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
interface LimitKeyCounts {
    readonly full: number;
    readonly paused: number;
    readonly isMore: boolean;
}
interface QueueLag {
    readonly queue: string;
    readonly due: number;
    readonly isMore?: boolean;
    readonly lagMs: number;
    readonly isPaused: boolean;
    readonly maxRunning: number | null;
}
interface OverviewOptions {
    readonly maxLag?: Duration | Readonly<Record<string, Duration>>;
    readonly maxMessageLag?: Duration;
    readonly failedSince?: Date;
}
interface Overview {
    readonly problems: readonly Problem[];
    readonly executors: readonly ExecutorSnapshot[];
    readonly lanes: readonly Lane[];
    readonly settings: readonly QueueSettings[];
    readonly limitKeys?: LimitKeyCounts;
}
interface StatisticsOptions {
    readonly from?: Date;
    readonly to?: Date;
}
interface RecurringOptions {
    readonly cron: string;
    readonly every?: undefined;
    readonly timeZone?: string;
    readonly missed?: Missed;
    readonly overlap?: Overlap;
    readonly job: Submission;
}
interface RecurringIntervalOptions extends Pick<RecurringOptions, "missed" | "overlap" | "job"> {
    readonly every: Duration;
    readonly cron?: undefined;
    readonly timeZone?: undefined;
}
declare const scheduleOptions: readonly [
    "cron",
    "every",
    "timeZone",
    "missed",
    "overlap"
];
interface RecurringControl {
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
interface RecurringPageOptions extends OccurrencesOption {
    readonly cursor?: string;
    readonly limit?: number;
}
interface RecurringPage {
    readonly recurring: readonly RecurringSnapshot[];
    readonly next: string | null;
}
interface RecurringSnapshot {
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
interface OccurrencesOption {
    readonly occurrences?: number;
}
interface Admin {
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
interface AuditPage {
    readonly entries: readonly AuditEntry[];
    readonly next: string | null;
    readonly searchedTo: Date | null;
}
interface TimelineEntry extends StepSnapshot {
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
interface AwaitedStep {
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
interface CancelBySubjectOptions extends ActorOption {
    readonly names?: readonly string[];
    readonly reason?: string;
}
interface CancelBySubjectResult {
    readonly cancelled: number;
    readonly requested: number;
}
interface TypedJob<D extends AnyDefinition> extends JobSnapshot {
    readonly payload: Payload<D>;
    readonly payloadText: string;
    readonly result: JobResult<D> | undefined;
}
interface SingleJobs extends StepControl {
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
interface JobControl extends SingleJobs {
    readonly scope: string;
}
interface OnlyIfOption {
    readonly onlyIf?: JobFilter;
}
interface ChildrenOption {
    readonly children?: boolean;
}
interface RetryOptions extends ActorOption, ChildrenOption {
    readonly at?: Date;
}
interface ResurrectOptions extends RepairOptions, ChildrenOption {
    readonly redo?: readonly string[];
}
interface RepairOptions extends ActorOption {
    readonly repaired?: Submission;
    readonly priority?: number;
    readonly queue?: string;
}
interface ScopedDeadLetterFilter extends Omit<JobFilter, "scope"> {
    readonly reason?: readonly FailureReason[];
    readonly name?: string;
    readonly queue?: string;
    readonly group?: string;
    readonly includeInterrupted?: boolean;
    readonly includeCancelled?: boolean;
}
interface DeadLetterFilter extends ScopedDeadLetterFilter {
    readonly scope?: string;
}
interface DeadLetters<Filter extends ScopedDeadLetterFilter = DeadLetterFilter> {
    list(filter?: Filter, page?: PageOptions): Promise<JobPage>;
    count(filter?: Omit<Filter, "group">): Promise<Readonly<Partial<Record<FailureReason, number>>>>;
    groups(filter?: Omit<Filter, "group"> & {
        readonly newest?: number;
    }): Promise<DeadLetterGroups>;
    retry(filter: Filter, options: BulkOptions & ChildrenOption): Promise<BulkAnswer>;
    resurrect(filter: Filter, options: BulkOptions & ChildrenOption): Promise<BulkAnswer>;
    purge(filter: Filter, options: BulkOptions): Promise<BulkAnswer>;
}
type AuditNote = Pick<AuditEntry, "action" | "scope" | "target" | "answer" | "details">;
declare function noteOf(action: AuditAction, { scope, id }: {
    readonly scope: string | null;
    readonly id: string;
}, answer: string, how?: object): AuditNote;
declare function entryOf(actor: string, callId: string | null, note: AuditNote, at: Micros): AuditEntry;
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
type WaitingReason = {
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
interface NotServed {
    readonly reason: "not_served";
    readonly missing: "executor" | "definition" | "queue" | "both";
    readonly lapsed: ReadonlyArray<Pick<ExecutorSnapshot, "id" | "name" | "host">>;
}
type WhyWaiting = WaitingReason & {
    readonly text: string;
};
interface RunAgainOptions extends ActorOption {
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
interface JobsById extends WorkflowControl, SingleJobs {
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
interface Control extends JobControl, JobsById {
    list(filter?: Omit<JobFilter, "scope">, page?: PageOptions): Promise<JobPage>;
    counts(filter?: Omit<JobFilter, "scope">): Promise<JobCounts>;
    cancelAll(filter: Omit<JobFilter, "scope">, options: BulkOptions & {
        readonly reason?: string;
    }): Promise<BulkAnswer>;
    purge(filter: Omit<JobFilter, "scope">, options: BulkOptions): Promise<BulkAnswer>;
    readonly recurring: RecurringControl;
    readonly deadLetters: DeadLetters<ScopedDeadLetterFilter>;
}
interface ScopedJobs<Em> extends Control {
    in(em: Em): TransactionControl;
}
interface TransactionControl extends JobControl {
    readonly recurring: RecurringWrites;
}
interface InboxGroup {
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
interface InboxGroups {
    readonly groups: readonly InboxGroup[];
    readonly searchedTo: Date | null;
}
interface InboxPage {
    readonly messages: readonly DeadLetteredMessage[];
    readonly next: string | null;
}
interface InboxControl {
    list(filter?: InboxFilter, page?: MessagePageOptions): Promise<InboxPage>;
    replay(messageId: string, consumer: string, options?: ActorOption): Promise<ReplayAnswer>;
}
interface KeptDeadLetters {
    get(messageId: string, consumer: string): Promise<(Message & StoredDeadLetter) | null>;
    replayAll(filter: InboxFilter, options: BulkOptions): Promise<BulkAnswer>;
    discard(filter: InboxFilter, options: BulkOptions): Promise<BulkAnswer & {
        readonly running?: number;
    }>;
}
interface InboxGrouping {
    groups(filter?: Omit<InboxFilter, "group"> & {
        readonly newest?: number;
    }): Promise<InboxGroups>;
}
declare const WithoutScope: new () => JobsById;
interface LimitControl {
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
type HealthStatus = "ok" | "degraded" | "down";
interface HealthOptions extends Pick<OverviewOptions, "maxLag" | "maxMessageLag"> {
    readonly timeout?: Duration;
}
interface Health {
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
interface HealthCheck {
    readonly status: HealthStatus;
    readonly problem: string | null;
}
interface ExecutorHealth extends Pick<ExecutorSnapshot, "id" | "name" | "host" | "concurrency" | "running" | "problems"> {
    readonly leaseLeftMs: number | null;
}
interface QueueHealth extends QueueLag {
    readonly maxLagMs: number | null;
}
interface QueueLoad {
    readonly awaiting: number;
    readonly queued: number;
    readonly running: number;
}
interface QueueControl {
    pause(name: string, options?: ActorOption): Promise<QueueLoad & void>;
    resume(name: string, options?: ActorOption): Promise<QueueLoad & void>;
    limit(name: string, maxRunning: number | null, options?: ActorOption): Promise<QueueLoad & void>;
    list(): Promise<QueueSettings[]>;
}
type FromJson<T> = 0 extends 1 & T ? T : T extends {
    toJSON(...args: never): infer Json;
} ? FromJson<Json> : T extends string | number | boolean | null | undefined | void ? T : T extends bigint | symbol | ((...args: never) => unknown) ? never : T extends object ? {
    [Key in keyof T]: FromJson<T[Key]>;
} : T;
interface OnceOptions {
    readonly ttl: Duration;
    readonly claimTtl?: Duration;
}
interface StepMethods<Em, Step extends string = string, Signals extends SignalOptions = SignalOptions> {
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
interface WaitOptions {
    readonly timeout: Duration;
}
type StepMethodsOf<D, Em> = Pick<StepMembers<D, Em>, keyof WorkflowMethods<Em>>;
type StepMembers<D, Em> = {
    steps: D extends WithSteps<infer Step, infer Signals> ? WorkflowMethods<Em, Step, Signals> : never;
    none: Partial<Record<keyof WorkflowMethods<Em>, unknown>>;
}[D extends WithSteps ? (0 extends 1 & D ? "none" : "steps") : "none"];
interface RunningJob<P, Em, R = AnyValue> extends JobKey {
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
type HandlerResult = string | void;
type JobHandler<D extends AnyDefinition, Em> = HandlerReturning<D, Em, Returned<D, HandlerResult>>;
type AcceptedHandler<D extends AnyDefinition, Em> = [
    HandlerReturning<D, Em, Returned<D, unknown>>
][D extends unknown ? 0 : never];
type JobOf<D, Em> = RunningJob<Payload<D>, Em, Returned<D, AnyValue>> & StepMethodsOf<D, Em>;
type AnyValue = HandlerResult | NonNullable<unknown> | null;
type HandlerReturning<D, Em, R> = (job: JobOf<D, Em>) => R | Promise<R>;
interface RegisteredHandler<Em> {
    readonly definition: AnyDefinition;
    run(job: RunningJob<never, Em>): HandlerResult | Promise<HandlerResult>;
}
type AbortWhy = "cancelled" | "timed_out" | "stopped" | "lost";
declare class AttemptAbortedError extends JobsError {
    readonly code = "ATTEMPT_ABORTED";
    readonly key: JobKey;
    readonly attempt: number;
    readonly why: AbortWhy;
    constructor(key: JobKey, attempt: number, why: AbortWhy, options?: ErrorOptions);
}
declare const testBench: unique symbol;
interface TestBench<Em> {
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
interface ExecutorOptions {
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
interface Retention {
    readonly succeeded?: Duration | false;
    readonly cancelled?: Duration | false;
    readonly failed?: Duration | false;
    readonly interrupted?: Duration | false;
    readonly audit?: Duration | false;
}
type MiddlewareJob<Em> = Omit<RunningJob<unknown, Em>, "progress" | "log" | "transactional" | "once" | "resultOf">;
type JobMiddleware<Em> = {
    call(job: MiddlewareJob<Em>, next: () => Promise<HandlerResult>): Promise<HandlerResult>;
}["call"];
declare class MiddlewareError extends JobsError {
    readonly code = "MIDDLEWARE";
}
interface OutgoingMessage extends Message {
    readonly document: string;
    readonly destination: string | null;
    readonly key: string | null;
    readonly correlationId: string | null;
    readonly traceParent: string | null;
    readonly traceState: string | null;
    readonly baggage?: string;
}
type PublishAnswer = string | undefined | Error;
interface Transport {
    publish(messages: readonly OutgoingMessage[], signal: AbortSignal): Promise<readonly PublishAnswer[] | void>;
    close?(): Promise<void>;
}
type Telemetry = (jobs: MeasuredJobs) => JobsTelemetry;
interface MeasuredJobs {
    isRelaying(): boolean;
    backlog(): Promise<readonly Backlog[]>;
    messageLagMs(): Promise<number>;
    problems?(): Promise<readonly string[]>;
    onMessaging?(listener: (isActive: boolean) => void): void;
}
interface ReceivedMessage {
    readonly message: Message;
    readonly consumer: string;
    readonly trace: TraceContext | null;
    readonly baggage?: string | null;
}
interface JobsTelemetry {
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
interface ExecutorHost<Em> {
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
interface RunUntilIdleOptions {
    readonly timeout?: Duration;
}
interface RunUntilIdleResult {
    readonly succeeded: number;
    readonly failed: number;
    readonly rescheduled: number;
    readonly timedOut: boolean;
}
declare class Executor<Em = any> {
    #private;
    constructor(host: ExecutorHost<Em>, handlers: ReadonlyArray<RegisteredHandler<Em>>, options?: ExecutorOptions, middleware?: ReadonlyArray<JobMiddleware<Em>>);
    start(): Promise<void>;
    runUntilIdle(options?: RunUntilIdleOptions): Promise<RunUntilIdleResult>;
    stop(): Promise<void>;
    stopOnSignals(signals?: readonly NodeJS.Signals[], options?: StopOnSignalsOptions): () => void;
}
interface OutboxPage {
    readonly messages: readonly OutboxMessageSnapshot[];
    readonly next: string | null;
}
interface OutboxControl {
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
interface RelayOptions {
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
declare class Relay {
    #private;
    constructor(host: RelayHost, options: RelayOptions);
    get isStarted(): boolean;
    start(): Promise<void>;
    stop(): Promise<void>;
    stopOnSignals(signals?: readonly NodeJS.Signals[], options?: StopOnSignalsOptions): () => void;
}
interface BatchingOptions<Member> {
    readonly size?: number;
    readonly groupBy?: (member: Member) => string | number | null | undefined;
    readonly splitAfter?: Duration;
}
declare function defineMessage<S extends StandardSchema>(options: MessageOptions<SchemaInput<S>, SchemaOutput<S>> & {
    readonly schema: S;
}): MessageDefinition<SchemaInput<S>, SchemaOutput<S>>;
declare function defineMessage<P>(): (options: MessageOptions<P, P>) => MessageDefinition<P, P>;
interface MessageDefinition<Input, Output> {
    readonly name: string;
    readonly version: string;
    create(payload: Input, options?: CreateOptions): TypedMessage<Output>;
    parse(content: string): Output;
}
interface TypedMessage<Output> extends Message {
    readonly payload: Output;
}
type MessageOf<D extends AnyMessageDefinition> = TypedMessage<ReturnType<D["parse"]>>;
type AnyMessageDefinition = MessageDefinition<never, unknown>;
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
interface Unit<Em> {
    readonly em: Em;
    readonly signal: AbortSignal;
    stage(submission: Submission): Promise<StageResult>;
    stage(submissions: readonly Submission[]): Promise<StageResult[]>;
    readonly outbox: Outbox;
}
interface Outbox {
    add(message: Message, options?: OutboxOptions): void;
}
type Consumed = {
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
type BatchConsumed = Consumed | Refusal;
type Refusal = {
    readonly outcome: "invalid";
    readonly reply: "reject";
    readonly error: unknown;
} | {
    readonly outcome: "refused";
    readonly reply: "requeue";
    readonly error: unknown;
};
declare function defineJob<const Name extends string, S extends StandardSchema, R extends ResultOption, const Steps extends StepNames = undefined, Signals extends SignalSchemas = undefined>(options: DefinitionOptions<Name, SchemaInput<S>, SchemaOutput<S>> & StepOptions<Steps, Signals> & {
    readonly schema: S;
    readonly result: R;
}): Defined<JobDefinitionWithResult<SchemaInput<S>, SchemaOutput<S>, SchemaInput<R>, SchemaOutput<R>, Name>, Steps, Signals>;
declare function defineJob<const Name extends string, S extends StandardSchema, const Steps extends StepNames = undefined, Signals extends SignalSchemas = undefined>(options: DefinitionOptions<Name, SchemaInput<S>, SchemaOutput<S>> & StepOptions<Steps, Signals> & {
    readonly schema: S;
}): Defined<JobDefinition<SchemaInput<S>, SchemaOutput<S>, Name>, Steps, Signals>;
declare function defineJob(): DefineWithoutSchema<unknown>;
declare function defineJob<P, R>(): <const Name extends string, const Steps extends StepNames = undefined, Signals extends SignalSchemas = undefined>(options: DefinitionOptions<Name, P, P> & StepOptions<Steps, Signals> & {
    readonly result: true;
}) => Defined<JobDefinitionWithResult<P, P, R, FromJson<R>, Name>, Steps, Signals>;
declare function defineJob<P>(): DefineWithoutSchema<P>;
declare namespace defineJob {
    var withDefaults: (defaults: Pick<DefinitionOptions<string> & StepOptions<unknown, unknown>, ShareableOption>) => typeof defineJob;
}
declare const defineWorkflow: typeof defineJob;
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
interface DefinitionOptions<Name extends string, Input = never, Output = unknown> {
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
declare class StepFailedError extends JobsError {
    readonly code = "STEP_FAILED";
    readonly step: string;
    readonly attempts: number;
    readonly cause: Error & {
        readonly code?: string | number;
    };
    constructor(step: string, attempts: number, cause: Error);
}
declare class PermanentError extends JobsError {
    readonly code = "PERMANENT";
}
declare class RetryAfterError extends JobsError {
    readonly code = "RETRY_AFTER";
    readonly after: Duration | Date;
    constructor(after: Duration | Date, message?: string, options?: ErrorOptions);
}
declare class SnoozeError extends JobsError {
    readonly code = "SNOOZE";
    readonly delay: Duration | Date;
    constructor(delay: Duration | Date, message?: string);
}
declare class PayloadInvalidError extends JobsError {
    readonly code = "PAYLOAD_INVALID";
}
declare class ResultInvalidError extends JobsError {
    readonly code = "RESULT_INVALID";
}
declare class KeyInProgressError extends JobsError {
    readonly code = "KEY_IN_PROGRESS";
    readonly job: JobKey;
    readonly key: string;
    readonly delay: Duration;
    constructor(job: JobKey, key: string, delay: Duration);
}
declare class UnitRolledBackError extends JobsError {
    readonly code = "UNIT_ROLLED_BACK";
    constructor(what: string, options?: ErrorOptions);
}
declare class UnitEndedError extends JobsError {
    readonly code = "UNIT_ENDED";
    constructor(what: string);
}
declare class ConcurrentUnitError extends JobsError {
    readonly code = "CONCURRENT_UNIT";
    constructor();
}
declare class UnitControlError extends JobsError {
    readonly code = "UNIT_CONTROL";
    constructor(what: string);
}
declare class MessageLostError extends JobsError {
    readonly code = "MESSAGE_LOST";
    readonly messageId: string;
    readonly consumer: string;
    constructor(messageId: string, consumer: string);
}
interface BatchedJob<P> extends Omit<RunningJob<P, unknown>, "em" | "transactional" | "once"> {
    readonly signal: AbortSignal;
}
type BatchResults<R> = [
    void
] extends [
    R
] ? unknown : readonly R[] | Promise<readonly R[]>;
declare function transactionalBatch<P, Em, R = void>(options: BatchingOptions<BatchedJob<P>>, work: (em: Em, jobs: ReadonlyArray<BatchedJob<P>>) => BatchResults<R>): (job: RunningJob<P, Em, never>) => Promise<R>;
declare class WaitTimeoutError extends JobsError {
    readonly code = "WAIT_TIMEOUT";
    readonly key: JobKey;
    readonly state: JobState | null;
    constructor(key: JobKey, state: JobState | null);
}
interface AttemptFate {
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
declare function attemptStatus(ref: AttemptRef, fate: AttemptFate): AttemptStatus;
declare function whyNotEnded(ref: AttemptRef, fate: AttemptFate): NotEnded;
declare function stateSettledBefore(settlement: Settlement, fate: AttemptFate): JobState | null;
declare function occurrencesOf({ template, overlap }: Pick<RecurringJob, "template" | "overlap">, occurrences: ReadonlyArray<Micros | null>, isActive: boolean): Submission[];
declare function refuseCircle(submissions: ReadonlyArray<Pick<Submission, "scope" | "id" | "after" | "dedupe">>): void;
declare function refuseForeignRepair(job: Pick<JobSnapshot, "scope" | "id" | "name" | "version">, repair: Resurrection["repair"]): void;
type RequestFields = Pick<Submission, "name" | "version" | "payload" | "queue" | "maxAttempts" | "notBefore">;
declare function differencesBetween(stored: RequestFields, submitted: RequestFields): IdentityDifference[];
interface MemoryJobsOptions {
    readonly clock?: Clock;
    readonly logger?: Logger;
    readonly trace?: TraceHook;
}
interface MemoryExecutorOptions extends Omit<ExecutorOptions, "lease"> {
    readonly handlers: ReadonlyArray<RegisteredHandler<undefined>>;
    readonly middleware?: ReadonlyArray<JobMiddleware<undefined>>;
    readonly lease?: ExecutorOptions["lease"];
}
declare class MemoryJobs extends WithoutScope {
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
    fire(firing: Firing): Promise<FireAnswer>;
    runRecurringNow(key: JobKey, by?: DoneBy): Promise<JobSnapshot | null>;
}
interface MemoryStores {
    readonly jobs: MemoryJobStore;
    readonly queues: MemoryQueueStore;
    readonly recurring: MemoryRecurringStore;
    readonly idempotency: MemoryIdempotencyStore;
}
declare function memoryStores(clock: Clock, database?: MemoryDatabase): MemoryStores;
interface DrainError extends JobKey {
    readonly name: string;
    readonly attempt: number;
    readonly error: unknown;
}
interface DrainResult {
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
interface DrainOptions<Em> {
    readonly handlers: ReadonlyArray<RegisteredHandler<never>>;
    readonly middleware?: ReadonlyArray<JobMiddleware<Em>>;
    readonly em?: Em;
    readonly limit?: number;
    readonly throwErrors?: boolean;
    readonly replay?: boolean;
}
declare class DrainLimitError extends JobsError {
    readonly code = "DRAIN_LIMIT";
    readonly limit: number;
    constructor(limit: number);
}
interface TestKit<Em> {
    readonly clock: TestClock;
    staged<D extends AnyDefinition>(em: Em, definition: D): Promise<Array<StagedJob<Payload<D>>>>;
    staged(em: Em): Promise<Array<StagedJob<unknown>>>;
    drain(options: DrainOptions<Em>): Promise<DrainResult>;
}
declare function testJobs<Em>(jobs: {
    readonly [testBench]: TestBench<Em>;
}): TestKit<Em>;
declare class TestClock {
    #private;
    constructor(clock: SettableClock);
    get now(): Date;
    advance(by: Duration): void;
    set(to: Date): void;
    restore(): void;
}
interface StagedJob<P> extends JobSnapshot {
    readonly payload: P;
    readonly payloadText: string;
}
interface WriteResult {
    readonly body?: string | Uint8Array;
    readonly headers?: Readonly<Record<string, string | undefined>>;
}
type KafkaConfig = Readonly<Record<string, unknown>>;
declare class MissingPackageError extends JobsError {
    readonly code = "MISSING_PACKAGE";
    readonly packageName: string;
    constructor(packageName: string, options?: ErrorOptions);
}
interface Webhook {
    readonly url: string | URL;
    readonly secret: string | readonly string[];
    readonly id: string;
    readonly body: string;
    readonly signal?: AbortSignal;
    readonly headers?: Readonly<Record<string, string>>;
    readonly timeout?: Duration;
}
export { Ability, AbortWhy, AcceptedHandler, ActorOption, Admin, AmbientTransactionError, AnyDefinition, AnyMessageDefinition, Attempt, AttemptAbortedError, AttemptCounts, AttemptFate, AttemptMissingError, AttemptNumbers, AttemptRef, AttemptSettledError, AttemptSnapshot, AttemptState, AttemptStatus, AuditAction, AuditAnswer, AuditEntry, AuditFilter, AuditNote, AuditPage, AuditQueries, AwaitedParent, AwaitedStep, Backlog, BatchConsumed, BatchCounts, BatchedJob, BatchingOptions, BoundFact, BoundedCount, BriefJob, Buckets, BulkAnswer, BulkCall, BulkChanges, BulkOptions, CancelAnswer, CancelBySubjectOptions, CancelBySubjectResult, ChildrenOption, ClaimAnswer, ClaimKeyAnswer, ClaimRequest, Clock, ConcurrentUnitError, ConnectionTimeoutError, Consumed, ContractDifference, Control, CreationClock, DashboardAccess, DeadLetterFilter, DeadLetterGroup, DeadLetterGroups, DeadLetteredMessage, DeadLetters, Dedupe, DedupeOptions, DefinitionCounts, DefinitionNumbers, DefinitionOptions, DoneBy, DrainError, DrainLimitError, DrainOptions, DrainResult, DueLane, Duration, EntitiesNotRegisteredError, EntityManagerMismatchError, EventAttempt, EventFields, EventJob, EventMessage, EventName, EventStream, Executor, ExecutorEnvironment, ExecutorHealth, ExecutorHost, ExecutorLoop, ExecutorOptions, ExecutorProblem, ExecutorRegistration, ExecutorSnapshot, ExecutorStalledError, Fact, FactContext, FactGroup, FactResult, FactsOptions, FailureReason, FamilyAnswer, FamilyReturn, FinishedState, Firing, FromJson, Handle, HandlerResult, Harness, Health, HealthCheck, HealthOptions, HealthStatus, IdempotencyStore, Identity, IdentityDifference, InboxControl, InboxFilter, InboxGroup, InboxGrouping, InboxGroups, InboxPage, InsertRefusedError, InvalidMessageError, InvalidOptionError, InvalidSubmissionError, JobControl, JobCount, JobCounts, JobDefinition, JobDefinitionWithResult, JobDetails, JobEdge, JobFailure, JobFamily, JobFilter, JobHandler, JobIdentityConflictError, JobKey, JobLogLine, JobMiddleware, JobOf, JobOrder, JobPage, JobQueries, JobResult, JobSnapshot, JobState, JobStore, JobTemplate, JobsById, JobsError, JobsEvent, JobsEvents, JobsListener, JobsTelemetry, KafkaConfig, Keep, KeptDeadLetters, KeyInProgressError, Lane, LaneList, LaneQueries, Limit, LimitControl, LimitKeyCounts, LimitKeyStatus, LimitOptions, ListPosition, ListedJob, ListedQueries, LogFields, Logger, ManualClock, MarkSucceededAnswer, Matched, MeasuredJobs, MemoryDatabase, MemoryExecutorOptions, MemoryIdempotencyStore, MemoryJobStore, MemoryJobs, MemoryJobsOptions, MemoryQueueStore, MemoryRecurringStore, MemoryStoreParts, MemoryStores, Message, MessageContractError, MessageDefinition, MessageLostError, MessageOf, MessageRefusedError, Micros, MiddlewareError, MiddlewareJob, Missed, MissingPackageError, NoResultError, NotServed, OccurrencesOption, OfferedSlot, OnInterrupt, OnceOptions, OperatorQueries, Outbox, OutboxControl, OutboxCounts, OutboxFilter, OutboxMessageSnapshot, OutboxOptions, OutboxPage, OutboxState, OutgoingMessage, Overlap, Overview, OverviewOptions, PageOptions, ParentNotFoundError, Payload, PayloadInput, PayloadInvalidError, PeriodCounts, PeriodNumbers, PermanentError, Problem, Progress, ProgressAnswer, ProgressReport, PruneAnswer, PrunePolicy, PublishAnswer, PutBack, Quantiles, QueryTooSlowError, QueueControl, QueueHealth, QueueLag, QueueLoad, QueueSettings, QueueStore, RateLimit, ReasonCount, ReceivedMessage, RecoverAnswer, RecoverLapsedAnswer, Recovered, Recovery, RecurringControl, RecurringGiven, RecurringIntervalOptions, RecurringJob, RecurringOptions, RecurringPage, RecurringPageOptions, RecurringSnapshot, RecurringStore, RecurringUpsert, RegisteredHandler, Relay, RelayOptions, ReleaseAnswer, RenewAnswer, Repair, RepairAnswer, RepairMismatchError, RepairOptions, ReplayAnswer, RequestFields, RescheduleAnswer, ResolveAnswer, ResolvedRetryPolicy, ResultInvalidError, Resumption, ResurrectAnswer, ResurrectOptions, Resurrection, Retention, RetryAfterError, RetryAnswer, RetryOptions, RetryPolicy, ReturnAnswer, ReturnedByBatch, RunAgainOptions, RunAgainResult, RunNowAnswer, RunOptions, RunUntilIdleOptions, RunUntilIdleResult, RunningAttempt, RunningFilter, RunningJob, SavepointConflictError, SchemaMissingError, ScopedDeadLetterFilter, ScopedJobs, SearchAnswer, SearchPosition, SearchRequest, SearchedText, SettleAnswer, Settlement, SettlementOutcome, SignalAnswer, SingleJobs, SlotOffer, SnoozeError, StageResult, StagedJob, StaleAttemptError, StandardSchema, StateCounts, Statistics, StatisticsOptions, StatisticsQueries, StepError, StepFailedError, StepKind, StepMethods, StepOptions$1 as StepOptions, StepSnapshot, StepState, StopCode, StoreCapabilities, StoreHint, Subject, Submission, SubmissionGiven, SubmissionOptions, Telemetry, TestBench, TestClock, TestKit, TimelineEntry, TraceContext, TraceHook, TransactionControl, TransactionControlError, TransactionEndedError, TransactionRequiredError, Transport, TypedJob, TypedMessage, Unit, UnitControlError, UnitEndedError, UnitRolledBackError, UnknownJobs, UnsupportedDatabaseError, UnsupportedDriverError, UpdateRefusedError, WaitOptions, WaitTimeoutError, WaitingReason, Webhook, WhyWaiting, WithSteps, WithoutScope, WriteResult, aClaim, aFiring, aRecurringJob, aReport, aSubmission, abilities, activeStates, anExecutor, attemptStates, attemptStatus, auditActions, buildReport, defineJob, defineMessage, defineWorkflow, differencesBetween, entryOf, fact, factGroups, facts, factsOn, failed, failureReasons, finishedStates, group$1 as group, interrupted, jobStates, keyOf, lockJobTables, memoryStores, noteOf, occurrencesOf, outboxStates, refOf, refuseCircle, refuseForeignRepair, report, rescheduled, runFacts, scheduleOptions, sendMail, snoozed, someSubmissions, stateSettledBefore, stopCodes, succeeded, testBench, testJobs, theExecutor, transactionalBatch, whyNotEnded };
