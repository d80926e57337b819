import type { Options } from '@mikro-orm/postgresql';
import type { EntityManager, EntitySchema } from '@mikro-orm/core';
import type { Socket } from 'node:net';
import type { Jobs, Logger, Transport, UnitOfWorkOptions } from '../../../src/index.ts';
import type { NatsOptions } from '../../../src/transports/nats/index.ts';
import type { HandleMessage, RunningConsumer } from '../../../src/transports/rabbitmq/index.ts';
import type { TestOrm } from '../../support/orm.ts';
import type { BrokerProxy } from './brokers/proxy.ts';
import type { Cell } from './harness/cell.ts';
import type * as library from './worker/library.ts';

/** A column of the matrix: a loop that works through items, such as jobs, recurring jobs or messages. */
export interface Role {
  /** Whether its items are workflows that obey `App.hasExtraStep`. */
  readonly hasSteps?: boolean;
  /** Whether the rolling restart of three replicas applies to it. */
  readonly hasReplicas?: boolean;
  /** Whether its items are the deposits of `harness/accounts.ts`, which the faults with held keys need. */
  readonly hasAccounts?: boolean;
  readonly name: string;
  /** False if `sample.slow.test.ts` names its cells instead. @default true */
  readonly isSampled?: boolean;
  /** The application's entities in the worker process. */
  readonly entities?: readonly EntitySchema[];
  readonly unitOfWork?: UnitOfWorkOptions;
  /** How many items it takes at once with default options: its concurrency, batch size or prefetch. */
  readonly capacity: number;
  /** How many callbacks run at once. @default capacity */
  readonly concurrency?: number;
  /** How many good items go ahead of the bad ones. @default 0 */
  readonly itemsAhead?: number;
  /** How many new items must finish after the fault. @default 2 */
  readonly itemsAfterFault?: number;
  /** The longest that a healthy process may take to pick up an item, in seconds. */
  readonly latency: number;
  /** The write that completes an item. Faults strike right after this statement, and refuse it. */
  readonly write: Write;
  /** Whether faults of the process strike at `app.checkpoint()` instead, because the role holds no items after its write. */
  readonly hasCheckpoint?: boolean;
  /** For each flaw that an item can have, what the log must say about it; null: nothing. */
  readonly flaws: Partial<Record<Flaw, RegExp | null>>;
  /** The flaws that keep an item pending until an operator repairs it. @default rejected and edited */
  readonly lastingFlaws?: readonly Flaw[];
  /** What the log must say about faults of the process. @default what an executor says */
  readonly signs?: Signs;
  /** The documented time for which work may be stuck before the views report it, in seconds. @default 0 */
  readonly alarmDelay?: number;
  /** How much longer than other roles it may take to recover its items, in seconds. @default 0 */
  readonly recoveryDelay?: number;
  /** How long a slow item may wait for the earlier slow items of its key, in seconds. @default 0 */
  readonly slowKeyDelay?: number;
  /** The documented limit of `stop()` in an outage, in seconds. @default an executor's */
  readonly stopLimit?: number;
  /** How many connections it may open outside the pool, to cancel abandoned statements. @default 0 */
  readonly cancelConnections?: number;
  /** Why a fault doesn't apply, by the fault's name. */
  readonly exemptions?: Readonly<Record<string, string>>;
  /** Why a fault isn't run on this database; null if it is. */
  readonly exemptionOn?: (database: Database, fault: Fault) => string | null;
  /** Each cell then has a `receiver` on this broker. */
  readonly broker?: Broker;
  /** Only for roles that talk to a broker. Begins the outage, and returns what the log must say and how to end it. */
  readonly breakBroker?: (cell: Cell, outage: BrokerOutage) => Promise<{ cause: RegExp; restore: Restore }>;
  /** Runs in the worker process. Pass no options other than those that are required. */
  create(app: App): Service | Promise<Service>;
  /** Stores items with these ids. */
  add(cell: Cell, ids: readonly string[], flaw: Flaw | null): Promise<void>;
  /** Repairs items with a lasting flaw. Only needed if they stay pending until then. */
  readonly repair?: (cell: Cell, ids: readonly string[]) => Promise<void>;
  /** Replays the failed items after the fault, once none is pending, and returns every violation of safety. */
  readonly replay?: (cell: Cell) => Promise<string[]>;
  /** The state of each item. An item that is left out was lost. */
  states(cell: Cell): Promise<Map<string, ItemState>>;
  /** Every violation of safety, once all processes have stopped. */
  audit(cell: Cell): Promise<string[]>;
}

export interface Signs {
  /** Another process has taken over the work of a dead one. */
  readonly takeover: RegExp;
  /** This process has lost its work to another. */
  readonly leaseLost: RegExp;
  /** The event loop was blocked for longer than a lease. */
  readonly blocked: RegExp;
  /** The database doesn't answer. */
  readonly silence: RegExp;
}

export interface Write {
  readonly verb: 'insert' | 'update' | 'delete';
  readonly table: string;
}

export type Flaw =
  | 'throws'
  | 'hangs'
  | 'hangs without a timeout'
  | 'kills'
  | 'kills, not repeatable'
  | 'oversized'
  | 'rejected'
  | 'unwritable'
  | 'edited'
  | 'unstorable step'
  | 'cursor cycle'
  | 'failing branch'
  | 'slow';

/** `failed` and `interrupted` items wait for an operator. */
export type ItemState = 'pending' | 'done' | 'failed' | 'interrupted';
export type BrokerOutage = 'down' | 'silent' | 'flow control' | 'queue deleted' | 'slow';
export type Restore = () => Promise<void> | void;

/** The application in a worker process. */
export interface App {
  /** Whether the application's release has the step that a deployment adds or removes. */
  readonly hasExtraStep: boolean;
  /** Today's library or a released one. */
  readonly library: typeof library;
  readonly isReleased: boolean;
  readonly jobs: Jobs;
  readonly logger: Logger;
  /** The proxy's port, and the name of the cell's queue. Only for roles with a broker. */
  readonly receiver: { readonly port: number; readonly name: string };
  /** Tells the test that a callback was called. The record survives a kill. */
  readonly recordStart: (id: string, attempt: number, batchSize?: number) => void;
  /** Blocks the process if the test waits for the role to be in the middle of its work. */
  readonly checkpoint: () => void;
  /** Resolves when the test ends the fault, and ignores signals. */
  readonly hang: () => Promise<void>;
}

export interface Service {
  start(): Promise<void>;
  stop(): Promise<void>;
  stopOnSignals(): unknown;
}

/** What a relay publishes to. */
export interface Broker {
  readonly name: string;
  /** The server's program. */
  readonly program: string;
  /** The largest message that it accepts with default settings; null: no limit. */
  readonly maxBytes: number | null;
  /** For each outage that it can have, what the log must say. */
  readonly causes: Partial<Record<BrokerOutage, RegExp>>;
  /** Why a fault doesn't apply to any role with this broker, by the fault's name. */
  readonly exemptions?: Readonly<Record<string, string>>;
  /** False if none of its cells may be in the sample. @default true */
  readonly isSampled?: boolean;
  isInstalled(): Promise<boolean>;
  create(): Promise<Receiver>;
  /** Runs in the worker process. */
  connect(app: App, options?: Pick<NatsOptions, 'write'>): Promise<Transport>;
}

/** A broker that the library also consumes from. */
export interface QueueBroker extends Broker {
  create(): Promise<Queue>;
  connect(app: App, options?: Pick<NatsOptions, 'write'>): Promise<QueueClient>;
}

export interface QueueClient extends Transport {
  consume(jobs: Jobs, handle: HandleMessage<EntityManager>, options?: object): Promise<RunningConsumer>;
}

/** The queue, stream or endpoint of one cell. Workers reach it through the proxy, and the test directly. */
export interface Receiver {
  /** The destination of messages for it. */
  readonly name: string;
  readonly proxy: BrokerProxy;
  /** Only for a broker whose timers stay real. */
  readonly pace?: Pace;
  /** Makes the broker send what it has for its consumers. */
  flush?(): Promise<void>;
  /** The id of each message that has arrived, in order. Not for a queue that has a consumer. */
  received(): Promise<readonly string[]>;
  applyFlowControl?(): Promise<Restore>;
  confirmWithoutStoring?(): Promise<Restore>;
  /** Deletes it with its messages, and returns the function that creates it again. */
  delete?(): Promise<Restore>;
  drop(): Promise<void>;
}

export interface Pace {
  /**
   * Resolves when virtual time may move on by `ms`.
   *
   * @param partitions for each running consumer, how many partitions it reads
   */
  wait(ms: number, partitions: readonly number[]): Promise<void>;
  /** Lets virtual time pass no faster than real time while a consumer runs. */
  slowDown(): Restore;
}

export interface Queue extends Receiver {
  publish(messages: readonly Incoming[]): Promise<void>;
  /** How many messages are waiting or unacknowledged. */
  backlog(): Promise<number>;
  /** Publishes messages with this `x-delivery-count`, as a tool does that republishes dead letters with their headers. */
  copyDeliveryCount?(count: number): Restore;
}

/** A message as a relay sends it. */
export interface Incoming {
  readonly id: string;
  readonly key: string | null;
  readonly document: string;
  /** Only Kafka has partitions. @default the producer's choice */
  readonly partition?: number;
  /** Kafka's timestamp, which orders dead letters, so it must be in the workers' virtual time. @default the real time */
  readonly sentAt?: number;
}

/** Overrides what a role would choose for a message. */
export interface Placement extends Pick<Incoming, 'key' | 'partition'> {
  /** How many bytes are added to its content. Only for consumers. @default 0 */
  readonly padding?: number;
}

/** The other dimension of the columns. */
export interface Database {
  readonly name: string;
  /** Whether an open write transaction blocks all other writers. */
  readonly hasSingleWriter: boolean;
  /** Why a fault doesn't apply, by the fault's name. Needed for each fault that calls an optional member that is left out. */
  readonly exemptions: Readonly<Record<string, string>>;
  /** The faults that need a server of their own only on this database. */
  readonly ownServerFaults?: readonly string[];
  /** Creates an empty database. */
  create(options: InstanceOptions): Promise<DatabaseInstance>;
  open(address: string, options: Options): Promise<TestOrm>;
  /** Runs in the worker process: reports each statement when it has been sent, and each one that fails. */
  watch(listener: StatementListener): void;
}

export interface InstanceOptions {
  readonly needsOwnServer: boolean;
  readonly encoding: string | null;
}

export interface StatementListener {
  sent(sql: string): void;
  failed(): void;
  /** The statement would have blocked the process for this long. */
  waited(ms: number): void;
  /** Registers a database socket. `expectsReply` returns true until the driver has read the whole reply. */
  uses(socket: Socket, expectsReply: () => boolean): void;
}

export type Outage = 'down' | 'silent' | 'read-only';

export interface DatabaseInstance {
  /** For the test, which an outage doesn't cut off. */
  readonly adminAddress: string;
  readonly workerAddress: string;
  /** Begins an outage for the workers, and returns the function that ends it. */
  begin(outage: Outage): Promise<Restore>;
  /** Makes the write fail for rows for which the condition holds. `$row` stands for the row. */
  refuse(write: Write, condition: string): Promise<Restore>;
  /** Of the local ports of connections that wait for a reply, those that won't get one unless time passes. */
  stalled?(ports: readonly number[]): Promise<number[]>;
  /** Waits, in real time, for the server's timeouts to end every wait for a lock. Gives up after a minute. */
  outlastLocks?(): Promise<void>;
  /** Makes the write time out when it has more rows than this. */
  timeOutAbove?(write: Write, rows: number): Promise<Restore>;
  revoke?(write: Write): Promise<Restore>;
  /** For a database whose tables all come from one migration, which can't be undone without losing the items. */
  hideTables?(): Promise<Restore>;
  loseCommitReplies?(): Restore;
  /** The workers' open connections pass neither bytes nor closes from now on. The returned function cuts them. */
  forgetConnections?(): Restore;
  /** Does the same to one connection, when it commits the next such write. Resolves at that moment. */
  forgetAtCommit?(isWrite: (sql: string) => boolean, lost: 'request' | 'answer'): Promise<void>;
  /** Crashes the server, and returns the function that restarts it. */
  crash?(): Promise<Restore>;
  /** Makes a replica that has everything until now, and returns the function that promotes it after a crash. */
  replicate?(): Promise<Restore>;
  drop(): Promise<void>;
}

/** A row of the matrix. Its script uses only these contracts, so it applies to every role and database. */
export interface Fault {
  readonly name: string;
  /** A flaw that the role's items must be able to have. */
  readonly flaw?: Flaw;
  /** Why it doesn't apply to this role; null if it does. */
  readonly exemption?: (role: Role) => string | null;
  readonly needsOwnServer?: boolean;
  /** The encoding of a PostgreSQL database. @default the server's */
  readonly encoding?: string;
  /** Whether good items that must not be repeated may end as `interrupted`. */
  readonly mayInterrupt?: boolean;
  /** Like the role's, for the statements that the fault makes it abandon. The larger one counts. @default 0 */
  readonly cancelConnections?: number;
  /** Causes the fault and ends it. The cell then checks what is left of the invariants. */
  run(cell: Cell): Promise<void>;
}
