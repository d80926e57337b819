import type { AcceptedHandler } from '../core/attempts/handler.ts';
import { systemClock } from '../core/basics/clock.ts';
import { InvalidOptionError } from '../core/basics/errors.ts';
import { checkKnown } from '../core/basics/known-options.ts';
import { checkDefinition, type AnyDefinition, type PayloadInput } from '../core/job/definition.ts';
import { hasSteps } from '../core/job/steps.ts';
import {
  declaredSchedule,
  scheduleOptions,
  type DeclaredSchedule,
  type RecurringIntervalOptions,
  type RecurringOptions,
} from '../core/recurring/recurring-options.ts';
import { recordMethod } from './method-metadata.ts';

/** The options of `@HandleJob()`, apart from its schedule. */
export interface HandleJobOptions {
  /**
   * Whether the method runs inside `job.transactional()`, so that its writes commit together with the job's completion.
   * Not for a definition with `steps` or `signals`, because a step can't run inside a transaction.
   * @default false
   */
  readonly transactional?: boolean;
  /** The `contextName` of the ORM that stores these jobs. @default the default ORM */
  readonly contextName?: string;
}

/** The schedule of a handler, as for `jobs.recurring.upsert()`, and the payload of its jobs. */
type ScheduleOptions<Input> = (Omit<RecurringOptions, 'job'> | Omit<RecurringIntervalOptions, 'job'>) &
  (Record<never, never> extends Input ? { readonly payload?: Input } : { readonly payload: Input });

type NoSchedule = Partial<Record<(typeof scheduleOptions)[number] | 'payload', undefined>>;

/**
 * Registers a method of a provider or controller as the handler of a job definition. Each attempt has its own request
 * context, so injected EntityManagers and repositories work as in an HTTP request. Request-scoped providers are
 * instantiated per attempt, and their `REQUEST` is the job.
 *
 * With `cron` or `every`, it also declares a recurring job, whose `payload` defaults to `{}`. Each occurrence runs once
 * across all instances, for as long as one of them has the decorator.
 *
 * @throws InvalidOptionError for an invalid definition or option, or on a static method
 * @throws InvalidSubmissionError if `payload` doesn't match the definition's schema
 */
export function HandleJob<D extends AnyDefinition>(
  definition: D,
  options: HandleJobOptions & (ScheduleOptions<PayloadInput<D>> | NoSchedule) = {},
) {
  checkDefinition(definition);
  checkKnown(options, ['transactional', 'contextName', ...scheduleOptions, 'payload']);
  const { transactional: isTransactional = false, contextName, ...others } = options;
  if (isTransactional && hasSteps(definition)) {
    const rule = 'be omitted for a job with `steps` or `signals`; use `job.transactionalStep()` in the method';
    throw new InvalidOptionError('transactional', rule, isTransactional);
  }
  const schedule = scheduleOf(definition, others);

  return <M extends AcceptedHandler<D, never>>(
    target: object,
    name: string | symbol,
    _descriptor: TypedPropertyDescriptor<M>,
  ): void => {
    recordMethod('@HandleJob', target, name, { kind: 'job', definition, isTransactional, schedule, contextName });
  };
}

function scheduleOf(definition: AnyDefinition, options: { readonly payload?: unknown }): DeclaredSchedule | undefined {
  const { payload = {}, ...schedule } = options;
  const isScheduled = Object.values(options).some(value => value !== undefined);

  return isScheduled ? declaredSchedule(definition, payload, schedule, systemClock.now()) : undefined;
}
