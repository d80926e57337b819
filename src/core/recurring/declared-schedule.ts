import { InvalidOptionError } from '../basics/errors.ts';
import type { JobKey } from '../basics/job-key.ts';
import type { Micros } from '../basics/time.ts';
import type { RecurringUpsert } from '../contracts/recurring-store.ts';
import type { AnyDefinition } from '../job/definition.ts';
import { scopeHash } from '../job/scope.ts';
import { upsertOf, type RecurringOptions } from './recurring-options.ts';

/** A recurring job that a handler declares with `@HandleJob`. The executors that have the handler store and fire it. */
export type DeclaredSchedule = Omit<RecurringUpsert, 'nextFireAt'>;

const prefix = 'declared:';
/** The metadata that marks a declared schedule. The prefix isn't enough: applications may use it for their own ids. */
export const declaredMetadata = Object.freeze({ declaredBy: '@HandleJob' });
/** A global symbol, so that the ESM and CommonJS copies of this package see each other's schedules. */
const scheduleKey = Symbol.for('mikro-orm-jobs.schedule');

/** @throws InvalidOptionError, InvalidSubmissionError for an invalid option or payload */
export function declaredSchedule(
  definition: AnyDefinition,
  payload: unknown,
  options: object,
  now: Micros,
): DeclaredSchedule {
  const job = definition.create(payload, { metadata: declaredMetadata });

  return upsertOf({ scope: '', id: idFor(definition.name) }, { ...options, job } as RecurringOptions, now);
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
