import { EntityManager, EntitySchema, PrimaryKeyProp } from "@mikro-orm/core";
import { AcceptedHandler, Admin, AnyDefinition, AttemptState, Clock, DeadLetters, Duration, Executor, ExecutorOptions as ExecutorOptions$1, Health, HealthOptions, InboxControl, InboxGrouping, JobHandler as JobHandler$1, JobMiddleware, JobOf as JobOf$1, JobQueries, JobState, JobStore, JobsError, JobsEvents, KeptDeadLetters, LimitControl, Logger, Message, OutboxControl, OutboxOptions, OutboxState, QueueControl, RecurringControl, RegisteredHandler, Relay, RelayOptions, RetryPolicy, ScopedJobs, StageResult, StepKind, StepState, Submission, Telemetry, TestBench, TraceHook, TransactionControl, WithoutScope, testBench } from "./types-e93dab67.cjs";
import { UnitOfWork } from "./unit-of-work-e9193164.mjs";
export interface UnitOfWorkOptions<Em = EntityManager> {
    readonly lease?: Duration;
    readonly maxFailures?: number;
    readonly retry?: Omit<RetryPolicy, "lifetime" | "timeouts">;
    readonly busyWait?: Duration;
    readonly busyCheckEvery?: Duration;
    readonly requestContext?: boolean | RequestContextHook<Em>;
}
export interface UnitRequest<Em = EntityManager> {
    readonly em: Em;
    readonly message: Message | null;
    readonly consumer: string | null;
}
type RequestContextHook<Em> = {
    enter(request: UnitRequest<Em>, next: () => Promise<unknown>): unknown;
}["enter"];
export interface JobsOptions<Em extends EntityManager> {
    readonly orm: {
        readonly em: Em;
    };
    readonly context?: readonly EntityManager[];
    readonly clock?: Clock;
    readonly logger?: Logger;
    readonly connectionTimeout?: Duration;
    readonly notifications?: boolean | {
        readonly connectionString: string;
    };
    readonly preparedStatements?: boolean;
    readonly sharedStatements?: boolean;
    readonly trace?: TraceHook;
    readonly telemetry?: Telemetry | undefined;
    readonly unitOfWork?: UnitOfWorkOptions<NotInferred<Em>>;
}
type NotInferred<T> = [
    T
][T extends unknown ? 0 : never];
export interface ExecutorOptions<Em extends EntityManager = EntityManager> extends ExecutorOptions$1 {
    readonly handlers: ReadonlyArray<RegisteredHandler<never>>;
    readonly middleware?: ReadonlyArray<JobMiddleware<Em>>;
}
export interface JobsOutbox extends OutboxControl {
    add(em: EntityManager, message: Message, options?: OutboxOptions): Promise<void>;
}
type FlushingOutbox = {
    addAndFlush(em: EntityManager, messages: Messages | (() => Messages), options?: OutboxOptions): Promise<void>;
};
type Messages = Message | readonly Message[];
type OptionalInDoubles<Methods> = {
    [Name in keyof Partial<Methods>]: Methods[Name] | (Methods[Name] & void);
};
export declare class Jobs<Em extends EntityManager = EntityManager> extends WithoutScope {
    #private;
    readonly store: JobStore & JobQueries;
    readonly unitOfWork: Pick<UnitOfWork<Em>, "execute" | "consume" | "prune"> & OptionalInDoubles<Pick<UnitOfWork<Em>, "consumeBatch">>;
    readonly queues: QueueControl;
    readonly limits: LimitControl;
    readonly admin: Admin;
    readonly deadLetters: DeadLetters;
    readonly inbox: InboxControl & OptionalInDoubles<KeptDeadLetters & InboxGrouping>;
    readonly outbox: JobsOutbox & OptionalInDoubles<FlushingOutbox>;
    readonly events: JobsEvents;
    readonly [testBench]: TestBench<EntityManager>;
    constructor(options: JobsOptions<Em>);
    stage(em: EntityManager, submission: Submission): Promise<StageResult>;
    stage(em: EntityManager, submissions: readonly Submission[]): Promise<StageResult[]>;
    stageAndFlush(em: EntityManager, submission: Submission | (() => Submission)): Promise<StageResult>;
    stageAndFlush(em: EntityManager, submissions: readonly Submission[] | (() => readonly Submission[])): Promise<StageResult[]>;
    submit(submission: Submission): Promise<StageResult>;
    submit(submissions: readonly Submission[]): Promise<StageResult[]>;
    scope(scope: string): ScopedJobs<EntityManager>;
    in(em: EntityManager): TransactionControl;
    get recurring(): RecurringControl;
    health(options?: HealthOptions): Promise<Health>;
    handler<D extends AnyDefinition>(definition: D, run: AcceptedHandler<D, Em>): RegisteredHandler<Em>;
    executor(options: ExecutorOptions<Em>): Executor<Em>;
    relay(options: RelayOptions): Relay;
}
export type JobHandler<D extends AnyDefinition, Em = EntityManager> = JobHandler$1<D, Em>;
export type JobOf<D extends AnyDefinition, Em = EntityManager> = JobOf$1<D, Em>;
declare const idempotencyStates: readonly [
    "in_progress",
    "completed"
];
type IdempotencyState = (typeof idempotencyStates)[number];
declare class DurableIdempotencyClaim {
    keyHash: string;
    scope: string;
    key: string;
    state: IdempotencyState;
    ownerJobId: string;
    ownerToken: string;
    claimExpiresAt: number | null;
    resultExpiresAt: number | null;
    value: string | null;
}
declare class DurableInboxContent {
    [PrimaryKeyProp]?: [
        "messageId",
        "consumer"
    ];
    messageId: string;
    consumer: string;
    source: string;
    orderingKey: string | null;
    ordered: boolean;
    ordinal: number;
    state: "unreadable" | "stored" | "queued" | "running";
    dueAt: number | null;
    token: string | null;
    document: string;
}
declare const inboxStates: readonly [
    "processing",
    "processed",
    "failed",
    "dead_lettered"
];
type InboxState = (typeof inboxStates)[number];
declare class DurableInboxMessage {
    [PrimaryKeyProp]?: [
        "messageId",
        "consumer"
    ];
    messageId: string;
    consumer: string;
    name: string;
    version: string;
    contentHash: string;
    state: InboxState;
    token: string | null;
    leaseUntil: number | null;
    failureCount: number;
    nextAttemptAt: number | null;
    lastError: string | null;
    receivedAt: number;
    finishedAt: number | null;
}
declare class DurableJobAttempt {
    [PrimaryKeyProp]?: [
        "scopeHash",
        "jobId",
        "ordinal"
    ];
    scopeHash: string;
    jobId: string;
    ordinal: number;
    token: string;
    executorId: string;
    state: AttemptState;
    progress: number;
    progressMessage: string | null;
    failureReason: string | null;
    error: string | null;
    resultRef: string | null;
    startedAt: number;
    endedAt: number | null;
    limitKey: string | null;
    log?: string | null;
}
declare class DurableJobAudit {
    id: string;
    at: number;
    actor: string;
    action: string;
    scopeHash: string | null;
    scope: string | null;
    target: string | null;
    answer: string | null;
    callId: string | null;
    details: string | null;
}
declare class DurableJobDependency {
    [PrimaryKeyProp]?: [
        "scopeHash",
        "jobId",
        "parentId"
    ];
    scopeHash: string;
    jobId: string;
    parentId: string;
}
declare const executorStates: readonly [
    "active",
    "lapsed",
    "stopped"
];
type ExecutorState = (typeof executorStates)[number];
declare class DurableExecutor {
    id: string;
    name: string;
    host: string;
    state: ExecutorState;
    leaseUntil: number | null;
    startedAt: number;
    metadata: string | null;
}
declare class DurableJobLimitKey {
    [PrimaryKeyProp]?: "limitKey";
    limitKey: string;
    paused: boolean;
    maxRunning: number | null;
    maxStarts: number | null;
    periodMs: number | null;
    changedBy: string | null;
    updatedAt: number | null;
}
declare class DurableJobQueue {
    name: string;
    paused: boolean;
    maxRunning: number | null;
    changedBy: string | null;
    updatedAt: number;
}
declare class DurableJobStatistics {
    since: number;
    executorId: string;
    numbers: string;
}
declare class DurableJobStep {
    [PrimaryKeyProp]?: [
        "scopeHash",
        "jobId",
        "jobCreatedAt",
        "name"
    ];
    scopeHash: string;
    jobId: string;
    jobCreatedAt: number;
    name: string;
    kind: StepKind;
    state: StepState;
    value: string | null;
    deadline: number | null;
    total: number;
    batchId: string | null;
    createdAt: number;
    updatedAt: number;
}
declare class DurableJob {
    [PrimaryKeyProp]?: [
        "scopeHash",
        "id"
    ];
    scopeHash: string;
    id: string;
    scope: string;
    name: string;
    version: string;
    payload: string;
    payloadOverride: string | null;
    queue: string;
    priority: number;
    maxAttempts: number;
    attemptLimit: number;
    initialNotBefore: number | null;
    nextRunAt: number;
    state: JobState;
    attemptCount: number;
    failureCount: number;
    attemptToken: string | null;
    executorId: string | null;
    onInterrupt: "hold" | "requeue";
    timeoutMs: number | null;
    retryPolicy: string | null;
    retryUntil: number | null;
    progress: number;
    progressMessage: string | null;
    cancelRequestedAt: number | null;
    cancelReason: string | null;
    resultRef: string | null;
    failureReason: string | null;
    lastError: string | null;
    uniqueKey: string | null;
    uniqueHash: string | null;
    recurringId: string | null;
    traceParent: string | null;
    traceState: string | null;
    metadata: string | null;
    changedBy: string | null;
    revision: number;
    createdAt: number;
    finishedAt: number | null;
    initialQueue: string | null;
    startedAt: number | null;
    keep: "job" | "nothing" | null;
    result: string | null;
    dedupeHash: string | null;
    dedupe: string | null;
    failure: string | null;
    limitKey: string | null;
    failureLimitKey: string | null;
    subject: string | null;
    copyOf: string | null;
}
declare class DurableOutboxMessage {
    id: string;
    destination: string | null;
    name: string;
    version: string;
    document: string;
    documentSha256: string;
    state: OutboxState;
    lockToken: string | null;
    leaseUntil: number | null;
    leaseEpoch: number;
    sendCount: number;
    failureCount: number;
    nextSendAt: number;
    sendDeadline: number | null;
    stopCode: string | null;
    receipt: string | null;
    correlationId: string | null;
    traceParent: string | null;
    traceState: string | null;
    createdAt: number;
    finishedAt: number | null;
    orderingKey: string | null;
    lastError: string | null;
    changedBy: string | null;
}
declare const missedPolicies: readonly [
    "one",
    "none",
    "all"
];
type MissedPolicy = (typeof missedPolicies)[number];
declare const overlapPolicies: readonly [
    "queue",
    "skip"
];
type OverlapPolicy = (typeof overlapPolicies)[number];
declare class DurableRecurringJob {
    [PrimaryKeyProp]?: [
        "scopeHash",
        "id"
    ];
    scopeHash: string;
    id: string;
    scope: string;
    cron: string;
    timeZone: string;
    name: string;
    version: string;
    payload: string;
    queue: string;
    priority: number;
    maxAttempts: number;
    timeoutMs: number | null;
    retryPolicy: string | null;
    lifetimeMs: number | null;
    onInterrupt: "hold" | "requeue";
    metadata: string | null;
    missed: MissedPolicy;
    missedLimit: number | null;
    overlap: OverlapPolicy;
    nextFireAt: number | null;
    lastFireAt: number | null;
    paused: boolean;
    createdAt: number;
    updatedAt: number;
    limitKey: string | null;
    failureLimitKey: string | null;
    subject: string | null;
}
export declare class ReadOnlyEntityError extends JobsError {
    readonly code = "READ_ONLY_ENTITY";
    readonly entity: string;
    constructor(entity: string);
}
export declare const jobEntities: EntitySchema[];
export { DurableExecutor, DurableIdempotencyClaim, DurableInboxContent, DurableInboxMessage, DurableJob, DurableJobAttempt, DurableJobAudit, DurableJobDependency, DurableJobLimitKey, DurableJobQueue, DurableJobStatistics, DurableJobStep, DurableOutboxMessage, DurableRecurringJob };
