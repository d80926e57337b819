import { randomUUID } from 'node:crypto';
import { hostname } from 'node:os';
import { msBetween, uptime, type Clock, type Micros } from '../../core/basics/clock.ts';
import type { EventStream } from '../../core/events/event-stream.ts';
import type { ResolvedExecutorOptions } from '../../core/attempts/executor-options.ts';
import type { Logger } from '../../core/basics/logger.ts';
import type { JobQueries } from '../../core/contracts/job-queries.ts';
import type { JobStore, RenewAnswer } from '../../core/contracts/job-store.ts';
import { Backoff, sleep, WakeUp } from '../../core/loops/waiting.ts';
import { LeaseTerm, reconnectMs } from './lease-term.ts';
import { liveExecutors } from './recover-orphans.ts';
import { LoopHealth } from '../../core/events/problems.ts';

export interface LeaseKeeperParts {
  readonly store: Pick<JobStore, 'register' | 'renew' | 'retire'> & Partial<Pick<JobQueries, 'executors'>>;
  readonly options: ResolvedExecutorOptions;
  /** The executor's job definitions, queues and concurrency. Stored in its row, so that the admin API can show them. */
  readonly metadata: Readonly<Record<string, unknown>>;
  /** The running attempts' fencing tokens. Read before a renewal, whose result can't include attempts claimed later. */
  readonly runningTokens: () => string[];
  /** Receives the status of each attempt that was running when the renewal began; `ended` if it is no longer listed. */
  readonly handleStatus: (token: string, status: 'active' | 'cancel_requested' | 'ended') => void;
  /** Receives all attempts that the store lists as running for this executor. */
  readonly onRenewed: (attempts: ReadonlyArray<{ readonly token: string }>) => void;
  /** Called when the lease is lost, and with it all running attempts. */
  readonly onLost: () => void;
  /** Called when jobs may be started again. */
  readonly onHeld: () => void;
  /** Called when the database is reachable again. */
  readonly onReconnected: () => void;
  readonly clock: Clock;
  readonly events: Pick<EventStream, 'emit'>;
  readonly logger: Logger;
}

/**
 * Maintains an executor's registration and its lease, if it has one: a single row whose renewal covers all running
 * jobs. A failed renewal is retried, and nothing is lost until the lease expires. A lost lease is never resumed: its
 * attempts are given up, and the executor registers under a new ID. It also does so when its row is deleted, as by a
 * test suite that truncates all tables between tests.
 */
export class LeaseKeeper {
  readonly #parts: LeaseKeeperParts;
  readonly #health: LoopHealth;
  readonly #backOff: Backoff;
  readonly #verifyRequested = new WakeUp();
  readonly #term: LeaseTerm;
  #executorId = '';
  #isHeld = false;
  #isAbandoned = false;
  /** The delay before the next renewal. Null: wait until `verifyNow()` is called. */
  #pauseMs: number | null;
  /** The latest expiry that the store may hold. A renewal with an earlier one means that the clock was set back. */
  #latestEnd: Micros = 0;
  #renewalsSent = 0;
  #lastAnswered = 0;
  #registering: Promise<void> | null = null;

  constructor(parts: LeaseKeeperParts) {
    this.#parts = parts;
    this.#health = new LoopHealth('renew', parts.events);
    // Several retries must fit into `reconnectMs`, the time that the lease allows for reconnecting after an outage.
    this.#backOff = new Backoff(200, reconnectMs(parts.options) / 3);
    this.#term = new LeaseTerm({ ...parts, onExpired: () => this.#lose() });
    this.#pauseMs = this.#pauseAfter(uptime.now());
  }

  get executorId(): string {
    return this.#executorId;
  }

  /** Whether jobs may be started. False from the lease's expiry until it is renewed or the executor registers again. */
  get isHeld(): boolean {
    return this.#isHeld && !this.#term.isOver;
  }

  /** Whether the registration was given up, and there is no new one yet. */
  get isLost(): boolean {
    return !this.#isHeld;
  }

  /** Whether the lease has expired, as after a blocked event loop, but a renewal may still save it. */
  get isOverdue(): boolean {
    return this.#isHeld && this.#term.isOver;
  }

  async open(): Promise<void> {
    const { store, options, metadata } = this.#parts;
    const executorId = randomUUID();
    const leaseUntil = this.#term.nextEnd();

    liveExecutors.add(executorId);
    this.#executorId = executorId;
    await store.register({ id: executorId, name: options.name, host: hostname(), leaseUntil, metadata });
    if (!this.#isAbandoned) {
      this.#isHeld = true;
      this.#term.begin(leaseUntil);
    }
  }

  /** Renews until the signal is aborted. Never rejects. */
  async run(ended: AbortSignal): Promise<void> {
    let turn = Promise.resolve();

    while (!ended.aborted) {
      await this.#verifyRequested.wait(this.#pauseMs, ended);
      this.#verifyRequested.clear();
      if (!ended.aborted) {
        this.#pauseMs = 0;
        turn = this.#turn();
        // A connection can hang for minutes after a network partition, so stop waiting and retry on another one.
        await sleep(this.#renewalTimeoutMs, ended, wake => void turn.then(wake));
      }
    }
    await turn;
  }

  /** Verifies the registration immediately, because it may have been lost. */
  verifyNow(): void {
    this.#verifyRequested.notify();
  }

  /** Stops all activity without waiting for a hanging call. The next start in this process may recover the jobs. */
  abandon(): void {
    this.#isAbandoned = true;
    this.#isHeld = false;
    this.#term.close();
    liveExecutors.delete(this.#executorId);
  }

  /** Deregisters the executor, leaving its remaining jobs to recovery. Logs errors instead of rejecting. */
  async close(): Promise<void> {
    this.abandon();

    try {
      await this.#retire();
    } catch (error) {
      const fields = { event: 'retire_failed', executorId: this.#executorId, error };
      this.#parts.logger.warn(fields, 'could not deregister a stopped executor; it is still listed as active');
    }
  }

  async #turn(): Promise<void> {
    const began = uptime.now();

    try {
      await (this.#isHeld ? this.#renew() : this.#registerAnew());
      if (this.#backOff.hasFailed) {
        this.#parts.onReconnected();
      }
      this.#backOff.reset();
      this.#pauseMs = this.#pauseAfter(began);
      this.#health.worked();
    } catch (error) {
      this.#pauseMs = this.#backOff.next();
      this.#health.failed(error);
    }
  }

  async #renew(): Promise<void> {
    const known = this.#parts.runningTokens();
    const leaseUntil = this.#term.nextEnd();
    if (leaseUntil === null) {
      return this.#checkRegistration();
    }

    const executorId = this.#executorId;
    const ordinal = ++this.#renewalsSent;
    const keepsLater = leaseUntil >= this.#latestEnd;
    this.#latestEnd = Math.max(this.#latestEnd, leaseUntil);
    const answer = await this.#parts.store.renew(executorId, leaseUntil, { keepsLater });
    if (this.#isAbandoned || executorId !== this.#executorId) {
      return;
    }
    if (answer.answer === 'lapsed' || !this.#isHeld) {
      this.#lose();
      return this.#registerAnew();
    }
    // A later renewal has overtaken this one. A store may ignore `keepsLater` and have overwritten the later expiry
    // with this earlier one, so renew again.
    if (ordinal < this.#lastAnswered) {
      return this.verifyNow();
    }

    // Even a late renewal is valid: the store renews only an executor that wasn't declared dead, so it owns its jobs.
    this.#lastAnswered = ordinal;
    this.#latestEnd = ordinal === this.#renewalsSent ? leaseUntil : this.#latestEnd;
    const wasOverdue = this.isOverdue;
    this.#term.extend(leaseUntil);
    if (wasOverdue && this.isHeld) {
      this.#parts.onHeld();
    }
    this.#reportStatuses(known, answer);
    this.#parts.onRenewed(answer.attempts);
  }

  /** Without a lease there is nothing to renew, so this only checks that the executor's row still exists. */
  async #checkRegistration(): Promise<void> {
    const active = await this.#parts.store.executors?.({ onlyActive: true });
    if (active !== undefined && !active.some(({ id }) => id === this.#executorId) && !this.#isAbandoned) {
      this.#lose();
      await this.#registerAnew();
    }
  }

  #reportStatuses(known: readonly string[], { attempts }: Extract<RenewAnswer, { answer: 'renewed' }>): void {
    const statuses = new Map(attempts.map(({ token, status }) => [token, status]));
    known.forEach(token => this.#parts.handleStatus(token, statuses.get(token) ?? 'ended'));
  }

  /** Gives up the registration permanently, so that its lost attempts can't become valid again. */
  #lose(): void {
    if (!this.#isHeld) {
      return;
    }

    this.#isHeld = false;
    this.#parts.events.emit({ event: 'lease_lost', executorId: this.#executorId });
    this.#parts.onLost();
  }

  #registerAnew(): Promise<void> {
    return (this.#registering ??= this.#replaceRegistration().finally(() => (this.#registering = null)));
  }

  async #replaceRegistration(): Promise<void> {
    await this.#retire();
    if (!this.#isAbandoned) {
      await this.open();
      this.#parts.onHeld();
    }
  }

  /** Deregisters the current executor ID. Any executor may then recover the jobs left under it. */
  async #retire(): Promise<void> {
    liveExecutors.delete(this.#executorId);
    await this.#parts.store.retire(this.#executorId);
  }

  /** The delay before the next renewal. Like the lease, it is measured from the start of the last renewal. */
  #pauseAfter(began: Micros): number | null {
    const { leaseMs, renewEveryMs } = this.#parts.options;
    return leaseMs === null ? null : Math.max(renewEveryMs - msBetween(began, uptime.now()), 0);
  }

  /**
   * How long a renewal may hang before another is sent concurrently. Each takes a connection, so this happens only a
   * few times per lease.
   */
  get #renewalTimeoutMs(): number | null {
    const { leaseMs } = this.#parts.options;
    return leaseMs === null || !this.#isHeld ? null : Math.min(leaseMs / 4, this.#term.lastTryInMs ?? Infinity);
  }
}
