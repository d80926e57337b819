import { microsOf, microsOfMs, uptime, type Clock, type Micros } from '../../core/basics/clock.ts';
import type { Logger } from '../../core/basics/logger.ts';
import type { Store } from '../../core/contracts/store.ts';
import type { ExecutorSnapshot } from '../../core/contracts/job-queries.ts';
import type { Problems } from '../../core/events/problems.ts';
import { ClockJumpGuard } from '../../core/loops/clock-jump-guard.ts';

interface ClockCheckParts {
  readonly store: Pick<Store, 'executors'>;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly problems: Pick<Problems, 'report' | 'clear'>;
  /** Null without a lease: this is the only process, so there are no other clocks to compare with. */
  readonly leaseMs: number | null;
}

/** An instant that has passed even if the local clock is ahead. Pruning measures retention periods from it. */
export interface TrustedTime {
  readonly at: Micros;
  /** False while the clock is unconfirmed: `at` is then an earlier instant, taken from other executors' clocks. */
  readonly isNow: boolean;
}

/** One moment by the wall clock and by the monotonic clock. */
interface Moment {
  readonly now: Micros;
  readonly up: Micros;
}

interface Wait {
  readonly known: ReadonlySet<string>;
  readonly since: Moment;
  /** The earliest start of the executors that seem dead, by their own clocks. */
  readonly vouchedFor: Micros;
}

/**
 * Determines the time that an executor may use for pruning. Its clock must not have jumped, and must agree with those
 * of other executors. If it is far ahead, all other leases seem expired. So it waits for one lease duration, in which
 * live executors that were declared dead register again. Their new start times, taken from their own clocks, then lie
 * long before the wait began, which exposes the skew.
 */
export class ClockCheck {
  readonly #parts: ClockCheckParts;
  readonly #jumps: ClockJumpGuard;
  #waiting: Wait | null = null;
  /** When the local clock was last found not to be ahead of the other executors' clocks. */
  #confirmed: Moment | null = null;
  #isContradicted = false;

  constructor(parts: ClockCheckParts) {
    this.#parts = parts;
    this.#jumps = new ClockJumpGuard(parts.clock, parts.logger);
  }

  /** @returns null while pruning is suspended */
  async trustedTime(): Promise<TrustedTime | null> {
    const now = await this.#jumps.now();
    if (now === null) {
      return this.#suspend("this executor's clock has jumped ahead");
    }

    const moment = { now, up: uptime.now() };
    if (!this.#isConfirmed(moment)) {
      await this.#compare(moment);
    }
    if (this.#isContradicted) {
      return this.#suspend("this executor's clock is far ahead of other executors' clocks");
    }

    this.#parts.problems.clear('pruning_suspended');
    return { at: Math.min(now, this.#waiting?.vouchedFor ?? now), isNow: this.#waiting === null };
  }

  #suspend(why: string): null {
    this.#parts.problems.report('pruning_suspended', `Pruning is suspended: ${why}.`);
    return null;
  }

  /** Whether the last confirmation still holds: the wall clock hasn't been set ahead by a lease duration or more. */
  #isConfirmed({ now, up }: Moment): boolean {
    const { leaseMs } = this.#parts;
    const last = this.#confirmed;

    return leaseMs === null || (last !== null && now - last.now - (up - last.up) < microsOfMs(leaseMs));
  }

  async #compare(moment: Moment): Promise<void> {
    const lease = microsOfMs(this.#parts.leaseMs!);
    if (this.#waiting !== null && moment.up < this.#waiting.since.up + lease) {
      return;
    }

    const executors = await this.#parts.store.executors({ onlyActive: false, skipsMetadata: true, skipsRunning: true });
    if (this.#waiting !== null) {
      const { known, since } = this.#waiting;
      const behind = executors.filter(({ id, startedAt }) => !known.has(id) && microsOf(startedAt) < since.now - lease);
      return this.#decide(behind, moment);
    }

    const suspects = executors.filter(executor => mayBeAlive(executor, moment.now, lease));
    if (suspects.length === 0 && !this.#isContradicted) {
      return this.#decide([], moment);
    }

    const vouchedFor = suspects.reduce((at, { startedAt }) => Math.min(at, microsOf(startedAt)), moment.now);
    this.#waiting = { known: new Set(executors.map(({ id }) => id)), since: moment, vouchedFor };
  }

  #decide(behind: readonly ExecutorSnapshot[], moment: Moment): void {
    if (behind.length > 0 && !this.#isContradicted) {
      this.#parts.logger.error(
        { event: 'clock_contradicted', others: behind.map(({ name }) => name) },
        "the clocks of other executors are far behind this executor's; pruning is suspended until they agree. " +
          'Synchronize the clocks',
      );
    }

    this.#waiting = null;
    this.#isContradicted = behind.length > 0;
    this.#confirmed = this.#isContradicted ? null : moment;
  }
}

/**
 * Whether an executor seems dead but hasn't had time to register again. A lapsed row's `leaseUntil` is when it was
 * declared dead; a live executor would have replaced that row within a lease.
 */
function mayBeAlive({ state, leaseUntil }: ExecutorSnapshot, now: Micros, lease: Micros): boolean {
  if (leaseUntil === null) {
    return false;
  }

  const overdue = now - microsOf(leaseUntil);
  return state === 'active' ? overdue >= 0 : state === 'lapsed' && Math.abs(overdue) < lease;
}
