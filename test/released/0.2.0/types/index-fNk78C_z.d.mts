import { AnyDefinition, AttemptRef, AttemptState, AttemptStatus, Clock, Duration, JobSnapshot, JobState, JobStore, NotEnded, Payload, Resurrection, RetryPolicy, Settlement, StageResult, Submission } from "./definition-D7VyFLOu.mjs";
import { JobKey, Micros } from "./time-Ca2RJFko.mjs";
import { IdentityDifference, JobsError } from "./errors-CaYAPlQt.mjs";
import { RecurringJob } from "./recurring-store-Dv544Ra-.mjs";
import { JobQueries } from "./job-queries-BAjDKnfV.mjs";
import { ActorOption, Admin, BulkAnswer, BulkOptions, DeadLetters, EventStream, Executor, ExecutorOptions as ExecutorOptions$1, Health, HealthOptions, HintListener, JobControl, MessagePageOptions, QueueControl, RecurringControl, ScopedJobs, TraceHook, WithoutScope } from "./audit-note-DLeMzN_D.mjs";
import { JobMiddleware, JobsEvents, JobsTelemetry, OutboxState, StopCode, Telemetry } from "./telemetry-BAJCgdCb.mjs";
import { JobHandler as JobHandler$1, Logger, RegisteredHandler, RunningJob } from "./handler-Ha_QvaIY.mjs";
import { FrozenMessage, Message, OutboxOptions, Transport } from "./transport-CefghRob.mjs";
import { TestBench, testBench } from "./test-bench-DISjVbvt.mjs";
import { UnitOfWork, UnitOfWorkOptions } from "./unit-of-work-DuNJ0Wxp.mjs";
import { EntityManager, EntitySchema, PrimaryKeyProp } from "@mikro-orm/core";
interface DeadLetteredMessage extends Omit<Message, "content"> {
    readonly consumer: string;
    readonly failureCount: number;
    readonly lastError: string | null;
    readonly receivedAt: Date;
    readonly deadLetteredAt: Date;
}
interface InboxFilter {
    readonly consumers?: readonly string[];
    readonly names?: readonly string[];
}
type ReplayAnswer = "resent" | "waits_for_delivery" | "not_dead_lettered" | "not_found";
interface InboxPage {
    readonly messages: readonly DeadLetteredMessage[];
    readonly next: string | null;
}
interface InboxControl {
    list(filter?: InboxFilter, page?: MessagePageOptions): Promise<InboxPage>;
    replay(messageId: string, consumer: string, options?: ActorOption): Promise<ReplayAnswer>;
}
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
interface OutboxPage {
    readonly messages: readonly OutboxMessageSnapshot[];
    readonly next: string | null;
}
interface OutboxControl {
    list(filter?: OutboxFilter, page?: MessagePageOptions): Promise<OutboxPage>;
    get(id: string): Promise<(OutboxMessageSnapshot & Message) | null>;
    counts(): Promise<OutboxCounts>;
    resend(filter: Omit<OutboxFilter, "states">, options: BulkOptions): Promise<BulkAnswer>;
    discard(filter: Omit<OutboxFilter, "states">, options: BulkOptions): Promise<BulkAnswer>;
}
interface JobsOptions<Em extends EntityManager> {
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
    readonly trace?: TraceHook;
    readonly telemetry?: Telemetry | undefined;
    readonly unitOfWork?: UnitOfWorkOptions;
}
interface ExecutorOptions<Em extends EntityManager = EntityManager> extends ExecutorOptions$1 {
    readonly handlers: ReadonlyArray<RegisteredHandler<never>>;
    readonly middleware?: ReadonlyArray<JobMiddleware<Em>>;
}
interface RelayOptions {
    readonly transport: Transport;
    readonly batchSize?: number;
    readonly timeout?: Duration;
    readonly retry?: Omit<RetryPolicy, "lifetime">;
    readonly maxFailures?: number;
    readonly retention?: Duration;
    readonly pollInterval?: Duration;
}
interface OutboxStore {
    check(): Promise<void>;
    isAnyDue(): Promise<boolean>;
    claim(request: MessageClaimRequest): Promise<ClaimedMessages>;
    settle(token: string, outcomes: readonly MessageOutcome[]): Promise<ReadonlySet<string>>;
    prune(finishedBefore: Micros, limit: number): Promise<number>;
    neverClaimed(before: Micros): Promise<{
        readonly count: number;
        readonly since: Micros;
    } | null>;
    subscribe(listener: HintListener): () => Promise<void>;
}
interface MessageClaimRequest {
    readonly isOrdered: boolean;
    readonly limit: number;
    readonly leaseMs: number;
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
interface CloseWatchParts {
    readonly beforeClose: ((listener: () => Promise<void>) => () => void) | undefined;
    readonly logger: Logger;
    readonly what: "an executor" | "a relay";
    readonly isStarted: () => boolean;
    readonly stop: () => Promise<void>;
}
interface RelayHost {
    readonly store: OutboxStore;
    readonly refuseTransaction: () => void;
    readonly beforeClose: CloseWatchParts["beforeClose"];
    readonly clock: Clock;
    readonly logger: Logger;
    readonly events: EventStream;
    readonly random: () => number;
    readonly telemetry?: JobsTelemetry | undefined;
}
declare class Relay {
    #private;
    constructor(host: RelayHost, options: RelayOptions);
    get isStarted(): boolean;
    start(): Promise<void>;
    stop(): Promise<void>;
    stopOnSignals(signals?: readonly NodeJS.Signals[]): () => void;
}
type JobHandler<D extends AnyDefinition, Em = EntityManager> = JobHandler$1<D, Em>;
type JobOf<D extends AnyDefinition, Em = EntityManager> = RunningJob<Payload<D>, Em>;
interface JobsOutbox extends OutboxControl {
    add(em: EntityManager, message: Message, options?: OutboxOptions): Promise<void>;
}
declare class Jobs<Em extends EntityManager = EntityManager> extends WithoutScope {
    #private;
    readonly store: JobStore & JobQueries;
    readonly unitOfWork: Pick<UnitOfWork<Em>, "execute" | "consume" | "prune">;
    readonly queues: QueueControl;
    readonly admin: Admin;
    readonly deadLetters: DeadLetters;
    readonly inbox: InboxControl;
    readonly outbox: JobsOutbox;
    readonly events: JobsEvents;
    readonly [testBench]: TestBench<EntityManager>;
    constructor(options: JobsOptions<Em>);
    stage(em: EntityManager, submission: Submission): Promise<StageResult>;
    stage(em: EntityManager, submissions: readonly Submission[]): Promise<StageResult[]>;
    submit(submission: Submission): Promise<StageResult>;
    submit(submissions: readonly Submission[]): Promise<StageResult[]>;
    scope(scope: string): ScopedJobs<EntityManager>;
    in(em: EntityManager): JobControl;
    get recurring(): RecurringControl;
    health(options?: HealthOptions): Promise<Health>;
    handler<D extends AnyDefinition>(definition: D, run: JobHandler<D, Em>): RegisteredHandler<Em>;
    executor(options: ExecutorOptions<Em>): Executor<Em>;
    relay(options: RelayOptions): Relay;
}
type AbortWhy = "cancelled" | "timed_out" | "stopped" | "lost";
declare class AttemptAbortedError extends JobsError {
    readonly code = "ATTEMPT_ABORTED";
    readonly key: JobKey;
    readonly attempt: number;
    readonly why: AbortWhy;
    constructor(key: JobKey, attempt: number, why: AbortWhy, options?: ErrorOptions);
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
declare function refuseCircle(submissions: ReadonlyArray<Pick<Submission, "scope" | "id" | "after">>): void;
declare function refuseForeignRepair(job: Pick<JobSnapshot, "scope" | "id" | "name" | "version">, repair: Resurrection["repair"]): void;
type RequestFields = Pick<Submission, "name" | "version" | "payload" | "queue" | "maxAttempts" | "notBefore">;
declare function differencesBetween(stored: RequestFields, submitted: RequestFields): IdentityDifference[];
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
}
declare class ReadOnlyEntityError extends JobsError {
    readonly code = "READ_ONLY_ENTITY";
    readonly entity: string;
    constructor(entity: string);
}
declare const jobEntities: EntitySchema[];
export { AbortWhy, AttemptAbortedError, AttemptFate, ConcurrentUnitError, DeadLetteredMessage, DurableExecutor, DurableIdempotencyClaim, DurableInboxMessage, DurableJob, DurableJobAttempt, DurableJobAudit, DurableJobDependency, DurableJobQueue, DurableJobStatistics, DurableOutboxMessage, DurableRecurringJob, ExecutorOptions, InboxControl, InboxFilter, InboxPage, JobHandler, JobOf, Jobs, JobsOptions, JobsOutbox, KeyInProgressError, MessageLostError, OutboxControl, OutboxCounts, OutboxFilter, OutboxMessageSnapshot, OutboxPage, PayloadInvalidError, PermanentError, QueryTooSlowError, ReadOnlyEntityError, Relay, RelayOptions, RepairMismatchError, ReplayAnswer, RequestFields, ResultInvalidError, RetryAfterError, SnoozeError, UnitControlError, UnitEndedError, UnitRolledBackError, UpdateRefusedError, WaitTimeoutError, attemptStatus, differencesBetween, jobEntities, occurrencesOf, refuseCircle, refuseForeignRepair, stateSettledBefore, whyNotEnded };
