import type { Clock, Micros } from '../../core/basics/clock.ts';
import { keyText } from '../../core/basics/job-key.ts';
import type { RecurringJob, RecurringStore } from '../../core/contracts/recurring-store.ts';
import { isDeclared } from '../../core/recurring/recurring-options.ts';
import { Schedule } from '../../core/recurring/schedule.ts';
import { RefusedFirings } from './refused-firings.ts';

const batch = 100;
const maxSchedules = 1000;

/**
 * Pages through the due recurring jobs until none is left. A pass tries each occurrence once, because some jobs stay
 * due and would otherwise hide the jobs after them: those that fail to fire, are locked, are unreadable (as with a time
 * zone that this process doesn't know), or are declared only by other executors.
 */
export class FiringPass {
  readonly refused = new RefusedFirings();
  /** The recurring jobs that were tried and are still due, with the time of that occurrence. */
  readonly #skipped = new Map<string, Micros | null>();
  /** The firings that the store declined: another executor was first, or the row is locked. */
  readonly #lost = new Map<string, Micros | null>();
  readonly #declaredIds: ReadonlySet<string>;
  #undeclared: RecurringJob[] = [];
  /** Caches parsed cron expressions: parsing is the most expensive step here, and many jobs share an expression. */
  readonly #schedules = new Map<string, Schedule>();
  /** The unreadable schedules that were already reported, by job key. */
  readonly #reported = new Map<string, string>();
  #broken = 0;
  #hasMore = false;
  #since: Micros = 0;

  /** @param declaredIds the ids of the declared schedules that this pass may fire */
  constructor(declaredIds: readonly string[] = []) {
    this.#declaredIds = new Set(declaredIds);
  }

  /** The due declared schedules that this pass left to other executors. */
  get undeclared(): readonly RecurringJob[] {
    return this.#undeclared;
  }

  /** Whether the store declined a firing in this pass, so that its recurring job may still be due. */
  get hasLost(): boolean {
    return this.#lost.size > 0;
  }

  /** When this pass began. */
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

  /** Returns the untried due jobs and the next due time. Continues the current pass, or begins a new one. */
  async nextBatch(
    store: Pick<RecurringStore, 'dueRecurring'>,
    clock: Clock,
  ): Promise<Awaited<ReturnType<RecurringStore['dueRecurring']>>> {
    const isContinuing = this.#hasMore;
    this.#hasMore = false;
    if (!isContinuing) {
      this.refused.keepOnly(this.#skipped);
      this.#skipped.clear();
      this.#lost.clear();
      this.#undeclared = [];
      this.#broken = 0;
    }

    const { due, nextFireAt } = await store.dueRecurring(batch + this.#skipped.size);
    const now = clock.now();
    this.#since = isContinuing ? this.#since : now;
    this.#hasMore = nextFireAt !== null && nextFireAt <= now;

    const untried = () => due.filter(job => this.#skipped.get(keyText(job)) !== job.nextFireAt);
    const undeclared = untried().filter(job => isDeclared(job) && !this.#declaredIds.has(job.id));
    // Only a lost firing that is still due is skipped, because each skipped job makes the next queries longer.
    const locked = due.filter(job => this.#lost.get(keyText(job)) === job.nextFireAt);
    [...undeclared, ...locked].forEach(job => this.skip(job));
    this.#undeclared.push(...undeclared);

    return { due: untried(), nextFireAt };
  }

  lose(job: RecurringJob): void {
    this.#lost.set(keyText(job), job.nextFireAt);
  }

  skip(job: RecurringJob): void {
    this.#skipped.set(keyText(job), job.nextFireAt);
  }

  /** @throws InvalidOptionError if this process can't parse the cron expression or doesn't know the time zone */
  scheduleOf({ cron, timeZone }: RecurringJob): Schedule {
    const key = scheduleKey({ cron, timeZone });
    const schedule = this.#schedules.get(key) ?? new Schedule(cron, timeZone);
    if (this.#schedules.size === maxSchedules) {
      this.#schedules.clear();
    }
    this.#schedules.set(key, schedule);

    return schedule;
  }

  /**
   * Skips an unreadable recurring job.
   *
   * @returns true the first time for this job, cron expression and time zone, so that it is reported once
   */
  skipBroken(job: RecurringJob): boolean {
    this.skip(job);
    this.#broken++;

    const isUnreported = this.#reported.get(keyText(job)) !== scheduleKey(job);
    this.#reported.set(keyText(job), scheduleKey(job));

    return isUnreported;
  }
}

function scheduleKey({ cron, timeZone }: Pick<RecurringJob, 'cron' | 'timeZone'>): string {
  return `${timeZone} ${cron}`;
}
