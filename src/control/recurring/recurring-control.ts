import type { Clock } from '../../core/basics/clock.ts';
import { InvalidOptionError } from '../../core/basics/errors.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import { asOption, checkedId } from '../../core/job/option-checks.ts';
import type { DoneBy } from '../../core/contracts/audit-queries.ts';
import type { RecurringStore } from '../../core/contracts/recurring-store.ts';
import {
  isDeclared,
  mayBeDeclared,
  upsertOf,
  type RecurringIntervalOptions,
  type RecurringOptions,
} from '../../core/recurring/recurring-options.ts';
import { Schedule } from '../../core/recurring/schedule.ts';
import type { JobSnapshot } from '../../core/job/snapshot.ts';
import {
  occurrencesOf,
  recurringSnapshotOf,
  type OccurrencesOption,
  type RecurringSnapshot,
} from './recurring-snapshot.ts';
import { doneBy, type ActorOption } from '../actor.ts';
import type { ControlStores, WithStores } from '../with-stores.ts';

/** The recurring jobs of one scope. The jobs that they create are in the same scope. */
export interface RecurringControl {
  /**
   * Creates or updates a recurring job. An update keeps the next occurrence unless `cron`, `every` or `timeZone`
   * changed.
   *
   * @param id follows the rules for job ids
   * @throws InvalidOptionError for an invalid option, or the id of a schedule that `@HandleJob` declares
   */
  upsert(id: string, options: RecurringOptions | RecurringIntervalOptions): Promise<void>;
  /** The cron form alone, so that code that wraps or mocks this method may rely on `cron`. */
  upsert(id: string, options: RecurringOptions): Promise<void>;
  /**
   * Upserts these recurring jobs and removes all others of the scope, except those that `@HandleJob` declares. Returns
   * the removed ids.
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

type WithRecurring = WithStores<Pick<ControlStores, 'recurring'>>;

export function recurringControlOf(scope: string, withStores: WithRecurring, clock: Clock): RecurringControl {
  const on = <T>(operation: string, work: (store: RecurringStore) => Promise<T>) => {
    return withStores(`recurring.${operation}()`, ({ recurring }) => work(recurring));
  };
  const keyOf = (id: string) => ({ scope, id: asOption('id', id, checkedId) });

  return Object.freeze({
    upsert: (id: string, options: RecurringOptions | RecurringIntervalOptions) => {
      return on('upsert', async store => {
        const upsert = upsertOf(keyOf(id), options, clock.now());
        await refuseDeclared(store, [upsert]);

        return store.upsertRecurring(upsert);
      });
    },
    replaceAll: (jobs: Readonly<Record<string, RecurringOptions | RecurringIntervalOptions>>) => {
      return on('replaceAll', async store => {
        if (typeof jobs !== 'object' || jobs === null || Array.isArray(jobs)) {
          throw new InvalidOptionError('jobs', 'be an object that maps ids to recurring job options', jobs);
        }
        const now = clock.now();
        const upserts = Object.entries(jobs).map(([id, options]) => upsertOf(keyOf(id), options, now));
        await refuseDeclared(store, upserts);

        return store.replaceRecurring(scope, upserts);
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
