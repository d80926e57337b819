import { AttemptSnapshot, AuditQueries, FailureReason, JobSnapshot, JobState, Keep, TraceContext } from "./definition-D7VyFLOu.mjs";
import { JobKey, Micros } from "./time-Ca2RJFko.mjs";
interface LaneQueries {
    lanes?(isAsked?: (lane: Pick<Lane, "queue" | "name" | "version">) => boolean): Promise<LaneList>;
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
type Buckets = Record<number, number>;
interface AttemptCounts {
    started: number;
    succeeded: number;
    failed: number;
    retried: number;
    readonly wait: Buckets;
    readonly run: Buckets;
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
    pruneStatistics?(before: Micros): Promise<void>;
}
interface JobDetails extends JobSnapshot {
    readonly payload: string;
    readonly repairedPayload: string | null;
    readonly trace: TraceContext | null;
    readonly timeoutMs: number | null;
    readonly retryUntil: Date | null;
    readonly executorId: string | null;
    readonly keep?: Keep;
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
declare const searchedTexts: readonly [
    "id",
    "uniqueKey",
    "metadata",
    "error",
    "payload"
];
type SearchedText = (typeof searchedTexts)[number];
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
interface JobFilter {
    readonly scope?: string;
    readonly states?: readonly JobState[];
    readonly queues?: readonly string[];
    readonly names?: readonly string[];
    readonly reasons?: readonly FailureReason[];
    readonly recurringId?: string;
    readonly createdFrom?: Date;
    readonly createdBefore?: Date;
    readonly finishedFrom?: Date;
    readonly finishedBefore?: Date;
    readonly ids?: readonly string[];
    readonly idPrefix?: string;
    readonly metadata?: Readonly<Record<string, string>>;
    readonly text?: string;
    readonly textIn?: readonly SearchedText[];
}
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
    readonly running: number;
}
export { AttemptCounts, AttemptNumbers, AwaitedParent, Backlog, BoundedCount, BriefJob, Buckets, DefinitionCounts, DefinitionNumbers, ExecutorSnapshot, JobCount, JobDetails, JobEdge, JobFamily, JobFilter, JobOrder, JobQueries, Lane, LaneList, LaneQueries, ListPosition, ListedJob, ListedQueries, OperatorQueries, PeriodCounts, PeriodNumbers, Quantiles, ReasonCount, SearchAnswer, SearchPosition, SearchRequest, SearchedText, Statistics, StatisticsQueries };
