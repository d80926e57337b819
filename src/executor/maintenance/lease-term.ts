import type { ResolvedExecutorOptions } from '../../core/attempts/executor-options.ts';
import { microsOfMs, msBetween, uptime, type Clock, type Micros } from '../../core/basics/clock.ts';
import { longestTimerMs } from '../../core/basics/duration.ts';
import type { Logger } from '../../core/basics/logger.ts';
import { EventLoopMonitor } from './event-loop-monitor.ts';

/** After a blocked event loop, a renewal has this long to confirm that no other executor has taken over. */
const graceMs = 2000;

export interface LeaseTermParts {
  readonly options: Pick<ResolvedExecutorOptions, 'leaseMs' | 'renewEveryMs' | 'clockSkewMs'>;
  readonly onExpired: () => void;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** How long an executor has, after an outage, to reconnect and renew its lease. */
export function reconnectMs({ renewEveryMs }: Pick<ResolvedExecutorOptions, 'renewEveryMs'>): number {
  return Math.min(renewEveryMs, 3000);
}

/**
 * Tracks when an executor's lease on its jobs expires. The `lease` option is the longest database outage that it
 * survives. An outage can begin just before a renewal is due, so the stored expiry adds `renewEvery`, the time to
 * reconnect, and `clockSkew`. The holder gives up `clockSkew` before the stored expiry, because the executor that takes
 * over may have a clock that is ahead.
 */
export class LeaseTerm {
  readonly #parts: LeaseTermParts;
  #until: Micros | null = null;
  /** A separate timer, so that the lease expires even while a renewal hangs. */
  #expiry: NodeJS.Timeout | undefined;
  #stalls: EventLoopMonitor | null = null;
  /**
   * The end of `graceMs`, on the monotonic clock. Granted once per renewal, so that repeated stalls can't extend a
   * lease forever.
   */
  #graceUntil: Micros | null = null;

  constructor(parts: LeaseTermParts) {
    this.#parts = parts;
  }

  get isOver(): boolean {
    return this.#until !== null && this.#leftMs(this.#until) <= 0;
  }

  /** The time until the end of the longest outage that the lease survives, in ms; null if that has passed. */
  get lastTryInMs(): number | null {
    const ms = this.#until === null ? 0 : this.#leftMs(this.#until) - reconnectMs(this.#parts.options);
    return ms > 0 ? Math.ceil(ms) + 1 : null;
  }

  /** The expiry to store for a lease that is acquired or renewed now; null without a lease. */
  nextEnd(): Micros | null {
    const { clock, options } = this.#parts;
    const { leaseMs, renewEveryMs, clockSkewMs } = options;

    return leaseMs === null
      ? null
      : clock.now() + microsOfMs(leaseMs + renewEveryMs + reconnectMs(options) + clockSkewMs);
  }

  /** Starts tracking the lease of a newly registered executor. */
  begin(until: Micros | null): void {
    const { leaseMs } = this.#parts.options;
    if (until !== null && leaseMs !== null) {
      this.#stalls ??= new EventLoopMonitor(leaseMs / 2, blockedMs => this.#stalled(blockedMs));
      this.#hold(until);
    }
  }

  /** Extends the lease to an expiry that the store has confirmed. An expiry in the past is ignored. */
  extend(until: Micros): void {
    if (this.#leftMs(until) > 0) {
      this.#hold(until);
    }
  }

  close(): void {
    clearTimeout(this.#expiry);
    this.#stalls?.close();
  }

  #hold(until: Micros): void {
    this.#stalls?.check();
    this.#until = until;
    this.#graceUntil = null;
    this.#expireIn(this.#leftMs(until));
  }

  #expireIn(ms: number): void {
    clearTimeout(this.#expiry);
    this.#expiry = setTimeout(() => this.#expire(), Math.min(Math.max(ms, 0) + 1, longestTimerMs));
  }

  #expire(): void {
    this.#stalls?.check();
    const graceLeftMs = this.#graceUntil === null ? 0 : msBetween(uptime.now(), this.#graceUntil);
    // The timer also fires early if the clock was set back, or if the lease exceeds the maximum timer delay.
    const leftMs = Math.max(this.#leftMs(this.#until!), graceLeftMs);

    return leftMs > 0 ? this.#expireIn(leftMs) : this.#parts.onExpired();
  }

  #stalled(blockedMs: number): void {
    const { options, logger } = this.#parts;
    this.#graceUntil ??= uptime.now() + microsOfMs(graceMs);
    logger.warn(
      { event: 'event_loop_blocked', blockedMs, leaseMs: options.leaseMs },
      `the event loop was blocked for ${blockedMs} ms, or the process was suspended, so the lease couldn't be renewed. Past ` +
        `\`lease\` (${options.leaseMs} ms), other executors take over its jobs. Move CPU-bound work to a worker thread, or raise \`lease\``,
    );
  }

  #leftMs(until: Micros): number {
    const { clock, options } = this.#parts;
    return (until - clock.now()) / 1000 - options.clockSkewMs;
  }
}
