import { dateOf, type Clock, type Micros } from '../core/basics/clock.ts';
import { InvalidOptionError } from '../core/basics/errors.ts';
import type { JobKey } from '../core/basics/job-key.ts';
import { checkKnown } from '../core/basics/known-options.ts';
import type { Logger } from '../core/basics/logger.ts';
import type { DoneBy } from '../core/contracts/audit-queries.ts';
import type { Missed, Overlap, RecurringJob, RecurringStore } from '../core/contracts/recurring-store.ts';
import { asOption, checkedId, checkedInteger } from '../core/job/option-checks.ts';
import type { JobSnapshot } from '../core/job/snapshot.ts';
import type { JobState } from '../core/job/states.ts';
import {
  isDeclared,
  mayBeDeclared,
  upsertOf,
  type RecurringIntervalOptions,
  type RecurringOptions,
} from '../core/recurring/recurring-options.ts';
import { formatInterval, intervalSeconds, Schedule } from '../core/recurring/schedule.ts';
import { refuseAmbiguousSchedules } from '../core/rules/ambiguous-input.ts';
import { doneBy, type ActorOption } from './actor.ts';
import { keyCursorOf, keyOfCursor } from './cursor.ts';
import type { ControlStores, WithStores } from './with-stores.ts';

/** The recurring jobs of one scope. The jobs that they create are in the same scope. */
export interface RecurringControl {
  /**
   * Creates or updates a recurring job. An update keeps the next occurrence unless `cron`, `every` or `timeZone`
   * changed. If the stored schedule is overdue, the new one's occurrences since then still fire, as `missed` says.
   *
   * @param id follows the rules for job ids
   * @throws InvalidOptionError for an invalid or ambiguous option, or the id of a schedule that `@HandleJob` declares
   */
  upsert(id: string, options: RecurringOptions | RecurringIntervalOptions): Promise<void>;
  /** The cron form alone, so that code that wraps or mocks this method may rely on `cron`. */
  upsert(id: string, options: RecurringOptions): Promise<void>;
  /**
   * Upserts these recurring jobs and removes all others of the scope, except those that `@HandleJob` declares. Returns
   * the removed ids, and logs them as `schedules_removed`.
   */
  replaceAll(jobs: Readonly<Record<string, RecurringOptions | RecurringIntervalOptions>>): Promise<string[]>;
  /** The cron form alone, as for `upsert`. */
  replaceAll(jobs: Readonly<Record<string, RecurringOptions>>): Promise<string[]>;
  /** Returns the recurring job, or null if there is none. */
  get(id: string, options?: OccurrencesOption): Promise<RecurringSnapshot | null>;
  /** Lists the recurring jobs, earliest next occurrence first. */
  list(options?: OccurrencesOption): Promise<RecurringSnapshot[]>;
  /** Stops it from firing until `resume`. Returns false if the id is unknown. */
  pause(id: string, options?: ActorOption): Promise<boolean>;
  /** Resumes it with the next occurrence from now, skipping those that passed. Returns false if the id is unknown. */
  resume(id: string, options?: ActorOption): Promise<boolean>;
  /** Removes it, but not the jobs that it created. Returns false if the id is unknown. */
  remove(id: string, options?: ActorOption): Promise<boolean>;
  /**
   * Enqueues one job now, without changing the next occurrence. With `overlap: 'skip'` it returns the active job
   * instead, if there is one. Returns null if the id is unknown.
   *
   * @throws PayloadInvalidError if a manual edit made its row unreadable
   */
  runNow(id: string, options?: ActorOption): Promise<JobSnapshot | null>;
}

/** The methods for recurring jobs that can run in the application's transaction. */
export type RecurringWrites = Pick<RecurringControl, 'upsert' | 'remove'>;

type WithRecurring = WithStores<Pick<ControlStores, 'recurring' | 'logger'>>;

export function recurringControlOf(scope: string, withStores: WithRecurring, clock: Clock): RecurringControl {
  const on = <T>(operation: string, work: (store: RecurringStore) => Promise<T>) => {
    return withStores(`recurring.${operation}()`, ({ recurring }) => work(recurring));
  };
  const keyOf = (id: string) => ({ scope, id: asOption('id', id, checkedId) });

  return Object.freeze({
    upsert: (id: string, options: RecurringOptions | RecurringIntervalOptions) => {
      return withStores('recurring.upsert()', async ({ recurring: store }) => {
        const upsert = upsertOf(keyOf(id), options, clock.now());
        await refuseDeclared(store, [upsert]);
        await refuseAmbiguousSchedules(store, [upsert]);

        return store.upsertRecurring(upsert);
      });
    },
    replaceAll: (jobs: Readonly<Record<string, RecurringOptions | RecurringIntervalOptions>>) => {
      return withStores('recurring.replaceAll()', async ({ recurring: store, logger }) => {
        if (typeof jobs !== 'object' || jobs === null || Array.isArray(jobs)) {
          throw new InvalidOptionError('jobs', 'be an object that maps ids to recurring job options', jobs);
        }
        const now = clock.now();
        const upserts = Object.entries(jobs).map(([id, options]) => upsertOf(keyOf(id), options, now));
        await refuseDeclared(store, upserts);
        await refuseAmbiguousSchedules(store, upserts);

        const removed = await store.replaceRecurring(scope, upserts);
        if (removed.length > 0) {
          warnOfRemoved(logger, scope, removed);
        }
        return removed;
      });
    },
    get: (id: string, options?: OccurrencesOption) => {
      return on('get', async store => {
        const key = keyOf(id);
        const count = occurrencesOf(options);
        const job = await store.getRecurring(key);

        return job === null ? null : recurringSnapshotOf(job, clock.now(), count);
      });
    },
    list: (options?: OccurrencesOption) => {
      return on('list', async store => {
        const count = occurrencesOf(options);
        return (await store.listRecurring(scope)).map(job => recurringSnapshotOf(job, clock.now(), count));
      });
    },
    pause: (id: string, by?: ActorOption) => {
      return on('pause', async store => store.pauseRecurring(keyOf(id), doneBy(by)));
    },
    resume: (id: string, by?: ActorOption) => {
      return on('resume', async store => resume(store, keyOf(id), clock, doneBy(by)));
    },
    remove: (id: string, by?: ActorOption) => {
      return on('remove', async store => store.removeRecurring(keyOf(id), doneBy(by)));
    },
    runNow: (id: string, by?: ActorOption) => {
      return on('runNow', async store => store.runRecurringNow(keyOf(id), doneBy(by)));
    },
  });
}

/** A process of the previous deployment that calls `replaceAll()` at its start removes the schedules of the newer one. */
function warnOfRemoved(logger: Logger, scope: string, ids: readonly string[]): void {
  logger.warn(
    { event: 'schedules_removed', scope, count: ids.length, ids: ids.slice(0, 10) },
    '`replaceAll()` removed the recurring jobs that it was not given; if another release or service needs them, ' +
      'upsert them again',
  );
}

/** Retries if the schedule changed concurrently: the next occurrence must match the stored cron and time zone. */
async function resume(store: RecurringStore, key: JobKey, clock: Clock, by: DoneBy): Promise<boolean> {
  for (;;) {
    const job = await store.getRecurring(key);
    if (job === null) {
      return false;
    }

    const { cron, timeZone } = job;
    const next = new Schedule(cron, timeZone).next(clock.now());
    if (await store.resumeRecurring(key, { cron, timeZone, next }, by)) {
      return true;
    }
  }
}

/** Reads the stored row, because an application may have its own schedule with the id of a declared one. */
async function refuseDeclared(store: RecurringStore, keys: readonly JobKey[]): Promise<void> {
  for (const key of keys.filter(mayBeDeclared)) {
    const stored = await store.getRecurring(key);
    if (stored !== null && isDeclared(stored)) {
      throw new InvalidOptionError(
        'id',
        'not be that of a schedule declared by `@HandleJob`; edit the decorator',
        key.id,
      );
    }
  }
}

/** Pagination of `admin.recurring()`. */
export interface RecurringPageOptions extends OccurrencesOption {
  /** The `next` of the previous page. */
  readonly cursor?: string;
  /** The page size, 1 to 200. @default 50 */
  readonly limit?: number;
}

/** One page of recurring jobs. */
export interface RecurringPage {
  /** Grouped by scope, in a stable but arbitrary order. */
  readonly recurring: readonly RecurringSnapshot[];
  /** The cursor of the next page; null on the last page. */
  readonly next: string | null;
}

const defaultLimit = 50;
const maxLimit = 200;

/** Reads one page of the recurring jobs of all scopes, with the cursor of the next. */
export async function recurringPage(
  store: RecurringStore,
  options: RecurringPageOptions,
  now: Micros,
): Promise<RecurringPage> {
  const { cursor, limit = defaultLimit, ...others } = checkKnown(options, ['cursor', 'limit', 'occurrences']);
  checkedInteger('limit', limit, 1, maxLimit);
  const count = occurrencesOf(others);
  const after = cursor === undefined ? null : keyOfCursor(cursor);
  const listed = await store.pageOfRecurring(after, limit + 1);
  const page = listed.slice(0, limit);

  return Object.freeze({
    recurring: Object.freeze(page.map(job => recurringSnapshotOf(job, now, count))),
    next: listed.length > limit ? keyCursorOf(page.at(-1)!) : null,
  });
}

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
  /** Present if the deployed definition refuses its payload. */
  readonly isRefused?: true;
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
function occurrencesOf(options: OccurrencesOption = {}): number {
  const { occurrences = 1 } = checkKnown(options, ['occurrences']);
  return checkedInteger('occurrences', occurrences, 0, maxOccurrences);
}

function recurringSnapshotOf(job: RecurringJob, now: Micros, count: number): RecurringSnapshot {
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
    ...(template.isRefused && { isRefused: true as const }),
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
