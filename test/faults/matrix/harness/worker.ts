import fs from 'node:fs';
import readline from 'node:readline';
import type { HealthStatus } from '../../../../src/index.ts';
import { spawnNode, type Child, type ChildExit } from '../../../support/child.ts';
import type { DatabaseInstance, Receiver } from '../contracts.ts';
import type { Command, LogLine, Report, Start, Traffic, Usage, WorkerSetup } from '../worker/protocol.ts';

/** Real time for one step, far above what an overloaded machine needs. Only a worker that spins or deadlocks gets here. */
const patienceMs = 600_000;
const heapLimitMb = 256;

/** The test's side of a worker process. */
export class Worker {
  readonly log: LogLine[] = [];
  readonly starts: Start[] = [];
  readonly bornAt: number;
  usage: Usage = { peakConnections: 0, peakBrokerConnections: 0, peakFailuresPerMinute: 0 };
  isStarted = false;
  isStopped = false;
  /** Whether `orm.close()` has resolved. */
  isClosed = false;
  isBlocked = false;
  /** Whether the test has accounted for its exit. */
  isExitExpected = false;
  exit: ChildExit | null = null;
  /** The answer to the last `health` command. */
  health: HealthStatus | null = null;
  /** How many partitions of Kafka it reads; null without such a consumer. */
  partitions: number | null = null;
  readonly #child: Child;
  readonly #resumeFile: string;
  readonly #database: DatabaseInstance;
  readonly #receiver: Receiver | null;
  #isReady = false;
  #signals = 0;
  #isAdvancing = false;
  #advanced: Extract<Report, { type: 'advanced' }> | null = null;
  #stalled: readonly number[] = [];
  #settled: readonly Traffic[] = [];
  #onChange = () => {};

  constructor(setup: WorkerSetup, database: DatabaseInstance, receiver: Receiver | null) {
    this.bornAt = setup.now;
    this.#resumeFile = setup.resumeFile;
    this.#database = database;
    this.#receiver = receiver;
    this.#child = spawnNode('test/faults/matrix/worker/main.ts', [JSON.stringify(setup)], {
      NODE_OPTIONS: `--max-old-space-size=${heapLimitMb}`,
    });

    const { stdin, stdout } = this.#child.process;
    // A worker may kill itself while a command is in flight; `exit` reports that.
    stdin!.on('error', () => {});
    readline.createInterface({ input: stdout! }).on('line', line => this.#receive(JSON.parse(line) as Report));
    void this.#child.exited.then(exit => {
      this.exit = exit;
      this.#onChange();
    });
  }

  get isResponsive(): boolean {
    return this.exit === null && !this.isBlocked;
  }

  get stderr(): string {
    return this.#child.stderr();
  }

  async ready(): Promise<void> {
    await this.#until(() => this.#isReady);
  }

  send(command: Command): void {
    this.#child.process.stdin!.write(`${JSON.stringify(command)}\n`);
  }

  /** Lets the worker do everything that is due by this time, unless it blocks or exits first. */
  async advance(to: number): Promise<void> {
    const began = performance.now();
    // A lock wait or an outage may have ended since this worker's last turn.
    await this.#findStalled(this.#stalled);

    while (this.isResponsive) {
      const stop = Math.min(to, this.#receiver?.proxy.clock.nextDueAt ?? to);
      if (!this.#isAdvancing) this.send({ type: 'advance', to: stop, stalled: this.#stalled, settled: this.#settled });
      const wasSentEarlier = this.#isAdvancing;
      this.#isAdvancing = true;
      await this.#until(() => this.#advanced !== null || this.isBlocked);
      if (this.#advanced === null) return;

      const { isIdle, now, waiting, traffic } = this.#advanced;
      this.#advanced = null;
      this.#isAdvancing = false;
      await this.#findStalled(waiting);
      const isSettled = await this.#settle(Math.min(now, to), traffic);
      if (isIdle && isSettled && stop === to && !wasSentEarlier && this.#stalled.length === waiting.length) return;
      if (performance.now() - began > patienceMs) throw new Error('A worker waits for a reply that never comes.');
    }
  }

  async block(): Promise<void> {
    this.send({ type: 'block' });
    await this.#until(() => this.isBlocked);
  }

  /** Stops a blocked worker with SIGSTOP. */
  freeze(): void {
    this.#child.process.kill('SIGSTOP');
  }

  resume(now: number): void {
    fs.writeFileSync(`${this.#resumeFile}.new`, String(now));
    fs.renameSync(`${this.#resumeFile}.new`, this.#resumeFile);
    this.#child.process.kill('SIGCONT');
    this.isBlocked = false;
  }

  /** Sends SIGTERM, and resolves when the worker has received it. */
  async terminate(): Promise<void> {
    const before = this.#signals;
    this.isExitExpected = true;
    this.#child.process.kill('SIGTERM');
    await this.#until(() => this.#signals > before);
  }

  async kill(): Promise<void> {
    this.isExitExpected = true;
    this.exit = await this.#child.kill();
  }

  async #findStalled(ports: readonly number[]): Promise<void> {
    this.#stalled = ports.length === 0 ? [] : ((await this.#database.stalled?.(ports)) ?? []);
  }

  /** Brings the broker to the worker's time, and returns whether nothing is in transit between them. */
  async #settle(now: number, traffic: readonly Traffic[]): Promise<boolean> {
    if (this.#receiver === null) return true;

    const { proxy } = this.#receiver;
    proxy.clock.advance(now);
    await proxy.untilAnswered();
    if (!proxy.isSettled(traffic)) return false;

    await this.#receiver.flush?.();
    await proxy.untilAnswered();
    if (!proxy.isSettled(traffic)) return false;

    this.#settled = traffic;
    return true;
  }

  #receive(report: Report): void {
    if (report.type === 'advanced') this.usage = this.#advanced = report;
    if (report.type === 'advanced') this.partitions = report.partitions;
    if (report.type === 'log') this.log.push(report);
    if (report.type === 'callback') this.starts.push(report);
    if (report.type === 'health') this.health = report.status;
    if (report.type === 'signal') this.#signals++;
    this.#isReady ||= report.type === 'ready';
    this.isStarted ||= report.type === 'started';
    this.isStopped ||= report.type === 'stopped';
    this.isClosed ||= report.type === 'closed';
    this.isBlocked ||= report.type === 'blocked';
    this.#onChange();
  }

  /** Also resolves when the process has exited. */
  #until(condition: () => boolean): Promise<void> {
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => reject(new Error('A worker never becomes idle.')), patienceMs);
      this.#onChange = () => {
        if (condition() || this.exit !== null) {
          clearTimeout(timer);
          resolve();
        }
      };
      this.#onChange();
    });
  }
}
