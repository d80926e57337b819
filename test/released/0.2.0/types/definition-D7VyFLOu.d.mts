import { JobKey, Micros } from "./time-Ca2RJFko.mjs";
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
type Duration = number | `${number}${"ms" | "s" | "m" | "h" | "d"}`;
interface RetryPolicy {
    readonly base?: Duration;
    readonly factor?: number;
    readonly cap?: Duration;
    readonly jitter?: number;
    readonly lifetime?: Duration;
}
interface ResolvedRetryPolicy {
    readonly baseMs: number;
    readonly factor: number;
    readonly capMs: number;
    readonly jitter: number;
    readonly lifetimeMs: number | null;
}
type Keep = "everything" | "job" | "nothing";
interface TraceContext {
    readonly traceParent: string;
    readonly traceState?: string;
}
type OnInterrupt = "hold" | "requeue";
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
interface Submission<Name extends string = string> extends JobKey {
    readonly name: Name;
    readonly version: string;
    readonly payload: string;
    readonly queue: string;
    readonly priority: number;
    readonly maxAttempts: number;
    readonly notBefore: Date | null;
    readonly onInterrupt: OnInterrupt;
    readonly keep?: Keep;
    readonly timeoutMs: number | null;
    readonly retryPolicy: ResolvedRetryPolicy | false | null;
    readonly lifetimeMs: number | null;
    readonly uniqueKey: string | null;
    readonly metadata: Readonly<Record<string, string>> | null;
    readonly after: readonly string[];
    readonly trace: TraceContext | null;
}
interface AttemptRef extends JobKey {
    readonly attempt: number;
    readonly token: string;
}
interface Attempt extends AttemptRef {
    readonly name: string;
    readonly version: string;
    readonly queue: string;
    readonly priority: number;
    readonly payload: string;
    readonly maxAttempts: number;
    readonly attemptLimit: number;
    readonly failureCount: number;
    readonly onInterrupt: OnInterrupt;
    readonly timeoutMs: number | null;
    readonly retryPolicy: ResolvedRetryPolicy | false | null;
    readonly retryUntil: Micros | null;
    readonly scheduledFor: Micros;
    readonly metadata: Readonly<Record<string, string>>;
    readonly trace: TraceContext | null;
    readonly startedAt: Micros;
    readonly unreadable?: string;
}
interface RunningAttempt extends AttemptRef {
    readonly name: string;
    readonly version: string;
    readonly queue: string;
    readonly executorId: string;
    readonly onInterrupt: OnInterrupt;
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
declare const auditActions: readonly [
    "cancel",
    "retry",
    "resurrect",
    "mark_succeeded",
    "run_now",
    "repair",
    "purge",
    "pause_queue",
    "resume_queue",
    "limit_queue",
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
interface JobSnapshot extends JobKey {
    readonly name: string;
    readonly version: string;
    readonly queue: string;
    readonly priority: number;
    readonly state: JobState;
    readonly attemptCount: number;
    readonly failureCount: number;
    readonly maxAttempts: number;
    readonly attemptLimit: number;
    readonly onInterrupt: OnInterrupt;
    readonly progress: number;
    readonly progressMessage: string | null;
    readonly resultRef: string | null;
    readonly failureReason: FailureReason | null;
    readonly lastError: string | null;
    readonly lastErrorMessage?: string | null;
    readonly cancelRequestedAt: Date | null;
    readonly cancelReason: string | null;
    readonly uniqueKey: string | null;
    readonly isRepaired: boolean;
    readonly changedBy: string | null;
    readonly metadata: Readonly<Record<string, string>>;
    readonly recurringId: string | null;
    readonly notBefore: Date | null;
    readonly nextRunAt: Date;
    readonly createdAt: Date;
    readonly finishedAt: Date | null;
    readonly revision: number;
}
interface AttemptSnapshot extends JobKey {
    readonly attempt: number;
    readonly state: AttemptState;
    readonly executorId: string;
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
interface BulkChanges {
    cancelAll?(keys: readonly JobKey[], how: {
        readonly reason?: string;
    } & DoneBy): Promise<CancelAnswer[]>;
    retryAll?(keys: readonly JobKey[], how: DoneBy): Promise<ReturnAnswer[]>;
    resurrectAll?(keys: readonly JobKey[], how: DoneBy): Promise<ReturnAnswer[]>;
    returnFamily?(key: JobKey, how: FamilyReturn): Promise<FamilyAnswer>;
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
interface Repairs {
    repair?(key: JobKey, how: Repair): Promise<RepairAnswer>;
}
interface Repair extends DoneBy {
    readonly repair?: Pick<Submission, "name" | "version" | "payload">;
    readonly priority?: number;
    readonly queue?: string;
}
type RepairAnswer = "repaired" | "not_waiting" | "not_found";
interface DueLane {
    readonly queue: string;
    readonly name: string;
    readonly version: string;
    readonly priority: number;
    readonly count: number;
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
type SlotOffer = (job: Pick<DueLane, "queue" | "name" | "version">) => OfferedSlot | null;
interface OfferedSlot {
    readonly executorId: string;
    readonly token: string;
    begin(attempt: Attempt): void;
    free(): void;
    doubt(): void;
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
interface JobStore extends BulkChanges, Repairs {
    readonly capabilities: StoreCapabilities;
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
    running(filter: RunningFilter): Promise<RunningAttempt[]>;
    cancel(key: JobKey, options: {
        readonly reason?: string;
    } & DoneBy): Promise<CancelAnswer>;
    resolve(which: {
        readonly keys?: readonly JobKey[];
        readonly limit: number;
    }): Promise<ResolveAnswer>;
    retry(key: JobKey, options: {
        readonly at?: Micros;
    } & DoneBy): Promise<RetryAnswer>;
    resurrect(key: JobKey, how: Resurrection): Promise<ResurrectAnswer>;
    markSucceeded(key: JobKey, how: {
        readonly resultRef: string | null;
    } & DoneBy): Promise<"marked" | MarkSucceededAnswer>;
    runNow(key: JobKey, options?: DoneBy): Promise<RunNowAnswer>;
    get(key: JobKey): Promise<JobSnapshot | null>;
    prune(policy: PrunePolicy): Promise<PruneAnswer>;
    purge(keys: readonly JobKey[], states: readonly FinishedState[], by?: DoneBy): Promise<number>;
    subscribe(listener: (hint: StoreHint) => void): () => Promise<void>;
    offerSlots?(offer: SlotOffer): () => void;
}
interface StoreCapabilities {
    readonly wakeUp: "none" | "local" | "everywhere";
}
interface ExecutorRegistration {
    readonly id: string;
    readonly name: string;
    readonly host: string;
    readonly leaseUntil: Micros | null;
    readonly metadata: Readonly<Record<string, unknown>>;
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
interface RecoverLapsedAnswer {
    readonly lapsed: readonly string[];
    readonly recovered: readonly Recovered[];
}
interface Recovered {
    readonly attempt: RunningAttempt;
    readonly state: "queued" | "interrupted" | "cancelled";
}
interface ClaimRequest {
    readonly executorId: string;
    readonly definitions: ReadonlyArray<{
        readonly name: string;
        readonly version: string;
    }>;
    readonly queues: readonly string[] | null;
    readonly limit: number;
    readonly lanes?: readonly DueLane[];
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
    readonly limit: number;
}
type CancelAnswer = "cancelled" | "requested" | "finished" | "not_found";
type RetryAnswer = "queued" | "awaiting" | "no_starts_left" | "not_finished" | "succeeded" | "parents_not_succeeded" | "not_found";
type ResurrectAnswer = Exclude<RetryAnswer, "no_starts_left">;
type MarkSucceededAnswer = "succeeded" | "cancelled" | "not_finished" | "not_found";
type Resurrection = Repair;
interface ResolveAnswer {
    readonly queued: number;
    readonly cancelled: number;
}
type RunNowAnswer = "due" | "not_queued" | "not_found";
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
declare const types: unique symbol;
interface JobDefinition<Input, Output, Name extends string = string> {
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
interface DefinitionOptions<Name extends string> {
    readonly name: Name;
    readonly version?: string;
    readonly queue?: string;
    readonly priority?: number;
    readonly maxAttempts?: number;
    readonly retry?: RetryPolicy | false;
    readonly timeout?: Duration;
    readonly onInterrupt?: OnInterrupt;
    readonly keep?: Keep;
}
declare function defineJob<const Name extends string, S extends StandardSchema>(options: DefinitionOptions<Name> & {
    readonly schema: S;
}): JobDefinition<SchemaInput<S>, SchemaOutput<S>, Name>;
declare function defineJob<P>(): <const Name extends string>(options: DefinitionOptions<Name>) => JobDefinition<P, P, Name>;
export { AnyDefinition, Attempt, AttemptRef, AttemptSnapshot, AttemptState, AttemptStatus, AuditAction, AuditAnswer, AuditEntry, AuditFilter, AuditQueries, BulkCall, BulkChanges, CancelAnswer, ClaimAnswer, ClaimRequest, Clock, CreationClock, DefinitionOptions, DoneBy, DueLane, Duration, ExecutorRegistration, FailureReason, FamilyAnswer, FamilyReturn, FinishedState, Identity, JobDefinition, JobSnapshot, JobState, JobStore, Keep, MarkSucceededAnswer, Matched, NotEnded, OfferedSlot, OnInterrupt, Payload, PayloadInput, Progress, ProgressAnswer, ProgressReport, PruneAnswer, PrunePolicy, RecoverAnswer, RecoverLapsedAnswer, Recovered, Recovery, ReleaseAnswer, RenewAnswer, Repair, RepairAnswer, ResolveAnswer, ResolvedRetryPolicy, ResurrectAnswer, Resurrection, RetryAnswer, RetryPolicy, ReturnAnswer, RunNowAnswer, RunningAttempt, RunningFilter, SettleAnswer, Settlement, SettlementOutcome, SlotOffer, StageResult, StandardSchema, StoreCapabilities, StoreHint, Submission, SubmissionOptions, TraceContext, activeStates, attemptStates, auditActions, defineJob, failureReasons, finishedStates, jobStates };
