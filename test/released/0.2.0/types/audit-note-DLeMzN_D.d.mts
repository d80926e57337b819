import { AttemptSnapshot, AuditAction, AuditEntry, AuditFilter, CancelAnswer, Clock, Duration, FailureReason, JobSnapshot, JobState, JobStore, MarkSucceededAnswer, RepairAnswer, ResurrectAnswer, RetryAnswer, RunNowAnswer, StoreHint, Submission, TraceContext } from "./definition-D7VyFLOu.mjs";
import { JobKey, Micros } from "./time-Ca2RJFko.mjs";
import { IdempotencyStore, Missed, Overlap, RecurringStore } from "./recurring-store-Dv544Ra-.mjs";
import { AwaitedParent, BoundedCount, ExecutorSnapshot, JobCount, JobDetails, JobFamily, JobFilter, JobOrder, JobQueries, Lane, Statistics } from "./job-queries-BAjDKnfV.mjs";
import { QueueSettings } from "./queue-store-DRg7Qi9f.mjs";
import { JobMiddleware, JobsEvent, JobsEvents, JobsListener, JobsTelemetry } from "./telemetry-BAJCgdCb.mjs";
import { Logger, RegisteredHandler } from "./handler-Ha_QvaIY.mjs";
import { ExecutorEnvironment } from "./test-bench-DISjVbvt.mjs";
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
type MessagePageOptions = Pick<PageOptions, "cursor" | "limit">;
interface AuditPage {
    readonly entries: readonly AuditEntry[];
    readonly next: string | null;
    readonly searchedTo: Date | null;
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
interface ActorOption {
    readonly actor?: string;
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
interface JobCounts {
    readonly total: number;
    readonly byState: Readonly<Record<JobState, number>>;
    readonly details: readonly JobCount[];
}
interface RecurringSnapshot {
    readonly scope: string;
    readonly id: string;
    readonly cron: string;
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
interface RecurringPageOptions extends OccurrencesOption {
    readonly cursor?: string;
    readonly limit?: number;
}
interface RecurringPage {
    readonly recurring: readonly RecurringSnapshot[];
    readonly next: string | null;
}
interface QueueLag {
    readonly queue: string;
    readonly due: number;
    readonly isMore?: boolean;
    readonly lagMs: number;
    readonly isPaused: boolean;
    readonly maxRunning: number | null;
}
interface UnknownJobs {
    readonly queue: string;
    readonly name: string;
    readonly version: string;
    readonly queued: number;
    readonly isMore?: boolean;
}
interface StatisticsOptions {
    readonly from?: Date;
    readonly to?: Date;
}
interface Admin {
    list(filter?: JobFilter, page?: PageOptions): Promise<JobPage>;
    find(id: string): Promise<JobSnapshot[]>;
    counts(filter?: JobFilter): Promise<JobCounts>;
    count(filter?: JobFilter, options?: {
        readonly upTo?: number;
    }): Promise<BoundedCount>;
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
interface RecurringOptions {
    readonly cron: string;
    readonly timeZone?: string;
    readonly missed?: Missed;
    readonly overlap?: Overlap;
    readonly job: Submission;
}
interface RecurringControl {
    upsert(id: string, options: RecurringOptions): Promise<void>;
    replaceAll(jobs: Readonly<Record<string, RecurringOptions>>): Promise<string[]>;
    get(id: string, options?: OccurrencesOption): Promise<RecurringSnapshot | null>;
    list(options?: OccurrencesOption): Promise<RecurringSnapshot[]>;
    pause(id: string, options?: ActorOption): Promise<boolean>;
    resume(id: string, options?: ActorOption): Promise<boolean>;
    remove(id: string, options?: ActorOption): Promise<boolean>;
    runNow(id: string, options?: ActorOption): Promise<JobSnapshot | null>;
}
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
interface SingleJobs {
    get(id: string, options: {
        readonly payload: true;
    }): Promise<JobDetails | null>;
    get(id: string): Promise<JobSnapshot | null>;
    attempts(id: string): Promise<AttemptSnapshot[]>;
    cancel(id: string, options?: {
        readonly reason?: string;
    } & ActorOption): Promise<CancelAnswer>;
    retry(id: string, options?: RetryOptions): Promise<RetryAnswer>;
    resurrect(id: string, options?: ResurrectOptions): Promise<ResurrectAnswer>;
    markSucceeded(id: string, options?: {
        readonly resultRef?: string | null;
    } & ActorOption): Promise<MarkSucceededAnswer>;
    repair(id: string, options: RepairOptions): Promise<RepairAnswer>;
    runNow(id: string, options?: ActorOption): Promise<RunNowAnswer>;
}
interface JobControl extends SingleJobs {
    readonly scope: string;
}
interface ChildrenOption {
    readonly children?: boolean;
}
interface RetryOptions extends ActorOption, ChildrenOption {
    readonly at?: Date;
}
interface ResurrectOptions extends RepairOptions, ChildrenOption {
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
type WaitingReason = {
    readonly reason: "not_found";
} | {
    readonly reason: "not_waiting";
    readonly state: Exclude<JobState, "awaiting" | "queued">;
} | {
    readonly reason: "parents";
    readonly parents: readonly AwaitedParent[];
} | {
    readonly reason: "due_later";
    readonly dueAt: Date;
} | {
    readonly reason: "waits_for_retry";
    readonly dueAt: Date;
    readonly failureReason: FailureReason;
} | {
    readonly reason: "queue_paused";
    readonly queue: string;
    readonly changedBy: string | null;
    readonly changedAt: Date;
} | NotServed | {
    readonly reason: "cap_reached";
    readonly queue: string;
    readonly maxRunning: number;
    readonly running: number;
} | ({
    readonly reason: "others_first";
} & BoundedCount) | {
    readonly reason: "executors_busy";
    readonly executors: number;
    readonly running: number;
} | {
    readonly reason: "about_to_start";
};
interface NotServed {
    readonly reason: "not_served";
    readonly missing: "executor" | "definition" | "queue" | "both";
    readonly lapsed: ReadonlyArray<Pick<ExecutorSnapshot, "id" | "name" | "host">>;
}
type WhyWaiting = WaitingReason & {
    readonly text: string;
};
interface JobsById extends SingleJobs {
    whyWaiting(id: string): Promise<WhyWaiting>;
    family(id: string, options?: {
        readonly limit?: number;
    }): Promise<JobFamily>;
    wait(id: string, options: {
        readonly timeout: Duration;
    }): Promise<JobSnapshot>;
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
    in(em: Em): JobControl;
}
declare const WithoutScope: new () => JobsById;
type HealthStatus = "ok" | "degraded" | "down";
interface HealthOptions {
    readonly maxLag?: Duration | Readonly<Record<string, Duration>>;
    readonly maxMessageLag?: Duration;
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
        };
        readonly messages: HealthCheck & {
            readonly lagMs: number;
        };
    };
}
interface HealthCheck {
    readonly status: HealthStatus;
    readonly problem: string | null;
}
interface ExecutorHealth extends Pick<ExecutorSnapshot, "id" | "name" | "host" | "concurrency" | "running"> {
    readonly leaseLeftMs: number | null;
}
interface QueueHealth extends QueueLag {
    readonly maxLagMs: number | null;
}
interface Retention {
    readonly succeeded?: Duration | false;
    readonly cancelled?: Duration | false;
    readonly failed?: Duration | false;
    readonly interrupted?: Duration | false;
    readonly audit?: Duration | false;
}
interface ExecutorOptions {
    readonly concurrency?: number;
    readonly queues?: readonly string[];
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
declare class Executor<Em = any> {
    #private;
    constructor(host: ExecutorHost<Em>, handlers: ReadonlyArray<RegisteredHandler<Em>>, options?: ExecutorOptions, middleware?: ReadonlyArray<JobMiddleware<Em>>);
    start(): Promise<void>;
    stop(): Promise<void>;
    stopOnSignals(signals?: readonly NodeJS.Signals[]): () => void;
}
type TraceHook = () => TraceContext | undefined;
type Hint = StoreHint | {
    readonly kind: "message";
};
interface RemoteHints {
    send(hint: Hint): void;
    listen(): void;
    stop(): Promise<void>;
}
type HintListener = (hint: Hint) => void;
declare class HintChannel {
    #private;
    constructor(logger?: Logger, local?: Set<HintListener>);
    get reach(): "local" | "everywhere";
    connect(remote: RemoteHints): void;
    subscribe(listener: HintListener): () => Promise<void>;
    hear(listener: HintListener): () => void;
    send(hint: Hint): void;
    deliver(hint: Hint): void;
}
type AuditNote = Pick<AuditEntry, "action" | "scope" | "target" | "answer" | "details">;
declare function noteOf(action: AuditAction, { scope, id }: {
    readonly scope: string | null;
    readonly id: string;
}, answer: string, how?: object): AuditNote;
declare function entryOf(actor: string, callId: string | null, note: AuditNote, at: Micros): AuditEntry;
export { ActorOption, Admin, AuditNote, AuditPage, BulkAnswer, BulkOptions, ChildrenOption, Control, DeadLetterFilter, DeadLetterGroup, DeadLetterGroups, DeadLetters, EventStream, Executor, ExecutorHealth, ExecutorHost, ExecutorOptions, Health, HealthCheck, HealthOptions, HealthStatus, HintChannel, HintListener, JobControl, JobCounts, JobPage, JobsById, MessagePageOptions, NotServed, OccurrencesOption, PageOptions, QueueControl, QueueHealth, QueueLag, QueueLoad, RecurringControl, RecurringOptions, RecurringPage, RecurringPageOptions, RecurringSnapshot, RepairOptions, ResurrectOptions, Retention, RetryOptions, ScopedDeadLetterFilter, ScopedJobs, SingleJobs, StatisticsOptions, TraceHook, UnknownJobs, WaitingReason, WhyWaiting, WithoutScope, entryOf, noteOf };
