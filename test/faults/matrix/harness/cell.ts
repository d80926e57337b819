import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import type { Database, DatabaseInstance, Flaw, ItemState, Placement, Receiver, Restore, Role } from '../contracts.ts';
import * as library from '../worker/library.ts';
import type { LogLine, Start } from '../worker/protocol.ts';
import { libraryAt } from './libraries.ts';
import { Operator } from './operator.ts';
import { Worker } from './worker.ts';

/** The default lease, in seconds. */
export const lease = 60;

export interface Column {
  readonly role: Role;
  readonly roleUrl: string;
  readonly database: Database;
  readonly databaseUrl: string;
}

export interface SpawnOptions {
  /** Runs the library of this commit instead of the working tree's. */
  readonly commit?: string;
  readonly hasExtraStep?: boolean;
  /** Blocks the process right after the role's write was first sent. */
  readonly blockAfterWrite?: boolean;
}

/** One run of one fault: a database, worker processes, items, and a clock that moves only when the test says so. */
export class Cell {
  /** Role files are loaded by workers too, which may run another release, so they don't import it. */
  readonly library = library;
  readonly role: Role;
  readonly database: Database;
  readonly instance: DatabaseInstance;
  /** Null for a role without a broker. */
  readonly receiver: Receiver | null;
  readonly folder = fs.mkdtempSync(path.join(os.tmpdir(), 'mikro-orm-jobs-matrix-'));
  readonly workers: Worker[] = [];
  /** Every item that was added, with its flaw. */
  readonly items = new Map<string, Flaw | null>();
  /** The messages whose key and partition the fault has chosen. */
  readonly placements = new Map<string, Placement>();
  /** Starts whose commits a failover has lost. History can't know of them. */
  readonly forgottenStarts = new Set<Start>();
  /** In milliseconds since the epoch. */
  now = Date.UTC(2030, 0, 7, 12, 0, 10);
  /** Whether a worker that kills itself is replaced, as a supervisor would do. */
  isSupervised = false;
  /** Whether the fault is a documented exception to the order in which a key's messages are consumed. */
  mayReorder = false;
  /** Ends the refusal that `refuse()` began. */
  endRefusal: Restore = () => {};
  readonly #column: Column;
  #operator: Operator | null = null;

  constructor(column: Column, instance: DatabaseInstance, receiver: Receiver | null) {
    this.#column = column;
    this.role = column.role;
    this.database = column.database;
    this.instance = instance;
    this.receiver = receiver;
    receiver?.proxy.clock.advance(this.now);
  }

  get operator(): Operator {
    if (this.#operator === null) throw new Error('The operator is not connected.');
    return this.#operator;
  }

  get jobs(): library.Jobs {
    return this.operator.jobs;
  }

  get log(): LogLine[] {
    return this.workers.flatMap(worker => worker.log);
  }

  get starts(): Start[] {
    return this.workers.flatMap(worker => worker.starts);
  }

  get running(): Worker[] {
    return this.workers.filter(worker => worker.isResponsive);
  }

  async connect(): Promise<void> {
    this.#operator = await Operator.connect(this.database, this.instance.adminAddress, { now: () => this.now * 1000 });
  }

  async disconnect(): Promise<void> {
    await this.#operator?.orm.close(true);
    this.#operator = null;
  }

  async sql<Row = unknown>(statement: string, parameters: unknown[] = []): Promise<Row[]> {
    return (await this.operator.orm.em.fork().execute(statement, parameters)) as Row[];
  }

  /** Adds items, and returns their ids. Those of flawed items begin with `bad-`. */
  async add(count: number, flaw: Flaw | null = null, placement?: Placement): Promise<string[]> {
    const prefix = flaw === null || flaw === 'slow' ? 'good' : 'bad';
    const ids = Array.from({ length: count }, (_, index) => `${prefix}-${this.items.size + index}`);
    ids.forEach(id => this.items.set(id, flaw));
    if (placement) ids.forEach(id => this.placements.set(id, placement));
    await this.role.add(this, ids, flaw);

    return ids;
  }

  /** Makes the database refuse the role's write for rows for which the condition holds. `$row` stands for the row. */
  async refuse(condition: string): Promise<void> {
    this.endRefusal = await this.instance.refuse(this.role.write, condition);
  }

  /** Adds more good items than the role takes at once. */
  addBacklog(): Promise<string[]> {
    return this.add(this.role.capacity + 5);
  }

  /** Starts a process and calls the role's `start()`. */
  async spawn(options: SpawnOptions = {}): Promise<Worker> {
    const worker = await this.spawnUnstarted(options);
    worker.send({ type: 'start' });
    await worker.advance(this.now);

    return worker;
  }

  async spawnUnstarted({ commit, blockAfterWrite = false, hasExtraStep = false }: SpawnOptions = {}): Promise<Worker> {
    const seed = this.workers.length + 1;
    const { roleUrl: role, databaseUrl: database } = this.#column;
    const resumeFile = path.join(this.folder, `resume-${seed}`);
    const modules = { role, roleName: this.role.name, database, library: libraryAt(commit ?? null) };
    const receiver = { port: this.receiver?.proxy.port ?? 0, name: this.receiver?.name ?? '' };
    const setup = { ...modules, address: this.instance.workerAddress, receiver, now: this.now, seed, resumeFile };
    const worker = new Worker(
      { ...setup, hasExtraStep, isReleased: commit !== undefined },
      this.instance,
      this.receiver,
    );
    this.workers.push(worker);

    await worker.ready();
    if (blockAfterWrite) worker.send({ type: 'block after write' });
    return worker;
  }

  /** Starts a process, and returns when it is blocked in the middle of its work. */
  async spawnUntilWrite(options: SpawnOptions = {}): Promise<Worker> {
    const worker = await this.spawn({ ...options, blockAfterWrite: true });
    await this.until('Progress: the first write', this.role.latency, () => worker.isBlocked, 1);

    return worker;
  }

  /** Lets so many seconds pass. Several workers take turns, a second each, which is well within `clockSkew`. */
  async pass(seconds: number): Promise<void> {
    const end = this.now + seconds * 1000;
    const pace = this.receiver?.pace;

    while (this.now < end) {
      const ms = Math.min(end - this.now, this.running.length > 1 || (pace && this.running.length > 0) ? 1000 : 10_000);
      const partitions = this.running.flatMap(worker => worker.partitions ?? []);
      if (this.running.length > 0) await pace?.wait(ms, partitions);
      this.now += ms;
      for (const worker of this.running) await worker.advance(this.now);
      this.receiver?.proxy.clock.advance(this.now);
      await this.#handleExits();
    }
  }

  /** Lets time pass until the condition holds, and fails if that takes more than `limit` seconds. */
  async until(
    what: string | (() => string),
    limit: number,
    condition: () => boolean | Promise<boolean>,
    every = 5,
  ): Promise<void> {
    for (let waited = 0; !(await condition()); waited += every) {
      if (waited >= limit) throw new Error(`${typeof what === 'string' ? what : what()} (waited ${limit} s)`);
      await this.pass(every);
    }
  }

  /** The ids of the items that are in one of these states. */
  async itemsIn(...states: ItemState[]): Promise<string[]> {
    return [...(await this.role.states(this))].filter(([, state]) => states.includes(state)).map(([id]) => id);
  }

  async close(): Promise<void> {
    await Promise.all(this.workers.map(worker => worker.kill()));
    await this.disconnect();
    await this.receiver?.drop();
    await this.instance.drop();
    fs.rmSync(this.folder, { recursive: true, force: true });
  }

  async #handleExits(): Promise<void> {
    for (const worker of this.workers.filter(({ exit, isExitExpected }) => exit !== null && !isExitExpected)) {
      if (!this.isSupervised || worker.exit!.signal !== 'SIGKILL') {
        throw new Error(
          `Bounds: a worker crashed or ran out of memory (${JSON.stringify(worker.exit)})\n${worker.stderr}`,
        );
      }
      worker.isExitExpected = true;
      await this.spawn();
    }
  }
}
