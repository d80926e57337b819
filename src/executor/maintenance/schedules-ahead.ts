import type { Clock } from '../../core/basics/clock.ts';
import type { Logger } from '../../core/basics/logger.ts';
import { nextTurn } from '../../core/loops/next-turn.ts';
import type { RecurringStore } from '../../core/contracts/recurring-store.ts';
import { Schedule } from '../../core/contracts/schedule.ts';
import { microsOfMs } from '../../core/basics/time.ts';

export interface PutBackParts {
  readonly recurring: Pick<RecurringStore, 'farthest' | 'putBack'>;
  /** So far ahead of this clock others may be. */
  readonly clockSkewMs: number;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** A clock that is ahead may be at work for some turns after it was noticed. */
const turnsOfSuspicion = 5;

/**
 * An executor whose clock is far ahead fires what isn't due, and moves recurring jobs on for everybody. These are put back to the
 * next occurrence by this clock: after the start, and when somebody has declared this executor dead although it lives.
 */
export class SchedulesAhead {
  readonly #parts: PutBackParts;
  #turnsLeft = 1;

  constructor(parts: PutBackParts) {
    this.#parts = parts;
  }

  /** Somebody's clock may be ahead. */
  suspect(): void {
    this.#turnsLeft = turnsOfSuspicion;
  }

  /** To be called with every turn of the maintenance. */
  async putBack(): Promise<void> {
    const { recurring } = this.#parts;
    if (this.#turnsLeft === 0 || recurring.farthest === undefined) {
      return;
    }

    for (const farthest of await recurring.farthest()) {
      await this.#putBack(farthest);
      await nextTurn();
    }
    this.#turnsLeft--;
  }

  async #putBack({
    cron,
    timeZone,
    nextFireAt,
  }: {
    cron: string;
    timeZone: string;
    nextFireAt: number;
  }): Promise<void> {
    const { recurring, clock, clockSkewMs, logger } = this.#parts;
    const schedule = readable(cron, timeZone);
    const now = clock.now();
    const next = schedule?.next(now) ?? null;
    // What a clock has fired that is a little ahead is right.
    const after = schedule?.next(now + microsOfMs(clockSkewMs)) ?? null;
    if (next === null || after === null || nextFireAt <= after) {
      return;
    }

    const jobs = (await recurring.putBack?.({ cron, timeZone, after, next })) ?? 0;
    if (jobs > 0) {
      logger.warn(
        { event: 'recurring_put_back', cron, timeZone, jobs },
        'a clock that ran ahead had advanced recurring jobs too far; their next occurrences were reset to the ' +
          'schedule',
      );
    }
  }
}

/** Null: whoever fires them tells of it. */
function readable(cron: string, timeZone: string): Schedule | null {
  try {
    return new Schedule(cron, timeZone);
  } catch {
    return null;
  }
}
