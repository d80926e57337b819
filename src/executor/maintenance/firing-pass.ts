import type { Clock } from '../../core/basics/clock.ts';
import { keyText } from '../../core/basics/job-key.ts';
import type { RecurringJob, RecurringStore } from '../../core/contracts/recurring-store.ts';
import { Schedule } from '../../core/contracts/schedule.ts';
import type { Micros } from '../../core/basics/time.ts';
import { RefusedFirings } from './refused-firings.ts';

const batch = 100;
const maxSchedules = 1000;

/**
 * Looks at what is due, batch by batch, until nothing more is. In one pass each occurrence is tried once: what can't be fired, or
 * can't be read here, is still due, and would hide what comes after it.
 */
export class FiringPass {
  readonly refused = new RefusedFirings();
  /** What was tried and is still due, with its occurrence. */
  readonly #left = new Map<string, Micros | null>();
  /** Reading an expression takes longer than all else that is done for an occurrence here, and many have the same. */
  readonly #schedules = new Map<string, Schedule>();
  /** What can't be read here was told of once. */
  readonly #told = new Map<string, string>();
  #broken = 0;
  #hasMore = false;
  #since: Micros = 0;

  /** When it began to look. */
  get since(): Micros {
    return this.#since;
  }

  /** How many due recurring jobs were unreadable in this pass. */
  get broken(): number {
    return this.#broken;
  }

  /** Whether the pass continues with another batch. */
  get hasMore(): boolean {
    return this.#hasMore;
  }

  /** What is due and wasn't tried, and when the next one will be; goes on with the pass, or begins a new one. */
  async look(
    store: Pick<RecurringStore, 'dueRecurring'>,
    clock: Clock,
  ): Promise<Awaited<ReturnType<RecurringStore['dueRecurring']>>> {
    const isGoingOn = this.#hasMore;
    this.#hasMore = false;
    if (!isGoingOn) {
      this.refused.keepOnly(this.#left);
      this.#left.clear();
      this.#broken = 0;
    }

    const { due, nextFireAt } = await store.dueRecurring(batch + this.#left.size);
    const now = clock.now();
    this.#since = isGoingOn ? this.#since : now;
    this.#hasMore = nextFireAt !== null && nextFireAt <= now;

    return { due: due.filter(job => this.#left.get(keyText(job)) !== job.nextFireAt), nextFireAt };
  }

  leave(job: RecurringJob): void {
    this.#left.set(keyText(job), job.nextFireAt);
  }

  /** @throws InvalidOptionError where this process can't read it */
  scheduleOf({ cron, timeZone }: RecurringJob): Schedule {
    const key = scheduleKey({ cron, timeZone });
    const schedule = this.#schedules.get(key) ?? new Schedule(cron, timeZone);
    if (this.#schedules.size === maxSchedules) {
      this.#schedules.clear();
    }
    this.#schedules.set(key, schedule);

    return schedule;
  }

  /** Skips an unreadable recurring job. @returns whether this is the first time for its schedule */
  leaveBroken(job: RecurringJob): boolean {
    this.leave(job);
    this.#broken++;

    const isNews = this.#told.get(keyText(job)) !== scheduleKey(job);
    this.#told.set(keyText(job), scheduleKey(job));

    return isNews;
  }
}

function scheduleKey({ cron, timeZone }: Pick<RecurringJob, 'cron' | 'timeZone'>): string {
  return `${timeZone} ${cron}`;
}
