import { setTimeout as delay } from 'node:timers/promises';
import { PostgresProxy } from '../outages/support/postgres-proxy.ts';
import { serverUrl } from '../../support/orm.ts';
import { randomNumbers } from '../../support/random.ts';
import type { Command, Report } from './app/worker.ts';
import { pause } from './pause.ts';
import { WorkerProcess, type Release } from './worker-process.ts';

/** Used in turn. A default lease expires after 83 s at the latest. */
const frozenMs = [100_000, 15_000];
const betweenFreezesMs = 60_000;
const betweenSilencesMs = 120_000;
/** The time in which a thawed process tries to finish the jobs that it has lost. */
const thawedMs = 10_000;
/** No fault of the soak explains these log events. */
const forbiddenEvents = [
  'attempt_undecided',
  'batch_limited',
  'batch_still_running',
  'jobs_set_aside',
  'clock_contradicted',
  'dead_letter_not_kept',
  'message_stopped',
  'message_rejected',
  'replay_source_ambiguous',
  'topic_recreated',
];
const programmingError = /^(Type|Range|Reference|Syntax|Step|NoResult)Error|syntax error|ConstraintViolation/;

interface Faults {
  readonly kills: number;
  readonly freeze: boolean;
  readonly silence: boolean;
}

/** The application's processes. After the last deployment, the first is never killed, frozen or silenced. */
export class Fleet {
  readonly counts = { starts: 0, attempts: 0, kills: 0, idleKills: 0, freezes: 0, disturbedReplays: 0 };
  /** How often each warning and error was logged. */
  readonly events: Record<string, number> = {};
  readonly problems: string[] = [];
  readonly startedDefinitions = new Set<string>();
  readonly killedExecutors = new Set<string | null>();
  /** For each silence, how long its process took to work again. */
  readonly recoverySeconds: number[] = [];
  /** The first process's answer to the last `measure`. */
  heapMiB = 0;
  readonly #random: () => number;
  readonly #workers: WorkerProcess[] = [];
  #nextFreezeAt = 0;
  #nextSilenceAt = 0;

  constructor(seed: number) {
    this.#random = randomNumbers(seed);
  }

  async open(release: Release, size: number): Promise<void> {
    await Promise.all(Array.from({ length: size }, (_, slot) => this.#start(slot, release)));
    if (this.problems.length > 0) throw new Error('The application does not start.');
  }

  /** Sends a request to a random process, as a load balancer does. */
  sendToAny(command: Command): void {
    const ready = this.#workers.filter(({ state }) => state === 'ready');
    ready[Math.floor(Math.random() * ready.length)]?.send(command);
  }

  sendToFirst(command: Command, argument?: string): void {
    if (this.#workers[0]?.state === 'ready') this.#workers[0].send(command, argument);
  }

  /** A rolling deployment. Every second process is killed, so that the new release has to recover its jobs. */
  async deploy(release: Release, pauseMs: number): Promise<void> {
    for (const [slot, worker] of this.#workers.entries()) {
      await worker.untilWorking();
      await worker.stop(slot % 2 === 0 ? 'SIGTERM' : 'SIGKILL');
      await this.#start(slot, release);
      await delay(pauseMs);
    }
  }

  /** Aborts `over` after `kills` kills. */
  async disturb({ kills, freeze, silence }: Faults, over: AbortController): Promise<void> {
    const disturbSlot = async (slot: number) => {
      while (!over.signal.aborted) {
        if (freeze && performance.now() >= this.#nextFreezeAt) await this.#freeze(this.#workers[slot]!, over.signal);
        else if (silence && performance.now() >= this.#nextSilenceAt) await this.#silence(slot);
        await this.#killAndReplace(slot, over.signal);
        if (this.counts.kills >= kills) over.abort();
      }
    };

    await Promise.all([...this.#workers.keys()].slice(1).map(disturbSlot));
  }

  async stop(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    await Promise.all(this.#workers.map(worker => worker.stop(signal)));
  }

  async #freeze(worker: WorkerProcess, over: AbortSignal): Promise<void> {
    const ms = frozenMs[this.counts.freezes++ % frozenMs.length]!;
    this.#nextFreezeAt = performance.now() + ms + betweenFreezesMs;

    await pause(1000, over);
    await worker.untilWorking();
    await worker.freezeUntil(pause(ms, over));
    await delay(thawedMs);
  }

  /** Runs the slot's process behind a proxy that forgets its open connections, as a NAT or a failover does. */
  async #silence(slot: number): Promise<void> {
    const { release } = this.#workers[slot]!;
    if (release.driver === 'sqlite') return;
    this.#nextSilenceAt = Infinity;

    const proxy = await PostgresProxy.start(serverUrl(release.driver));
    await this.#replace(slot, {
      ...release,
      databaseUrl: Object.assign(new URL(proxy.target), { port: proxy.port }).href,
    });
    const worker = this.#workers[slot]!;
    await delay(1000);
    await worker.untilWorking();
    // Waiting for a request ensures that a connection is open, even during a restart of the database.
    await new Promise(resolve => (proxy.onRequest = resolve));
    proxy.forget();

    this.recoverySeconds.push(await worker.recoverFromSilence());
    await this.#replace(slot, release);
    await proxy.stop();
    this.#nextSilenceAt = performance.now() + betweenSilencesMs;
  }

  async #killAndReplace(slot: number, over: AbortSignal): Promise<void> {
    const worker = this.#workers[slot]!;
    // The lifetime includes the start, so that a run takes about as long on a fast machine as on a slow one.
    const leftMs = worker.spawnedAt + 1500 + this.#random() * 3000 - performance.now();
    await pause(Math.max(leftMs, 200 + this.#random() * 800), over);
    await worker.untilWorking();
    if (!over.aborted) await this.#replace(slot, worker.release);
  }

  async #replace(slot: number, release: Release): Promise<void> {
    const worker = this.#workers[slot]!;
    await worker.stop('SIGKILL');
    this.counts[worker.isWorking ? 'kills' : 'idleKills']++;
    this.killedExecutors.add(worker.executorId);
    await this.#start(slot, release);
  }

  #start(slot: number, release: Release): Promise<void> {
    const worker: WorkerProcess = new WorkerProcess(
      release,
      report => this.#handleReport(worker, report),
      problem => this.#addProblem(problem),
    );
    this.#workers[slot] = worker;
    this.counts.starts++;

    return worker.untilReady();
  }

  #handleReport(worker: WorkerProcess, report: Report): void {
    if (report.type === 'heap') this.heapMiB = report.mib;
    if (report.type === 'log') this.#countEvent(report.event, report.error);
    if (report.type === 'replay') {
      this.sendToFirst('live', report.subject);
      if (worker !== this.#workers[0]) this.counts.disturbedReplays++;
    }
    if (report.type === 'started') {
      this.counts.attempts++;
      this.startedDefinitions.add(report.name);
    }
    if (report.type === 'overlap') {
      // A frozen process may still run a job that another has taken over; the database rejects its writes.
      const isUnfrozen =
        !worker.wasFrozen && this.#workers.some(({ pid, wasFrozen }) => pid === report.pid && !wasFrozen);
      if (isUnfrozen) this.#addProblem(`two handlers worked on ${report.key} at once`);
    }
  }

  #countEvent(event: string, error?: string): void {
    const label = error === undefined ? event : `${event}: ${error.replace(/[\da-f-]{36}|\d+/g, '#').slice(0, 120)}`;
    this.events[label] = (this.events[label] ?? 0) + 1;

    if (forbiddenEvents.includes(event) || programmingError.test(error ?? '')) {
      this.#addProblem(`a process logged ${label}`);
    } else if (this.events[label] === 1) {
      console.log(`  first ${label}`);
    }
  }

  #addProblem(problem: string): void {
    console.log(`PROBLEM ${problem}`);
    this.problems.push(problem);
  }
}
