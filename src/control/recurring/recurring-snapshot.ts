import { checkKnown } from '../../core/basics/known-options.ts';
import { dateOf, type Micros } from '../../core/basics/clock.ts';
import type { Overlap, RecurringJob, Missed } from '../../core/contracts/recurring-store.ts';
import { isDeclared } from '../../core/recurring/recurring-options.ts';
import { formatInterval, intervalSeconds, Schedule } from '../../core/recurring/schedule.ts';
import { checkedInteger } from '../../core/job/option-checks.ts';
import type { JobState } from '../../core/job/states.ts';

/** A recurring (cron) job as it was when read: its schedule, the job that it creates, and its last and next runs. */
export interface RecurringSnapshot {
  readonly scope: string;
  readonly id: string;
  /** The cron expression, with aliases expanded. For an interval, its seconds: `'@every 5400s'`. */
  readonly cron: string;
  /** The interval, such as `'1h30m'`. Absent for a cron expression. */
  readonly every?: string;
  /** Present if `@HandleJob` declares it. It then fires only while an executor lists its id in `schedules`. */
  readonly isDeclared?: true;
  readonly timeZone: string;
  readonly name: string;
  readonly version: string;
  readonly queue: string;
  readonly missed: Missed;
  readonly overlap: Overlap;
  readonly isPaused: boolean;
  readonly nextFireAt: Date | null;
  readonly lastFireAt: Date | null;
  /** The state of the last job that it created; null if there is none, or that job was deleted. */
  readonly lastState: JobState | null;
  /** The id of that job. */
  readonly lastJobId: string | null;
  /** The upcoming occurrences, unless it is paused or changed before then. */
  readonly occurrences: readonly Date[];
}

/** An option of the calls that read recurring jobs. */
export interface OccurrencesOption {
  /** How many upcoming occurrences to list for each recurring job, 0 to 100. @default 1 */
  readonly occurrences?: number;
}

const maxOccurrences = 100;

/** @throws InvalidOptionError */
export function occurrencesOf(options: OccurrencesOption = {}): number {
  const { occurrences = 1 } = checkKnown(options, ['occurrences']);
  return checkedInteger('occurrences', occurrences, 0, maxOccurrences);
}

export function recurringSnapshotOf(job: RecurringJob, now: Micros, count: number): RecurringSnapshot {
  const {
    scope,
    id,
    cron,
    timeZone,
    template,
    missed,
    overlap,
    isPaused,
    nextFireAt,
    lastFireAt,
    lastState,
    lastJobId,
  } = job;
  const seconds = intervalSeconds(cron);

  return Object.freeze({
    scope,
    id,
    cron,
    ...(seconds !== null && { every: formatInterval(seconds) }),
    ...(isDeclared(job) && { isDeclared: true as const }),
    timeZone,
    name: template.name,
    version: template.version,
    queue: template.queue,
    missed,
    overlap,
    isPaused,
    nextFireAt: nextFireAt === null ? null : dateOf(nextFireAt),
    lastFireAt: lastFireAt === null ? null : dateOf(lastFireAt),
    lastState,
    lastJobId: lastJobId ?? null,
    occurrences: Object.freeze(upcoming(job, now, count).map(dateOf)),
  });
}

/** Returns no occurrences for an expression that can no longer be parsed, so that it doesn't fail a whole list. */
function upcoming({ cron, timeZone, nextFireAt }: RecurringJob, now: Micros, count: number): Micros[] {
  if (nextFireAt === null || count === 0) {
    return [];
  }

  try {
    const schedule = new Schedule(cron, timeZone);
    return nextFireAt > now
      ? [nextFireAt, ...schedule.occurrences(nextFireAt, count - 1)]
      : schedule.occurrences(now, count);
  } catch {
    return [];
  }
}
