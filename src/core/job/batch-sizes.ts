import { microsOfMs, type Clock, type Micros } from '../basics/clock.ts';

/** A shared transaction that has failed. */
export interface Split {
  readonly members: number;
  readonly startedAt: Micros;
  readonly error: unknown;
  readonly hasTimedOut: boolean;
}

interface LastSplit extends Pick<Split, 'members' | 'hasTimedOut'> {
  readonly at: Micros;
}

interface Reduction {
  readonly size: number;
  readonly at: Micros;
  readonly doublesEvery: Micros;
}

const divisor = 4;
/** Below one, so that members run alone for two periods. */
const minSize = 0.5;
/** Periods are this multiple of the time that a split has lost, so that trying larger batches takes a small share. */
const periodFactor = 10;
/** PostgreSQL's default `deadlock_timeout`. A batch that took longer has mostly waited behind other deadlocks. */
const deadlockCost = microsOfMs(1000);

/**
 * Reduces the size of a handler's batches while they deadlock or time out repeatedly, and lets it grow back. Other errors
 * say nothing about the size, and a single incident, such as a stalled database, changes nothing.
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

    const size = reduction.size * 2 ** (Math.max(this.#clock.now() - reduction.at, 0) / reduction.doublesEvery);
    if (size >= configured) this.#reductions.delete(handler);

    return Math.max(1, Math.min(configured, Math.floor(size)));
  }

  /** A batch as large as one that timed out shows that a hung member was the cause, and not the size. */
  committed(handler: string, members: number): void {
    const last = this.#lastSplits.get(handler);
    if (last?.hasTimedOut && members >= last.members) this.#lastSplits.delete(handler);
  }

  split(handler: string, configured: number, { members, startedAt, error, hasTimedOut }: Split): void {
    const last = this.#lastSplits.get(handler);
    const size = this.of(handler, configured);
    // Overlapping timeouts may have one cause, and a batch from before the last reduction says nothing new.
    const isNewTimeout = hasTimedOut && members <= size && (last === undefined || startedAt >= last.at);
    if (!isNewTimeout && !isDeadlock(error)) return;

    const at = this.#clock.now();
    const period = periodFactor * Math.min(at - startedAt, hasTimedOut ? Infinity : deadlockCost);
    this.#lastSplits.set(handler, { at, members, hasTimedOut });
    if (last !== undefined && period > 0 && startedAt - last.at < period) {
      this.#reductions.set(handler, { size: Math.max(size / divisor, minSize), at, doublesEvery: period });
    }
  }
}

/** Looks for MikroORM's exception, which the application or the library may have wrapped. */
function isDeadlock(error: unknown, depth = 0): boolean {
  const { name, cause } = (error ?? {}) as Partial<Error>;
  return name === 'DeadlockException' || (cause !== undefined && depth < 5 && isDeadlock(cause, depth + 1));
}
