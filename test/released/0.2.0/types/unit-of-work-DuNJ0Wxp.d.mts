import { Message, OutboxOptions } from "./transport-CefghRob.mjs";
import { AttemptRef, Clock, Duration, FinishedState, Keep, OnInterrupt, Progress, Recovery, RetryPolicy, Settlement, StageResult, Submission, TraceContext } from "./definition-D7VyFLOu.mjs";
import { Micros } from "./time-Ca2RJFko.mjs";
import { SearchPosition } from "./job-queries-BAjDKnfV.mjs";
import { JobsTelemetry, OutboxState, StopCode } from "./telemetry-BAJCgdCb.mjs";
import { Logger } from "./handler-Ha_QvaIY.mjs";
import { EntityManager, IsolationLevel } from "@mikro-orm/core";
interface UnitOfWorkOptions {
    readonly lease?: Duration;
    readonly maxFailures?: number;
    readonly retry?: Omit<RetryPolicy, "lifetime">;
    readonly busyWait?: Duration;
    readonly busyCheckEvery?: Duration;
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
interface ConnectionLimit {
    readonly ms: number;
    readonly operation: string;
    readonly ringAfter?: (ms: number, ring: () => void) => () => void;
}
type Value = string | number | boolean | null;
interface Statement {
    readonly sql: string;
    readonly params: readonly Value[];
    readonly isPrepared?: boolean;
}
declare class Raw {
    readonly sql: string;
    constructor(sql: string);
}
interface Tables {
    readonly job: Raw;
    readonly attempt: Raw;
    readonly executor: Raw;
    readonly dependency: Raw;
    readonly queue: Raw;
    readonly recurring: Raw;
    readonly idempotency: Raw;
    readonly inbox: Raw;
    readonly outbox: Raw;
    readonly audit: Raw;
    readonly statistics: Raw;
}
type Row = Readonly<Record<string, unknown>>;
type Run = (statement: Statement) => Promise<Row[]>;
interface Session {
    readonly tables: Tables;
    readonly isTransaction: boolean;
    readonly read: Run;
    readonly together?: <T>(work: (within: Session) => Promise<T>) => Promise<T>;
    readonly write: Run;
    readonly atomically: <T>(work: (run: Run) => Promise<T>) => Promise<T>;
    inTransaction(em: EntityManager, tables?: Tables): Session;
}
interface PreparedStatements {
    send(statement: Statement, sending: Sending): Promise<Row[]>;
}
interface Sending {
    readonly on?: Kysely | undefined;
    readonly begun?: () => void;
    readonly asText: () => Promise<Row[]>;
}
interface Kysely {
    getExecutor(): {
        provideConnection<T>(work: (connection: RawConnection) => Promise<T>): Promise<T>;
    };
}
interface RawConnection {
    executeQuery(query: {
        readonly sql: unknown;
        readonly parameters: readonly unknown[];
    }, options?: object): Promise<{
        readonly rows: Row[];
    }>;
}
interface NewJobRow {
    readonly scope_hash: string;
    readonly id: string;
    readonly scope: string;
    readonly name: string;
    readonly version: string;
    readonly payload: string;
    readonly queue: string;
    readonly priority: number;
    readonly max_attempts: number;
    readonly attempt_limit: number;
    readonly initial_not_before: Micros | null;
    readonly next_run_at: Micros;
    readonly state: "queued" | "awaiting";
    readonly attempt_count: number;
    readonly failure_count: number;
    readonly on_interrupt: OnInterrupt;
    readonly keep: "job" | "nothing" | null;
    readonly timeout_ms: number | null;
    readonly retry_policy: string | null;
    readonly retry_until: Micros | null;
    readonly progress: number;
    readonly unique_key: string | null;
    readonly unique_hash: string | null;
    readonly metadata: string | null;
    readonly recurring_id: string | null;
    readonly trace_parent: string | null;
    readonly trace_state: string | null;
    readonly revision: number;
    readonly created_at: Micros;
}
interface Way {
    readonly where: Statement;
    readonly order: Raw;
    readonly isExact: boolean;
    readonly hasLanes?: boolean;
}
type SmallSet = readonly SetPart[];
type SetPart = Pick<Way, "where"> & {
    readonly order: Way["order"] | null;
};
interface SearchStatements {
    readonly examined: number;
    readonly examinedAtOnce: number;
    readonly countedAtOnce: number;
    readonly few: number;
    readonly hasPlainLists: boolean;
    readonly positionOf: Raw;
    idsFrom(run: Run, prefix: string): Promise<Statement | null>;
    created(t: Tables, part: BackwardPart): Statement;
    ended(t: Tables, states: readonly FinishedState[], part: BackwardPart): Statement;
    due(t: Tables, part: DuePart): Statement;
    duePage?(t: Tables, page: DuePage): Statement;
    dueTimes(t: Tables, part: DueTimesPart): Statement;
    ofSet(t: Tables, set: SmallSet, order: Raw, part: Pick<Part, "matching" | "limit">): Statement;
    family(t: Tables, key: RowKey, limit: number): Statement;
}
interface Part {
    readonly matching: Statement;
    readonly after: SearchPosition | null;
    readonly limit: number;
}
interface BackwardPart extends Part {
    readonly range: InstantRange;
}
interface InstantRange {
    readonly first: Micros;
    readonly last: Micros;
}
interface DuePart extends Part {
    readonly lanes: Statement;
    readonly to: SearchTimes;
}
type DuePage = Pick<DuePart, "lanes" | "after" | "limit">;
interface DueTimesPart extends Pick<DuePart, "lanes" | "after"> {
    readonly most: number;
    readonly share: Statement;
}
type SearchTimes = Pick<SearchPosition, "at" | "createdAt">;
type MessageClaim = {
    readonly token: string;
    readonly now: Micros;
    readonly leaseUntil: Micros;
    readonly spread: Micros;
} & ({
    readonly of: "unordered";
    readonly from: Micros;
    readonly limit: number;
} | {
    readonly of: "ids";
    readonly ids: readonly string[];
});
interface MessageOutcomeRow {
    readonly id: string;
    readonly new_state: OutboxState;
    readonly new_next_send_at?: Micros;
    readonly new_stop_code?: StopCode;
    readonly new_error?: string;
    readonly new_receipt?: string;
    readonly new_finished_at?: Micros;
    readonly failures: number;
    readonly unsent: number;
}
interface SqlDialect {
    readonly name: "postgresql" | "sqlite";
    readonly transactionOptions: {
        readonly isolationLevel?: IsolationLevel;
    };
    readonly hasOneWriter: boolean;
    readonly place: Raw;
    readonly search: SearchStatements;
    setup(run: Run): Promise<DatabaseSetup>;
    locate(run: Run, tables: Tables): Promise<Tables>;
    hasTable(run: Run, table: Raw): Promise<boolean>;
    transaction<T>(run: Run, work: (run: Run) => Promise<T>, setup: DatabaseSetup): Promise<T>;
    insertJobs(run: Run, tables: Tables, rows: readonly NewJobRow[]): Promise<JobKeyRow[]>;
    readonly insertSimilarJobs?: (tables: Tables, similar: NewJobRow, jobs: ReadonlyArray<{
        readonly id: string;
        readonly payload: string;
    }>, firstCreatedAt: Micros) => Statement;
    nextLanes(tables: Tables, after: LaneKey, limit: number): Statement;
    claimJobs(session: Session, claim: Claim): Promise<Row[]>;
    resolveJobs(session: WritingSession, candidates: Candidates, now: Micros): Promise<ResolvedRow[]>;
    touchParents(session: WritingSession, children: readonly RowKey[]): Promise<void>;
    freeJobs(tables: Tables, keys: readonly RowKey[]): Statement;
    readonly lock: Statement;
    lockQueues(run: Run, tables: Tables, names: readonly string[]): Promise<Row[]>;
    moveRecurring(run: Run, tables: Tables, moves: readonly RecurringMove[]): Promise<Row[]>;
    startJob(session: Session, start: Start): Promise<Row | undefined>;
    progress(session: Session, reports: ReadonlyArray<AttemptRef & Progress>): Promise<AttemptRow[]>;
    settle(session: Session, settlements: readonly Settlement[], now: Micros): Promise<EndedRow[]>;
    settleByPlace(session: Session, attempts: PlacedAttempts, now: Micros): Promise<EndedByPlace>;
    release(session: Session, attempts: readonly AttemptRef[], now: Micros): Promise<EndedRow[]>;
    recover(session: Session, attempts: readonly AttemptRef[], how: Recovery, now: Micros): Promise<EndedRow[]>;
    newestOfKeys(session: WritingSession, keys: readonly string[]): Promise<Row[]>;
    claimMessages(session: WritingSession, claim: MessageClaim): Promise<Row[]>;
    settleMessages(session: WritingSession, token: string, rows: readonly MessageOutcomeRow[]): Promise<Row[]>;
    deleteFinished(session: Session, doomed: Doomed): Promise<MovedRow[]>;
}
interface DatabaseSetup {
    readonly needsTransaction: boolean;
    readonly hasWaitingCommit: boolean;
    readonly hasWaitingRead: boolean;
}
type RowKey = readonly [
    scopeHash: string,
    id: string
];
interface JobKeyRow extends Row {
    readonly scope_hash: string;
    readonly id: string;
}
interface LaneKey {
    readonly queue: string;
    readonly name: string;
    readonly version: string;
    readonly priority: number;
}
interface Lane extends LaneKey {
    readonly isCapped: boolean;
}
interface Claim {
    readonly lanes: readonly Lane[];
    readonly from?: LanePlace | null;
    readonly executorId: string;
    readonly limit: number;
    readonly now: Micros;
}
interface LanePlace {
    readonly nextRunAt: Micros;
    readonly createdAt: Micros;
}
interface Start {
    readonly scopeHash: string;
    readonly id: string;
    readonly executorId: string;
    readonly token: string;
    readonly now: Micros;
    readonly lockedQueue: string | null;
}
interface RecurringMove {
    readonly scope_hash: string;
    readonly id: string;
    readonly expected: Micros;
    readonly new_next: Micros | null;
    readonly new_last: Micros | null;
}
type Candidates = {
    readonly limit: number;
} & ({
    readonly of: "keys" | "children";
    readonly keys: readonly RowKey[];
} | {
    readonly of: "all";
    readonly keys?: undefined;
});
type Doomed = {
    readonly of: "state";
    readonly state: FinishedState;
    readonly before: Micros;
    readonly limit: number;
} | {
    readonly of: "keys";
    readonly keys: ReadonlyArray<readonly [
        scopeHash: string,
        id: string
    ]>;
    readonly states: readonly FinishedState[];
};
interface MovedRow extends JobKeyRow {
    readonly state: string;
}
interface ResolvedRow extends MovedRow {
    readonly state: "queued" | "cancelled";
    readonly scope: string;
    readonly name: string;
    readonly version: string;
    readonly queue: string;
}
interface AttemptRow extends JobKeyRow {
    readonly ordinal: number;
    readonly token: string;
}
type WritingSession = Pick<Session, "write" | "tables" | "isTransaction">;
interface EndedRow extends AttemptRow {
    readonly state: string;
    readonly is_parent: boolean | number;
}
interface PlacedAttempts {
    readonly places: readonly string[];
    readonly tokens: readonly string[];
    readonly remains: Keep;
}
interface EndedByPlace {
    readonly tokens: readonly string[];
    readonly parents: readonly string[];
}
declare class OwnConnections {
    #private;
    readonly em: EntityManager;
    readonly dialect: SqlDialect;
    readonly prepared: PreparedStatements | null;
    constructor(em: EntityManager, dialect: SqlDialect, prepared: PreparedStatements | null);
    setup(): Promise<DatabaseSetup>;
    locate(tables: Tables, run: Run): Promise<Tables>;
    run(statement: Statement, begun?: () => void): Promise<Row[]>;
    transaction<T>(work: (run: Run) => Promise<T>, setup: DatabaseSetup, begun?: () => void): Promise<T>;
}
declare class TransactionSession implements Session {
    #private;
    readonly tables: Tables;
    readonly isTransaction = true;
    constructor(em: EntityManager, prepared: PreparedStatements | null, tables?: Tables);
    readonly write: Run;
    readonly read: Run;
    readonly atomically: <T>(work: (run: Run) => Promise<T>) => Promise<T>;
    inTransaction(em: EntityManager, tables?: Tables): TransactionSession;
}
declare class OwnSession implements Session {
    #private;
    readonly isTransaction = false;
    constructor(connections: OwnConnections, random: () => number, limit?: ConnectionLimit, tables?: Tables);
    get tables(): Tables;
    locatedTables(run?: Run): Promise<Tables>;
    within(limit: ConnectionLimit): OwnSession;
    on(tables: Tables): OwnSession;
    readonly read: Run;
    readonly write: Run;
    readonly atomically: <T>(work: (run: Run) => Promise<T>) => Promise<T>;
    inTransaction(em: EntityManager, tables?: Tables): TransactionSession;
}
interface UnitOfWorkDependencies<Em> {
    readonly dialect: Pick<SqlDialect, "hasOneWriter" | "transactionOptions" | "newestOfKeys">;
    readonly session: OwnSession;
    readonly connectionLimit: Omit<ConnectionLimit, "operation">;
    fork(): Em;
    inContext<T>(work: () => T): T;
    refuseAmbientTransaction(operation: string): void;
    stage(em: Em, ...given: readonly unknown[]): Promise<StageResult | StageResult[]>;
    traced?(options?: OutboxOptions): OutboxOptions | undefined;
    tellMessages(): void;
    delay(ms: number, signal: AbortSignal): Promise<void>;
    readonly clock: Clock;
    random(): number;
    readonly logger: Logger;
    readonly telemetry?: JobsTelemetry | undefined;
    readonly options?: UnitOfWorkOptions;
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
interface ExecuteOptions {
    readonly signal?: AbortSignal;
}
interface ConsumeOptions extends ExecuteOptions {
    readonly trace?: Partial<TraceContext> | null;
}
interface PruneOptions {
    readonly olderThan: Duration;
}
declare class UnitOfWork<Em extends EntityManager> {
    #private;
    constructor(dependencies: UnitOfWorkDependencies<Em>);
    execute<T>(work: (unit: Unit<Em>) => Promise<T>, options?: ExecuteOptions): Promise<T>;
    consume(message: Message, consumer: string, work: (unit: Unit<Em>) => Promise<void>, options?: ConsumeOptions): Promise<Consumed>;
    prune(options: PruneOptions): Promise<number>;
}
export { ConsumeOptions, Consumed, ExecuteOptions, Outbox, PruneOptions, Unit, UnitOfWork, UnitOfWorkOptions };
