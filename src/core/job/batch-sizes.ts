import { microsOfMs, type Clock, type Micros } from '../basics/clock.ts';

/** A shared transaction that has failed. */
export interface Split {
  readonly members: number;
  readonly startedAt: Micros;
  readonly error: unknown;
  readonly hasTimedOut: boolean;
}

/** Fails a shared transaction in which a member may get another result than it would alone. No member is blamed. */
export class MemberConflictError extends Error {
  override readonly name = 'MemberConflictError';
}

interface LastSplit extends Pick<Split, 'members' | 'hasTimedOut'> {
  readonly at: Micros;
}

interface Reduction {
  readonly size: number;
  readonly at: Micros;
  readonly doublesEvery: Micros;
  readonly hasTimedOut: boolean;
}

const divisor = 4;
/** Below one, so that members run alone for two periods. */
const minSize = 0.5;
/** Only a shared transaction can show that a stall is over. */
const minSizeAfterTimeout = 2;
/** Periods are this multiple of the time that a split has lost, so that trying larger batches takes a small share. */
const periodFactor = 10;
/** PostgreSQL's default `deadlock_timeout`. A batch that took longer has mostly waited behind other deadlocks. */
const deadlockCost = microsOfMs(1000);

/**
 * Reduces the size of a handler's batches while they conflict or time out repeatedly, and lets it grow back. Other
 * errors say nothing about the size, and the first quick commit after a stalled database undoes the reduction.
 * Conflicts reduce it down to 1, and it then doubles at least every 10 s. Timeouts reduce it down to 2, and it then
 * doubles in ten times the time limit.
 */
export class BatchSizes {
  readonly #clock: Clock;
  readonly #lastSplits = new Map<string, LastSplit>();
  readonly #reductions = new Map<string, Reduction>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The most members of the handler's next batch. */
  of(handler: string, configured: number): number {
    const reduction = this.#reductions.get(handler);
    if (reduction === undefined) return configured;

    const size = grownSize(reduction, this.#clock.now());
    if (size >= configured) this.#reductions.delete(handler);

    return Math.max(1, Math.min(configured, Math.floor(size)));
  }

  /** After timeouts, raises the size at once to what would take a quarter of the time limit at this batch's pace. */
  committed(handler: string, members: number, startedAt: Micros): void {
    const last = this.#lastSplits.get(handler);
    // A batch as large as one that timed out shows that a hung member was the cause, and not the size.
    if (last?.hasTimedOut && members >= last.members) this.#lastSplits.delete(handler);

    const reduction = this.#reductions.get(handler);
    if (!reduction?.hasTimedOut) return;

    const at = this.#clock.now();
    const timeLimit = reduction.doublesEvery / periodFactor;
    const size = (members * timeLimit) / divisor / Math.max(at - startedAt, 1);
    if (size > grownSize(reduction, at)) this.#reductions.set(handler, { ...reduction, size, at });
  }

  split(handler: string, configured: number, { members, startedAt, error, hasTimedOut }: Split): void {
    const last = this.#lastSplits.get(handler);
    const size = this.of(handler, configured);
    // A larger batch is from before the last reduction, and a much smaller one would be the same after the next.
    const isAboutSize = members <= size && members > size / divisor;
    // Overlapping timeouts may have one cause.
    const isNewTimeout = hasTimedOut && isAboutSize && (last === undefined || startedAt >= last.at);
    if (!isNewTimeout && !isConflict(error)) return;

    const at = this.#clock.now();
    const period = periodFactor * Math.min(at - startedAt, hasTimedOut ? Infinity : deadlockCost);
    this.#lastSplits.set(handler, { at, members, hasTimedOut });
    if (last === undefined || period <= 0 || startedAt - last.at >= period) return;

    if (hasTimedOut && size <= minSizeAfterTimeout && this.#reductions.get(handler)?.hasTimedOut) {
      // If even pairs time out, small batches only lose the time limit more often.
      this.#reductions.delete(handler);
    } else {
      const reduced = Math.max(size / divisor, hasTimedOut ? Math.min(size, minSizeAfterTimeout) : minSize);
      this.#reductions.set(handler, { size: reduced, at, doublesEvery: period, hasTimedOut });
    }
  }
}

function grownSize({ size, at, doublesEvery }: Reduction, now: Micros): number {
  return size * 2 ** (Math.max(now - at, 0) / doublesEvery);
}

/** Looks for a deadlock or a conflict between members, which the application or the library may have wrapped. */
function isConflict(error: unknown, depth = 0): boolean {
  const { name, cause } = (error ?? {}) as Partial<Error>;
  if (name === 'DeadlockException' || name === 'MemberConflictError') return true;

  return cause !== undefined && depth < 5 && isConflict(cause, depth + 1);
}
