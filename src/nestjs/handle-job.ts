import { checkKnown } from '../core/basics/known-options.ts';
import type { HandlerResult } from '../core/attempts/handler.ts';
import { checkDefinition, type AnyDefinition } from '../core/job/definition.ts';
import type { JobOf } from '../jobs.ts';
import { recordMethod } from './method-metadata.ts';

export interface HandleJobOptions {
  /**
   * Whether the method runs inside `job.transactional()`, so that its writes commit together with the job's completion.
   * @default false
   */
  readonly transactional?: boolean;
  /** The `contextName` of the ORM that stores these jobs. @default the default ORM */
  readonly contextName?: string;
}

type HandlerMethod<D extends AnyDefinition> = (job: JobOf<D, never>) => HandlerResult | Promise<HandlerResult>;

/**
 * Registers a method of a provider or controller as the handler of a job definition. Each attempt has its own request
 * context, so injected EntityManagers and repositories work as in an HTTP request. Request-scoped providers are
 * instantiated per attempt, and their `REQUEST` is the job.
 *
 * @throws InvalidOptionError for an invalid definition or option, or on a static method
 */
export function HandleJob<D extends AnyDefinition>(definition: D, options: HandleJobOptions = {}) {
  checkDefinition(definition);
  const { transactional = false, contextName } = checkKnown(options, ['transactional', 'contextName']);

  return <M extends HandlerMethod<D>>(
    target: object,
    name: string | symbol,
    _descriptor: TypedPropertyDescriptor<M>,
  ): void => {
    recordMethod('@HandleJob', target, name, { kind: 'job', definition, isTransactional: transactional, contextName });
  };
}
