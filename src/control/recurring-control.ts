import type { Clock } from '../core/basics/clock.ts';
import { InvalidOptionError } from '../core/basics/errors.ts';
import type { JobKey } from '../core/basics/job-key.ts';
import { checkKnown } from '../core/basics/known-options.ts';
import { asOption } from '../core/job/option-checks.ts';
import type { DoneBy } from '../core/contracts/audit-queries.ts';
import type { Overlap, RecurringStore, RecurringUpsert } from '../core/contracts/recurring-store.ts';
import { checkedMissed, Schedule, type Missed } from '../core/contracts/schedule.ts';
import type { JobSnapshot } from '../core/job/snapshot.ts';
import { checkedId } from '../core/job/submission-checks.ts';
import { checkedSubmission, type Submission } from '../core/job/submission.ts';
import type { Micros } from '../core/basics/time.ts';
import {
  occurrencesOf,
  recurringSnapshotOf,
  type OccurrencesOption,
  type RecurringSnapshot,
} from './recurring-snapshot.ts';
import { doneBy, type ActorOption } from './queue-control.ts';
import type { WithStores } from './with-stores.ts';

/** When a recurring job fires, and which jobs it makes. */
export interface RecurringOptions {
  /** Five fields, or six with seconds first: `'0 3 * * *'`. Names, steps, ranges and lists as usual. */
  readonly cron: string;
  /** The IANA name of the expression's time zone. Never the machine's own. @default 'UTC' */
  readonly timeZone?: string;
  /**
   * What to do about occurrences that no executor looked for within a minute. `'one'`: one job for the latest. `'none'`:
   * nothing. `{ upTo }`: a job for each of the latest ones, up to that many.
   * @default 'one'
   */
  readonly missed?: Missed;
  /**
   * While an earlier job of it is active, `'skip'` skips the occurrence and `'queue'` adds the job anyway.
   * @default 'queue'
   */
  readonly overlap?: Overlap;
  /**
   * A submission with the payload, queue and so on for each job. Its id isn't used. It can't have a due time, a unique
   * key or parents.
   */
  readonly job: Submission;
}

/** The recurring jobs of one scope. The jobs that they make are in the same scope. */
export interface RecurringControl {
  /**
   * Creates or updates a recurring job. An update keeps the next occurrence unless cron or time zone have changed.
   *
   * @param id like a job's
   * @throws InvalidOptionError for an invalid option
   */
  upsert(id: string, options: RecurringOptions): Promise<void>;
  /** Makes these the only recurring jobs of the scope. Returns the ids of those that it has removed. */
  replaceAll(jobs: Readonly<Record<string, RecurringOptions>>): Promise<string[]>;
  get(id: string, options?: OccurrencesOption): Promise<RecurringSnapshot | null>;
  /** Soonest first. */
  list(options?: OccurrencesOption): Promise<RecurringSnapshot[]>;
  /** Stops it from firing until `resume`. False: there is none with this id. */
  pause(id: string, options?: ActorOption): Promise<boolean>;
  /**
   * Continues with the next occurrence from now. Those that passed meanwhile are skipped. False: there is none with
   * this id.
   */
  resume(id: string, options?: ActorOption): Promise<boolean>;
  /** Removes it, but not the jobs that it has made. False: there is none with this id. */
  remove(id: string, options?: ActorOption): Promise<boolean>;
  /**
   * Makes one job now; the next occurrence stays the same. With `overlap: 'skip'` it returns the active job instead, if
   * there is one. Null: there is none with this id.
   *
   * @throws PayloadInvalidError if somebody has edited its row so that it can't be read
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

/** Read again when it was changed since: the next occurrence belongs to the cron and the time zone that are stored. */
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
