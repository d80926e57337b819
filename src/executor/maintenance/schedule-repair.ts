import { microsOfMs, type Clock } from '../../core/basics/clock.ts';
import type { Logger } from '../../core/basics/logger.ts';
import { nextTurn } from '../../core/loops/waiting.ts';
import type { RecurringStore } from '../../core/contracts/recurring-store.ts';
import { Schedule } from '../../core/recurring/schedule.ts';

export interface ScheduleRepairParts {
  readonly recurring: Pick<RecurringStore, 'farthest' | 'putBack'>;
  /** How far other executors' clocks may be ahead of this one. */
  readonly clockSkewMs: number;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * How many turns (iterations) of the maintenance loop repeat the repair after `suspect()`. An executor whose clock is
 * ahead may keep firing recurring jobs for a while after it was noticed.
 */
const turnsToCheck = 5;

/**
 * An executor whose clock is far ahead fires recurring jobs early and advances their schedules for all executors. This
 * resets them to the next occurrence by the local clock. It runs after the start, and after this executor was wrongly
 * declared dead.
 */
export class ScheduleRepair {
  readonly #parts: ScheduleRepairParts;
  #turnsLeft = 1;

  constructor(parts: ScheduleRepairParts) {
    this.#parts = parts;
  }

  /** Signals that another executor's clock may be ahead. */
  suspect(): void {
    this.#turnsLeft = turnsToCheck;
  }

  /** Call in every maintenance turn. */
  async run(): Promise<void> {
    const { recurring } = this.#parts;
    if (this.#turnsLeft === 0 || recurring.farthest === undefined) {
      return;
    }

    for (const farthest of await recurring.farthest()) {
      await this.#reset(farthest);
      await nextTurn();
    }
    this.#turnsLeft--;
  }

  async #reset({ cron, timeZone, nextFireAt }: { cron: string; timeZone: string; nextFireAt: number }): Promise<void> {
    const { recurring, clock, clockSkewMs, logger } = this.#parts;
    const schedule = readable(cron, timeZone);
    const now = clock.now();
    const next = schedule?.next(now) ?? null;
    // A firing by a clock that is ahead by no more than `clockSkew` is valid.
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

/** Returns null for an unreadable schedule, which the scheduler reports when it is due. */
function readable(cron: string, timeZone: string): Schedule | null {
  try {
    return new Schedule(cron, timeZone);
  } catch {
    return null;
  }
}
