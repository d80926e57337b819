import path from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as delay } from 'node:timers/promises';
import { spawnNode, type Child } from '../../support/child.ts';
import { urlVariables } from '../../support/mysql.ts';
import type { Command, Report, WorkerSettings } from './app/worker.ts';

export interface Release extends WorkerSettings {
  readonly program: string;
  /** Replaces the database server's own address. */
  readonly databaseUrl?: string;
}

/** Longer than a frozen process can hold a lock that a start or a shutdown needs. */
const patienceMs = 180_000;

/** A process of the application, and what it has reported about itself. */
export class WorkerProcess {
  state: 'starting' | 'ready' | 'frozen' | 'silenced' | 'stopping' | 'exited' = 'starting';
  executorId: string | null = null;
  wasFrozen = false;
  readonly release: Release;
  readonly spawnedAt = performance.now();
  readonly #child: Child;
  readonly #onProblem: (problem: string) => void;
  #runningAttempts = 0;
  #runningCallbacks = 0;
  #hasClosedConnections = false;

  constructor(release: Release, onReport: (report: Report) => void, onProblem: (problem: string) => void) {
    const { program, databaseUrl } = release;
    const env: Record<string, string> = { NODE_COMPILE_CACHE: path.join(path.dirname(program), 'compiled') };
    if (databaseUrl !== undefined) {
      for (const name of ['TEST_PG_URL', ...Object.values(urlVariables)]) env[name] = databaseUrl;
    }
    this.release = release;
    this.#onProblem = onProblem;
    this.#child = spawnNode(program, [JSON.stringify(release)], env);

    // A command can race with the exit, which is reported below.
    this.#child.process.stdin!.on('error', () => {});
    createInterface(this.#child.process.stdout!).on('line', line => {
      // The ORM's drivers write lines of their own.
      if (!/^\{"type".*\}$/.test(line)) return;
      const report = JSON.parse(line) as Report;
      this.#track(report);
      onReport(report);
    });
    void this.#child.exited.then(({ code, signal }) => {
      const isPlanned = this.state === 'stopping' && (code === 0 || signal === 'SIGKILL');
      if (!isPlanned) onProblem(`a process exited with ${signal ?? code}: ${this.#child.stderr().slice(-2000)}`);
      this.state = 'exited';
    });
  }

  get pid(): number {
    return this.#child.process.pid!;
  }

  /** On Kafka, only a message counts: a process runs jobs long before its group gives it a partition. */
  get isWorking(): boolean {
    return (this.release.brokerUrl?.startsWith('kafka:') ? this.#runningCallbacks : this.#runningAttempts) > 0;
  }

  send(command: Command, argument = ''): void {
    this.#child.process.stdin!.write(`${command} ${argument}\n`);
  }

  untilReady(): Promise<void> {
    return this.#until('start', () => this.state !== 'starting');
  }

  untilWorking(): Promise<void> {
    return this.#until('work', () => this.isWorking);
  }

  async freezeUntil(thaw: Promise<void>): Promise<void> {
    if (!this.#child.process.kill('SIGSTOP')) return;
    this.state = 'frozen';
    this.wasFrozen = true;

    await thaw;
    if (this.#child.process.kill('SIGCONT')) this.state = 'ready';
  }

  /**
   * Waits until the process has closed silent connections, has no attempt left, and works again. It gets no requests
   * meanwhile, because the application's own statements have no timeout.
   *
   * @returns the seconds that this took
   */
  async recoverFromSilence(): Promise<number> {
    const began = performance.now();
    if (this.state === 'ready') this.state = 'silenced';

    await this.#until('close its silent connections', () => this.#hasClosedConnections);
    await this.#until('end its attempts after a silence', () => this.#runningAttempts === 0);
    await this.#until('work after a silence', () => this.#runningAttempts > 0);

    return Math.round((performance.now() - began) / 1000);
  }

  async stop(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    if (this.state === 'exited') return;
    this.state = 'stopping';

    this.#child.process.kill(signal);
    await this.#until('exit', () => false);
    await this.#child.kill();
  }

  #track(report: Report): void {
    if (report.type === 'ready' && this.state === 'starting') this.state = 'ready';
    if (report.type === 'log' && report.event === 'connections_closed') this.#hasClosedConnections = true;
    if (report.type === 'ended') this.#runningAttempts--;
    if (report.type === 'callback began') this.#runningCallbacks++;
    if (report.type === 'callback ended') this.#runningCallbacks--;
    if (report.type === 'started') {
      this.#runningAttempts++;
      this.executorId = report.executorId;
    }
  }

  /** Also resolves when the process has exited. */
  async #until(action: string, condition: () => boolean): Promise<void> {
    const deadline = performance.now() + patienceMs;

    while (this.state !== 'exited' && !condition()) {
      if (performance.now() > deadline) return this.#onProblem(`a process did not ${action} within ${patienceMs} ms`);
      await delay(25);
    }
  }
}
