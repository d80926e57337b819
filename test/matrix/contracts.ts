import type { Options } from '@mikro-orm/postgresql';
import type * as library from '../../src/index.ts';
import type { TestOrm } from '../support/orm.ts';
import type { Cell } from './harness/cell.ts';

/** A column of the matrix: a loop that works through items, such as jobs, recurring jobs or messages. */
export interface Role {
  readonly name: string;
  /** How many items it takes at once with default options: its concurrency, batch size or prefetch. */
  readonly capacity: number;
  /** How many callbacks run at once. @default capacity */
  readonly concurrency?: number;
  /** The longest that a healthy process may take to pick up an item, in seconds. */
  readonly latency: number;
  /** The write that completes an item. Faults strike right after this statement, and refuse it. */
  readonly write: Write;
  /** For each flaw that an item can have, what the log must say about it; null: nothing. */
  readonly flaws: Partial<Record<Flaw, RegExp | null>>;
  /** Why a fault doesn't apply, by the fault's name. */
  readonly exemptions?: Readonly<Record<string, string>>;
  /** Only for roles that talk to a broker. Begins the outage, and returns what the log must say and how to end it. */
  readonly breakBroker?: (cell: Cell, outage: BrokerOutage) => Promise<{ cause: RegExp; restore: Restore }>;
  /** Runs in the worker process. Pass no options other than those that are required. */
  create(app: App): Service;
  /** Stores items with these ids. */
  add(cell: Cell, ids: readonly string[], flaw: Flaw | null): Promise<void>;
  /** Repairs edited items. Only needed if they stay pending until then. */
  readonly repair?: (cell: Cell, ids: readonly string[]) => Promise<void>;
  /** The state of each item. An item that is left out was lost. */
  states(cell: Cell): Promise<Map<string, ItemState>>;
  /** Every violation of safety, once all processes have stopped. */
  audit(cell: Cell): Promise<string[]>;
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
  | 'edited'
  | 'slow';

/** `failed` and `interrupted` items wait for a person. */
export type ItemState = 'pending' | 'done' | 'failed' | 'interrupted';
export type BrokerOutage = 'down' | 'silent' | 'flow control' | 'queue deleted' | 'slow';
export type Restore = () => Promise<void> | void;

/** The application in a worker process. */
export interface App {
  /** Today's library or a released one. */
  readonly library: typeof library;
  readonly jobs: library.Jobs;
  /** Tells the test that a callback was called. The record survives a kill. */
  readonly recordStart: (id: string, attempt: number) => void;
  /** Resolves when the test ends the fault, and ignores signals. */
  readonly hang: () => Promise<void>;
}

export interface Service {
  start(): Promise<void>;
  stop(): Promise<void>;
  stopOnSignals(): unknown;
}

/** The other dimension of the columns. */
export interface Database {
  readonly name: string;
  /** Whether an open write transaction blocks all other writers. */
  readonly hasSingleWriter: boolean;
  /** Why a fault doesn't apply, by the fault's name. Needed for each fault that calls an optional member that is left out. */
  readonly exemptions: Readonly<Record<string, string>>;
  /** Creates an empty database. */
  create(options: { readonly needsOwnServer: boolean }): Promise<DatabaseInstance>;
  open(address: string, options: Options): Promise<TestOrm>;
  /** Runs in the worker process: reports each statement when it has been sent, and each one that fails. */
  watch(listener: StatementListener): void;
}

export interface StatementListener {
  sent(sql: string): void;
  failed(): void;
  /** The statement would have blocked the process for this long. */
  waited(ms: number): void;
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
  loseCommitReplies?(): Restore;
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
  /** Whether good items that must not be repeated may end as `interrupted`. */
  readonly mayInterrupt?: boolean;
  /** Causes the fault and ends it. The cell then checks what is left of the invariants. */
  run(cell: Cell): Promise<void>;
}
