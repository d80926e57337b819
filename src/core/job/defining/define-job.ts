import { systemClock } from '../../basics/clock.ts';
import { InvalidOptionError } from '../../basics/errors.ts';
import type { FromJson } from '../../basics/from-json.ts';
import { checkKnown } from '../../basics/known-options.ts';
import type { JobDefinition, JobDefinitionWithResult } from '../definition.ts';
import { failureFields } from '../failure-job.ts';
import { checkedKeep } from '../keep.ts';
import { limitsOf } from '../limit-key.ts';
import { asOption } from '../option-checks.ts';
import { checkedJson, parsePayload, payloadText } from '../payload.ts';
import { checkedResultOption, type ResultOption } from '../result.ts';
import { resolveRetryPolicy } from '../retry-policy.ts';
import { isStandardSchema, type SchemaInput, type SchemaOutput, type StandardSchema } from '../standard-schema.ts';
import { stepFieldsOf, type SignalOptions, type WithSteps } from '../steps/step-definition.ts';
import {
  createSubmission,
  type Identity,
  type Submission,
  type SubmissionDefaults,
  type SubmissionOptions,
} from '../submission.ts';
import {
  checkedMaxAttempts,
  checkedName,
  checkedOnInterrupt,
  checkedPriority,
  checkedTimeout,
} from '../submission-checks.ts';
import type { DefinitionOptions, StepOptions } from './definition-options.ts';
import { withDefaults, type ShareableOption } from './with-defaults.ts';

/**
 * Defines a job with a schema and a result. The `result` schema validates what the handler returns, which is stored
 * with the job's success; `true` accepts any JSON.
 *
 * @throws InvalidOptionError for an invalid or unknown option
 */
export function defineJob<
  const Name extends string,
  S extends StandardSchema,
  R extends ResultOption,
  const Steps extends StepNames = undefined,
  Signals extends SignalSchemas = undefined,
>(
  options: DefinitionOptions<Name, SchemaInput<S>, SchemaOutput<S>> &
    StepOptions<Steps, Signals> & { readonly schema: S; readonly result: R },
): Defined<
  JobDefinitionWithResult<SchemaInput<S>, SchemaOutput<S>, SchemaInput<R>, SchemaOutput<R>, Name>,
  Steps,
  Signals
>;
/**
 * Defines a job with a schema. The payload types are inferred from the schema, which validates payloads on submission
 * and again before the handler runs.
 *
 * @throws InvalidOptionError for an invalid or unknown option
 */
export function defineJob<
  const Name extends string,
  S extends StandardSchema,
  const Steps extends StepNames = undefined,
  Signals extends SignalSchemas = undefined,
>(
  options: DefinitionOptions<Name, SchemaInput<S>, SchemaOutput<S>> &
    StepOptions<Steps, Signals> & { readonly schema: S },
): Defined<JobDefinition<SchemaInput<S>, SchemaOutput<S>, Name>, Steps, Signals>;
/** Defines a job without a schema or a payload type, as in JavaScript. */
export function defineJob(): DefineWithoutSchema<unknown>;
/**
 * Defines a job with a result and without schemas. Pass both types explicitly:
 * `defineJob<{ id: string }, { url: string }>()({ name: 'report.build', result: true })`.
 */
export function defineJob<P, R>(): <
  const Name extends string,
  const Steps extends StepNames = undefined,
  Signals extends SignalSchemas = undefined,
>(
  options: DefinitionOptions<Name, P, P> & StepOptions<Steps, Signals> & { readonly result: true },
) => Defined<JobDefinitionWithResult<P, P, R, FromJson<R>, Name>, Steps, Signals>;
/**
 * Defines a job without a schema, so payloads aren't validated at run time. Pass the payload type explicitly:
 * `defineJob<{ id: string }>()({ name: 'mail.send' })`.
 */
// This overload stays last, because `ReturnType<typeof defineJob>` reads the last one.
export function defineJob<P>(): DefineWithoutSchema<P>;
export function defineJob(options?: GivenOptions & { readonly schema?: unknown }): unknown {
  if (options === undefined) {
    return (later: GivenOptions) => definitionOf(checkKnown(later, knownOptions), undefined);
  }

  const { schema } = checkKnown(options, [...knownOptions, 'schema']);
  return definitionOf(options, checkedSchema(schema));
}

type DefineWithoutSchema<P> = {
  <
    const Name extends string,
    R extends ResultOption,
    const Steps extends StepNames = undefined,
    Signals extends SignalSchemas = undefined,
  >(
    options: DefinitionOptions<Name, P, P> & StepOptions<Steps, Signals> & { readonly result: R },
  ): Defined<JobDefinitionWithResult<P, P, SchemaInput<R>, SchemaOutput<R>, Name>, Steps, Signals>;
  <const Name extends string, const Steps extends StepNames = undefined, Signals extends SignalSchemas = undefined>(
    options: DefinitionOptions<Name, P, P> & StepOptions<Steps, Signals>,
  ): Defined<JobDefinition<P, P, Name>, Steps, Signals>;
};

type StepNames = readonly string[] | undefined;
type SignalSchemas = SignalOptions | undefined;

/** The definition `D`, with the names and signal types of its `steps` and `signals` options, if it has one of them. */
type Defined<D, Steps extends StepNames, Signals extends SignalSchemas> = [undefined, undefined] extends [
  Steps,
  Signals,
]
  ? D
  : D & WithSteps<NonNullable<Steps>[number], undefined extends Signals ? Record<never, never> : NonNullable<Signals>>;

type GivenOptions = DefinitionOptions<string> & StepOptions<unknown, unknown> & { readonly result?: unknown };

/**
 * Returns a `defineJob` with other defaults, such as `{ onInterrupt: 'requeue' }`. A definition's own option replaces
 * the default as a whole. The default `keep` doesn't apply to definitions with `steps` or `signals`.
 *
 * @throws InvalidOptionError for an invalid option, or one that definitions can't share
 */
defineJob.withDefaults = (defaults: Pick<DefinitionOptions<string>, ShareableOption>): typeof defineJob => {
  return withDefaults(defineJob as () => unknown, defaults) as typeof defineJob;
};

const knownOptions: ReadonlyArray<keyof GivenOptions> = [
  'name', 'version', 'queue', 'priority', 'maxAttempts', 'retry', 'timeout', 'onInterrupt', 'keep', 'result', 'onFailure', 'limit', 'steps', 'signals',
]; // prettier-ignore

function definitionOf(options: GivenOptions, schema: StandardSchema | undefined): JobDefinition<unknown, unknown> {
  const stepFields = stepFieldsOf(options);
  const defaults = defaultsOf(options, stepFields);
  const { fields, keysOf } = limitsOf(options, schema);
  const make = (text: string, given: SubmissionOptions & Identity = {}, payload?: unknown): Submission => {
    return createSubmission(defaults, text, given, systemClock.now(), submission => keysOf(submission, payload));
  };
  const lifetimeMs = defaults.retryPolicy === false ? null : defaults.retryPolicy.lifetimeMs;

  return Object.freeze({
    ...failureFields({ ...defaults, lifetimeMs }, options.onFailure),
    ...fields,
    ...stepFields,
    name: defaults.name,
    version: defaults.version,
    timeoutMs: options.timeout === undefined ? null : asOption('timeout', options.timeout, checkedTimeout),
    retryPolicy: defaults.retryPolicy,
    create: (payload: unknown, given?: SubmissionOptions & Identity) => make(payloadText(payload), given, payload),
    createFromJson: (json: string, given?: SubmissionOptions & Identity) => make(checkedJson(json), given),
    parse: (json: string) => parsePayload(json, schema),
    ...(options.result !== undefined && { result: checkedResultOption('result', options.result) }),
  });
}

function defaultsOf(options: DefinitionOptions<string>, stepFields: WithSteps | undefined): SubmissionDefaults {
  const hasSteps = stepFields !== undefined;
  const { name, version = '1', queue = 'default', priority = 0, maxAttempts = 10 } = options;
  const { onInterrupt = hasSteps ? 'requeue' : 'hold', keep = 'everything' } = options;

  return {
    name: asOption('name', name, value => checkedName('name', value)),
    version: asOption('version', version, value => checkedName('version', value, 64)),
    queue: asOption('queue', queue, value => checkedName('queue', value)),
    priority: asOption('priority', priority, checkedPriority),
    maxAttempts: asOption('maxAttempts', maxAttempts, checkedMaxAttempts),
    onInterrupt: asOption('onInterrupt', onInterrupt, checkedOnInterrupt),
    keep: asOption('keep', keep, value => checkedKeep(value, hasSteps)),
    hasSteps,
    hasSignals: Object.keys(stepFields?.signals ?? {}).length > 0,
    retryPolicy: resolveRetryPolicy(options.retry),
  };
}

function checkedSchema(schema: unknown): StandardSchema {
  if (!isStandardSchema(schema)) {
    throw new InvalidOptionError(
      'schema',
      'implement Standard Schema (zod, valibot, arktype…); without one write `defineJob<T>()({ … })`',
      schema,
    );
  }

  return schema;
}
