import type { Clock } from '../../core/basics/clock.ts';
import { InvalidOptionError } from '../../core/basics/errors.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import { checkKnown } from '../../core/basics/known-options.ts';
import { asOption } from '../../core/job/option-checks.ts';
import type { DoneBy } from '../../core/contracts/audit-queries.ts';
import type { Overlap, RecurringStore, RecurringUpsert, Missed } from '../../core/contracts/recurring-store.ts';
import { checkedMissed, Schedule } from '../../core/recurring/schedule.ts';
import type { JobSnapshot } from '../../core/job/snapshot.ts';
import { checkedId } from '../../core/job/submission-checks.ts';
import { checkedSubmission, type Submission } from '../../core/job/submission.ts';
import type { Micros } from '../../core/basics/time.ts';
import {
  occurrencesOf,
  recurringSnapshotOf,
  type OccurrencesOption,
  type RecurringSnapshot,
} from './recurring-snapshot.ts';
import { doneBy, type ActorOption } from '../actor.ts';
import type { WithStores } from '../with-stores.ts';

/** The schedule of a recurring (cron) job, and the job that it creates. */
export interface RecurringOptions {
  /** Five fields, or six with seconds first: `'0 3 * * *'`. Supports names, steps, ranges and lists. */
  readonly cron: string;
  /** The IANA time zone of the expression. The machine's time zone is never used. @default 'UTC' */
  readonly timeZone?: string;
  /**
   * How to handle missed occurrences: those that no executor fired within a minute of their time. `'one'`: one job for
   * the latest. `'none'`: no job. `{ upTo }`: one job for each of the latest occurrences, up to that number.
   * @default 'one'
   */
  readonly missed?: Missed;
  /**
   * While a job of an earlier occurrence is active, `'skip'` skips the occurrence and `'queue'` enqueues it anyway.
   * @default 'queue'
   */
  readonly overlap?: Overlap;
  /**
   * The template for each job: a submission with the payload, queue and other options. Its id is ignored. It can't have
   * a due time, a unique key or parents.
   */
  readonly job: Submission;
}

/** The recurring jobs of one scope. The jobs that they create are in the same scope. */
export interface RecurringControl {
  /**
   * Creates or updates a recurring job. An update keeps the next occurrence unless `cron` or `timeZone` changed.
   *
   * @param id follows the rules for job ids
   * @throws InvalidOptionError for an invalid option
   */
  upsert(id: string, options: RecurringOptions): Promise<void>;
  /** Upserts these recurring jobs and removes all others of the scope. Returns the removed ids. */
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

const knownOptions = ['cron', 'timeZone', 'missed', 'overlap', 'job'] satisfies Array<keyof RecurringOptions>;

export function recurringControlOf(scope: string, withStores: WithStores, clock: Clock): RecurringControl {
  const on = <T>(operation: string, work: (store: RecurringStore) => Promise<T>) => {
    return withStores(`recurring.${operation}()`, ({ recurring }) => work(recurring));
  };
  const keyOf = (id: string) => ({ scope, id: asOption('id', id, checkedId) });

  return Object.freeze({
    upsert: (id: string, options: RecurringOptions) => {
      return on('upsert', async store => store.upsertRecurring(upsertOf(keyOf(id), options, clock.now())));
    },
    replaceAll: (jobs: Readonly<Record<string, RecurringOptions>>) => {
      return on('replaceAll', async store => {
        if (typeof jobs !== 'object' || jobs === null || Array.isArray(jobs)) {
          throw new InvalidOptionError('jobs', 'be an object that maps ids to recurring job options', jobs);
        }
        const now = clock.now();
        const upserts = Object.entries(jobs).map(([id, options]) => upsertOf(keyOf(id), options, now));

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

function upsertOf(key: { scope: string; id: string }, options: RecurringOptions, now: Micros): RecurringUpsert {
  checkKnown(options, knownOptions);
  const { cron, timeZone = 'UTC', missed = 'one', overlap = 'queue', job } = options;
  const schedule = new Schedule(cron, timeZone);

  return {
    ...key,
    cron,
    timeZone,
    template: checkedTemplate(key.scope, job),
    missed: checkedMissed(missed),
    overlap: checkedOverlap(overlap),
    nextFireAt: schedule.next(now),
  };
}

function checkedTemplate(scope: string, job: Submission): Submission {
  const template = checkedSubmission(job);
  if (template.scope !== scope) {
    throw new InvalidOptionError('job.scope', `be '${scope}', the scope of the recurring job`, template.scope);
  }
  if (template.uniqueKey !== null || template.notBefore !== null || template.after.length > 0) {
    throw new InvalidOptionError(
      'job',
      'have no `uniqueKey`, `notBefore`, `delay` or `after`, because each occurrence creates a separate job',
      template.id,
    );
  }

  return template;
}

function checkedOverlap(overlap: unknown): Overlap {
  if (overlap !== 'queue' && overlap !== 'skip') {
    throw new InvalidOptionError('overlap', `be 'queue' or 'skip'`, overlap);
  }

  return overlap;
}
