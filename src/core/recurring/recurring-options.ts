import type { Duration } from '../basics/duration.ts';
import { InvalidOptionError } from '../basics/errors.ts';
import type { JobKey } from '../basics/job-key.ts';
import { checkKnown } from '../basics/known-options.ts';
import type { Micros } from '../basics/clock.ts';
import type { JobTemplate, Missed, Overlap, RecurringUpsert } from '../contracts/recurring-store.ts';
import type { AnyDefinition } from '../job/definition.ts';
import { keyNameOf } from '../job/key-name.ts';
import { scopeHash } from '../job/option-checks.ts';
import { inScope, type Submission } from '../job/submission.ts';
import { checkedMissed, expandCron, Schedule, storedInterval } from './schedule.ts';
import { refuseMissingValue } from '../job/missing-id.ts';

/** The schedule of a recurring (cron) job, and the job that it creates. */
export interface RecurringOptions {
  /**
   * Five fields, or six with seconds first: `'0 3 * * *'`. Supports names, steps, ranges, lists and aliases such as
   * `'@daily'`.
   */
  readonly cron: string;
  readonly every?: undefined;
  /** The IANA time zone of the expression. The machine's time zone is never used. @default 'UTC' */
  readonly timeZone?: string;
  /**
   * How to handle missed occurrences: those that no executor fired within a minute of their time. An occurrence that
   * only waits behind other due schedules isn't missed. `'one'`: one job for the latest. `'none'`: no job. `{ upTo }`:
   * one job for each of the latest occurrences, up to that number.
   * @default 'one'
   */
  readonly missed?: Missed;
  /**
   * While a job of an earlier occurrence is active, `'skip'` skips the occurrence and `'queue'` enqueues it anyway.
   * @default 'queue'
   */
  readonly overlap?: Overlap;
  /**
   * The template for each job. The payload and the options passed to `create()` stay, and the other options follow the
   * deployed definition. It gets the schedule's scope, its id is ignored, and it can't have a due time, `dedupe` or parents.
   */
  readonly job: Submission;
}

/** Like `RecurringOptions`, with a fixed interval instead of a cron expression. */
export interface RecurringIntervalOptions extends Pick<RecurringOptions, 'missed' | 'overlap' | 'job'> {
  /**
   * The interval, in whole seconds: `'90m'`. It fires at the multiples of the interval since the Unix epoch, so the
   * first run may come sooner than one interval after the upsert.
   */
  readonly every: Duration;
  readonly cron?: undefined;
  readonly timeZone?: undefined;
}

export const scheduleOptions = ['cron', 'every', 'timeZone', 'missed', 'overlap'] as const;

/** Validates the options, and returns the values to store. @throws InvalidOptionError */
export function upsertOf(
  key: JobKey,
  options: RecurringOptions | RecurringIntervalOptions,
  now: Micros,
): RecurringUpsert {
  checkKnown(options, [...scheduleOptions, 'job']);
  const { timeZone = 'UTC', missed = 'one', overlap = 'queue', job } = options;
  const cron = cronOf(options);
  const schedule = new Schedule(cron, timeZone);
  refuseMissingValue('id', key.id, String(job?.payload), 'For a generated id, flush first.');

  return {
    ...key,
    cron: expandCron(cron),
    timeZone,
    template: checkedTemplate(key.scope, job),
    missed: checkedMissed(missed),
    overlap: checkedOverlap(overlap),
    ...schedule.around(now),
  };
}

function cronOf({ cron, every, timeZone }: RecurringOptions | RecurringIntervalOptions): string {
  if (every === undefined) {
    return cron;
  }
  if (cron !== undefined) {
    throw new InvalidOptionError('every', 'not be combined with `cron`', every);
  }
  if (timeZone !== undefined) {
    throw new InvalidOptionError('timeZone', 'not be combined with `every`; for a local time, use `cron`', timeZone);
  }

  return storedInterval(every);
}

function checkedTemplate(scope: string, job: Submission): JobTemplate {
  const template = inScope(job, scope);
  if (template.scope !== scope) {
    throw new InvalidOptionError(
      'job.scope',
      `be '${scope}', the scope of the recurring job (pass it to \`create()\`, or use \`jobs.scope(…).recurring\`)`,
      template.scope,
    );
  }
  if (template.dedupe !== undefined || template.notBefore !== null || template.after.length > 0) {
    throw new InvalidOptionError(
      'job',
      'have no `dedupe`, `notBefore`, `delay` or `after`, because each occurrence creates a separate job',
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

/** A recurring job that a handler declares with `@HandleJob`. The executors that have the handler store and fire it. */
export type DeclaredSchedule = Omit<RecurringUpsert, 'nextFireAt' | 'previousFireAt'>;

const prefix = 'declared:';
/** The metadata that marks a declared schedule. The prefix isn't enough: applications may use it for their own ids. */
export const declaredMetadata = Object.freeze({ declaredBy: '@HandleJob' });
/** A global symbol, so that the ESM and CommonJS copies of this package see each other's schedules. */
const scheduleKey = Symbol.for('mikro-orm-jobs.schedule');

/**
 * The id stays across a rename. Otherwise two releases that run side by side would each fire a schedule.
 *
 * @throws InvalidOptionError, InvalidSubmissionError for an invalid option or payload
 */
export function declaredSchedule(
  definition: AnyDefinition,
  payload: unknown,
  options: object,
  now: Micros,
): DeclaredSchedule {
  const job = definition.create(payload === undefined ? emptyPayloadOf(definition) : payload, {
    scope: '',
    metadata: declaredMetadata,
  });

  return upsertOf({ scope: '', id: idFor(keyNameOf(definition)) }, { ...options, job } as RecurringOptions, now);
}

/** Without a schema, nothing tells a type whose fields are all optional from `null`, and only the former needs its value. */
function emptyPayloadOf(definition: AnyDefinition): object | null {
  const accepts = (json: string) => {
    try {
      definition.parse(json);
      return true;
    } catch {
      return false;
    }
  };

  return accepts('{}') || !accepts('null') ? {} : null;
}

/** Whether a declared schedule could have this key. */
export function mayBeDeclared({ scope, id }: JobKey): boolean {
  return scope === '' && id.startsWith(prefix);
}

/** `removeOtherRecurring` has the same condition in SQL. */
export function isDeclared(job: DeclaredSchedule): boolean {
  return mayBeDeclared(job) && JSON.stringify(job.template.metadata) === JSON.stringify(declaredMetadata);
}

/** Returns a copy of the handler that declares the schedule. */
export function withSchedule<Handler extends object>(
  handler: Handler,
  schedule: DeclaredSchedule | undefined,
): Handler {
  return schedule === undefined ? handler : Object.freeze({ ...handler, [scheduleKey]: schedule });
}

/** @throws InvalidOptionError if two handlers, for different versions, declare a schedule for one name */
export function declaredBy(handlers: readonly object[]): DeclaredSchedule[] {
  const schedules = handlers.flatMap(handler => (handler as { [scheduleKey]?: DeclaredSchedule })[scheduleKey] ?? []);
  const second = schedules.find(({ id }, index) => schedules.findIndex(other => other.id === id) < index);
  if (second !== undefined) {
    const rule = 'declare only one schedule per job name; keep `cron` or `every` on the newest version';
    throw new InvalidOptionError('@HandleJob', rule, second.template.name);
  }

  return schedules;
}

/** A name may be longer than an id, and have characters that an id can't. A hash then keeps the id unique. */
function idFor(name: string): string {
  const readable = name.replace(/[^\x21-\x7e]/g, '_').slice(0, 100);

  return prefix + (readable === name ? name : `${readable}~${scopeHash(name).slice(0, 12)}`);
}
