import { microsOfMs, type Clock, type Micros } from '../../core/basics/clock.ts';
import type { Logger } from '../../core/basics/logger.ts';
import type { RecurringJob, RecurringStore } from '../../core/contracts/recurring-store.ts';
import { storedOptionsOf } from '../../core/job/stored-options.ts';
import { nextTurn } from '../../core/loops/waiting.ts';
import { isDeclared, type DeclaredSchedule } from '../../core/recurring/recurring-options.ts';
import { Schedule } from '../../core/recurring/schedule.ts';
import type { ClockCheck } from './clock-check.ts';
import { newerExecutors, type ScheduleRefreshParts } from './schedule-refresh.ts';

/** How long a declared schedule that no executor fires is kept, with its history, for a rollback. */
const keptOverdue: Micros = microsOfMs(30 * 86_400_000);

type DeclaredSchedulesParts = Omit<ScheduleRefreshParts, 'handlers'>;

/** Stores the schedules that an executor's handlers declare. */
export class DeclaredSchedules {
  readonly ids: readonly string[];
  readonly #schedules: readonly DeclaredSchedule[];
  readonly #parts: DeclaredSchedulesParts;
  readonly #warned = new Set<string>();

  constructor(schedules: readonly DeclaredSchedule[], parts: DeclaredSchedulesParts) {
    this.ids = schedules.map(({ id }) => id);
    this.#schedules = schedules;
    this.#parts = parts;
  }

  /** Never rejects, and a failure of one schedule doesn't block the others. @returns the errors */
  async write(): Promise<unknown[]> {
    const errors: unknown[] = [];
    const keep = (error: unknown) => void errors.push(error);

    try {
      const newer = await newerExecutors(this.#parts, this.#schedules);
      const schedules = this.#schedules.filter(({ id }) => !newer.some(executor => executor.schedules?.includes(id)));
      const stored = new Map((await this.#read(schedules)).map(job => [job.id, job]));
      for (const schedule of schedules) {
        await this.#writeIfChanged(schedule, stored.get(schedule.id) ?? null).catch(keep);
      }
    } catch (error) {
      keep(error);
    }
    return errors;
  }

  async #read(schedules: readonly DeclaredSchedule[]): Promise<RecurringJob[]> {
    const ids = schedules.map(({ id }) => id);
    return ids.length === 0 ? [] : this.#parts.recurring.recurringWithIds('', ids);
  }

  async #writeIfChanged(schedule: DeclaredSchedule, stored: RecurringJob | null): Promise<void> {
    const { recurring, clock } = this.#parts;

    if (stored !== null && !isDeclared(stored)) {
      this.#warnOfTakenId(schedule.id);
    } else if (stored === null || stored.unreadable !== undefined || settingsOf(stored) !== settingsOf(schedule)) {
      const times = new Schedule(schedule.cron, schedule.timeZone).around(clock.now());
      await recurring.upsertRecurring({ ...schedule, ...times });
    }
  }

  #warnOfTakenId(id: string): void {
    if (!this.#warned.has(id)) {
      this.#warned.add(id);
      this.#parts.logger.warn(
        { event: 'schedule_id_taken', id },
        `the schedule of a \`@HandleJob\` decorator is ignored, because the recurring job "${id}" was created by ` +
          '`upsert()`; remove that recurring job to use the decorator',
      );
    }
  }
}

interface PruneUndeclaredParts {
  readonly recurring: Pick<RecurringStore, 'getRecurring' | 'removeRecurring'>;
  readonly clockCheck: Pick<ClockCheck, 'trustedTime'>;
  readonly clock: Clock;
}

/**
 * Deletes the declared schedules that are 30 days overdue, because no executor declares them any more.
 * @param due the due schedules that this executor doesn't declare. Each is read again, as it may have changed since
 */
export async function pruneUndeclared(due: readonly RecurringJob[], parts: PruneUndeclaredParts): Promise<void> {
  const { recurring, clockCheck, clock } = parts;

  for (const job of due.filter(job => isAbandoned(job, clock.now()))) {
    const time = await clockCheck.trustedTime();
    const stored = await recurring.getRecurring(job);
    if (time !== null && stored !== null && isAbandoned(stored, time.at)) {
      await recurring.removeRecurring(job);
    }
  }
}

function isAbandoned(job: RecurringJob, now: Micros): boolean {
  return isDeclared(job) && !job.isPaused && job.nextFireAt !== null && job.nextFireAt <= now - keptOverdue;
}

/** The settings that a decorator and its definition determine, in a form that can be compared. */
function settingsOf({ cron, timeZone, missed, overlap, template }: DeclaredSchedule): string {
  const { name, version, payload, lifetimeMs, subject } = template;
  const job = [name, version, payload, storedOptionsOf(template), lifetimeMs, subject];

  return JSON.stringify([cron, timeZone, missed, overlap, job, template.limitKey, template.failureLimitKey]);
}

interface ScheduleRepairParts {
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
    if (this.#turnsLeft === 0) {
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

    const jobs = await recurring.putBack({ cron, timeZone, after, next });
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
