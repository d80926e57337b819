import type { ExecutorProblem, ExecutorSnapshot } from '../contracts/job-queries.ts';
import type { Recovery } from '../contracts/job-store.ts';
import { cancelJobOptionsOf, type CancelJobOptions } from '../job/cancel-job.ts';
import { failureJobFor, type DefinitionKey } from '../job/conversions.ts';
import { failureJobOptionsOf, type FailureJobOptions } from '../job/failure-job.ts';
import {
  checkedKeep,
  checkedMaxAttempts,
  checkedName,
  checkedOnInterrupt,
  checkedPriority,
} from '../job/option-checks.ts';
import { keyNameOf } from '../job/key-name.ts';
import { checkedConcurrency, checkedRate, limitOf, type Limit } from '../job/limit.ts';
import { retentionOf, type RetentionMs } from '../job/retention.ts';
import { readStored } from '../job/stored-fields.ts';

/**
 * The JSON in an executor's row. Other processes read it, including those of other releases: never change the meaning
 * of a key, and omit a key whose feature isn't used. `ProblemPublisher` adds `problems`.
 */
export type ExecutorMetadata = {
  /** The names and versions that it claims: those of its handlers, then those that their `from` converts. */
  readonly definitions: ReadonlyArray<DefinitionKey & { readonly isConverted?: true }>;
  /** Null for all queues. */
  readonly queues: readonly string[] | null;
  readonly concurrency: number;
  /** The concurrency of each queue, whose sum is `concurrency`. */
  readonly queueConcurrency?: Readonly<Record<string, number>>;
  /** Stored even if it is the default, because its absence means a release that didn't store it. */
  readonly retentionMs?: ExecutorSnapshot['retentionMs'];
  /** `of` has the positions in `definitions` of those with this `retention`, which replaces `retentionMs` by state. */
  readonly retentions?: ReadonlyArray<RetentionMs & { readonly of: readonly number[] }>;
  /** Each failure job is listed once, however many definitions share it. */
  readonly failureJobs?: readonly StoredFailureJob[];
  /** The same for `onCancel`. */
  readonly cancelJobs?: readonly StoredFailureJob[];
  /** `of` is the position in `definitions` of the one with this `limit`. */
  readonly limits?: ReadonlyArray<Limit & { readonly of: number }>;
  /** `of` is the position in `definitions` of one whose keys derive from another name (see `keyNameOf`). */
  readonly keyNames?: ReadonlyArray<{ readonly of: number; readonly name: string }>;
  /** The positions in `definitions` of batch handlers without `onInterrupt`, whose interrupted jobs are requeued. */
  readonly requeued?: readonly number[];
  /** The ids of the recurring jobs that its handlers declare. */
  readonly schedules?: readonly string[];
};

/** `of` has the positions in `definitions` of those with this `onFailure`. Options equal to `omitted` are left out. */
type StoredFailureJob = Partial<CancelJobOptions> & { readonly of: readonly number[] };

/** Part of the stored format, so these values stay even if the defaults of `defineJob` change. */
const omitted: Omit<FailureJobOptions, 'name'> = {
  version: '1',
  queue: 'default',
  priority: 0,
  maxAttempts: 10,
  onInterrupt: 'hold',
  keep: 'everything',
  lifetimeMs: null,
};

/** A stored name and version, with the definition that reads it. */
export interface ServedKey extends DefinitionKey {
  readonly definition: DefinitionKey;
}

/** The names and versions that an executor claims, in the order of its metadata's `definitions`. */
export function servedKeys(definitions: readonly DefinitionKey[], converted: readonly ServedKey[]): ServedKey[] {
  return [...definitions.map(each => ({ name: each.name, version: each.version, definition: each })), ...converted];
}

/** The part of an executor's metadata that describes its handlers' definitions, as `defineJob` returned them. */
export function definitionsMetadata(
  definitions: readonly DefinitionKey[],
  converted: readonly ServedKey[] = [],
): Pick<ExecutorMetadata, 'definitions' | 'failureJobs' | 'cancelJobs' | 'limits' | 'keyNames' | 'retentions'> {
  const served = servedKeys(definitions, converted);
  const failureJobs = storedFailureJobs(served, failureJobOptionsOf);
  const cancelJobs = storedFailureJobs(served, cancelJobOptionsOf);
  const retentions = withPositions(served.map(({ definition }) => retentionOf(definition)));
  const limits = served.flatMap(({ definition }, of) => {
    const limit = limitOf(definition);
    return limit === undefined ? [] : [{ ...limit, of }];
  });
  const keyNames = definitions.flatMap((definition, of) => {
    const name = keyNameOf(definition);
    return name === definition.name ? [] : [{ of, name }];
  });

  return {
    definitions: served.map(({ name, version }, at) => ({
      name,
      version,
      ...(at >= definitions.length && { isConverted: true }),
    })),
    ...(failureJobs.length > 0 && { failureJobs }),
    ...(cancelJobs.length > 0 && { cancelJobs }),
    ...(limits.length > 0 && { limits }),
    ...(keyNames.length > 0 && { keyNames }),
    ...(retentions.length > 0 && { retentions }),
  };
}

function storedFailureJobs(served: readonly ServedKey[], optionsOf: typeof failureJobOptionsOf): StoredFailureJob[] {
  const declared = served.map(each => failureJobFor(each.definition, each, optionsOf(each.definition)));
  return withPositions(declared.map(options => options && withoutOmitted(options)));
}

/** Each distinct value once, with the positions at which it occurs. */
function withPositions<T extends object>(declared: ReadonlyArray<T | undefined>): Array<T & { of: number[] }> {
  const byText = new Map<string, T & { of: number[] }>();
  declared.forEach((options, position) => {
    if (options !== undefined) {
      const text = JSON.stringify(options);
      byText.set(text, { ...options, of: [...(byText.get(text)?.of ?? []), position] });
    }
  });

  return [...byText.values()];
}

function withoutOmitted(options: FailureJobOptions): Partial<FailureJobOptions> {
  return Object.fromEntries(
    Object.entries(options).filter(([key, value]) => omitted[key as keyof typeof omitted] !== value),
  );
}

/** Returns a definition's failure job, or null if it has none. */
export type FailureJobLookup = (definition: DefinitionKey) => FailureJobOptions | null;

/**
 * Reads the stored metadata of executors. For each definition, the first executor that handles it decides. Never
 * throws, so that a bad manual edit of a row can't block recovery.
 */
export function failureJobLookup(metadataTexts: readonly unknown[]): FailureJobLookup {
  const executors = metadataTexts.map(text => readStored(text, each => jobsByDefinition(each, 'failureJobs')));

  return definition => {
    const key = definitionKeyText(definition);
    return executors.find(byDefinition => byDefinition?.has(key))?.get(key) ?? null;
  };
}

/** Like `failureJobLookup`, for `onCancel`. During a deployment, an executor without the option must not hide it. */
export function cancelJobLookup(metadataTexts: readonly unknown[]): (job: DefinitionKey) => CancelJobOptions | null {
  const executors = metadataTexts.map(text => readStored(text, each => jobsByDefinition(each, 'cancelJobs')));

  return definition =>
    executors.map(byDefinition => byDefinition?.get(definitionKeyText(definition))).find(Boolean) ?? null;
}

/**
 * How to recover a job of the executor with this metadata. A batch handler has no effects outside its transaction, but
 * the process that stored the job didn't know its handler. Never throws.
 */
export function recoveryUnder(metadataText: unknown, how: Recovery): (job: DefinitionKey) => Recovery {
  const keysIn = (metadata: unknown) => {
    const { definitions, requeued = [] } = metadata as ExecutorMetadata;
    return requeued.map(position => definitionKeyText(definitions[position]!));
  };
  const requeued = new Set(how.requeue === 'declared' ? readStored(metadataText, keysIn) : []);

  return job => (requeued.has(definitionKeyText(job)) ? { ...how, requeue: 'always' } : how);
}

/** Reads the value of the row `cancelRows.declared`. Never throws. */
export function storedCancelJob(text: unknown): CancelJobOptions | null {
  return readStored(text, value => checkedOptions(value as CancelJobOptions)) ?? null;
}

function jobsByDefinition(metadata: unknown, key: 'failureJobs' | 'cancelJobs'): Map<string, CancelJobOptions | null> {
  const { definitions, [key]: declared = [] } = metadata as ExecutorMetadata;
  const byDefinition = new Map<string, CancelJobOptions | null>(
    definitions.map(each => [definitionKeyText(each), null]),
  );

  for (const { of, ...stored } of declared) {
    const options = checkedOptions({ ...omitted, ...stored });
    of.forEach(position => byDefinition.set(definitionKeyText(definitions[position]!), options));
  }
  return byDefinition;
}

function checkedOptions(options: Partial<CancelJobOptions>): CancelJobOptions {
  return {
    name: checkedName('name', options.name),
    version: checkedName('version', options.version, 64),
    queue: checkedName('queue', options.queue),
    priority: checkedPriority(options.priority),
    maxAttempts: checkedMaxAttempts(options.maxAttempts),
    onInterrupt: checkedOnInterrupt(options.onInterrupt),
    keep: checkedKeep(options.keep),
    lifetimeMs: typeof options.lifetimeMs === 'number' ? options.lifetimeMs : null,
    ...(options.hasLimit === true && { hasLimit: true }),
  };
}

/** Returns a definition's limits, or null if it has none or no executor handles it. */
type LimitLookup = (definition: DefinitionKey) => Limit | null;

/** Like `failureJobLookup`, for the `limit` option. */
export function limitLookup(metadataTexts: readonly unknown[]): LimitLookup {
  const limited = new Map(definedLimits(metadataTexts).map(each => [definitionKeyText(each), each.limit]));

  return definition => limited.get(definitionKeyText(definition)) ?? null;
}

/**
 * The definitions that have a `limit`, each once. The first executor that has a limit for it decides: during a
 * deployment, one without the option must not hide it. Never throws.
 */
export function definedLimits(metadataTexts: readonly unknown[]): Array<DefinitionKey & { readonly limit: Limit }> {
  const all = metadataTexts.flatMap(text => readStored(text, limitsIn) ?? []);

  return [...new Map(all.toReversed().map(each => [definitionKeyText(each), each])).values()];
}

function limitsIn(metadata: unknown): Array<DefinitionKey & { readonly limit: Limit }> {
  const { definitions, limits = [] } = metadata as ExecutorMetadata;

  return limits.map(({ of, concurrency, rate, ordered }) => ({
    name: checkedName('name', definitions[of]!.name),
    version: checkedName('version', definitions[of]!.version, 64),
    limit: {
      concurrency: concurrency === null ? null : checkedConcurrency('concurrency', concurrency),
      rate: rate === null ? null : checkedRate('rate', { max: rate.max, per: rate.perMs }),
      ordered: ordered === true,
    },
  }));
}

/** The names of the executors' own definitions, each with the name that its keys derive from. Never throws. */
export function storedKeyNames(
  metadataTexts: readonly unknown[],
): Array<{ name: string; keyName: string; hasLimit: boolean }> {
  return metadataTexts.flatMap(text => readStored(text, keyNamesIn) ?? []);
}

function keyNamesIn(metadata: unknown): ReturnType<typeof storedKeyNames> {
  const { definitions, keyNames = [], limits = [] } = metadata as ExecutorMetadata;

  return definitions.flatMap(({ name, isConverted }, at) => {
    const keyName = keyNames.find(({ of }) => of === at)?.name ?? name;
    return isConverted ? [] : { name, keyName, hasLimit: limits.some(({ of }) => of === at) };
  });
}

/** Names and versions contain no NUL, so the key is unambiguous. */
export function definitionKeyText({ name, version }: DefinitionKey): string {
  return `${name}\0${version}`;
}

/** The `problems` field of an executor's snapshot, from its stored metadata. Skips malformed entries. */
export function problemsField(stored: unknown): { readonly problems?: readonly ExecutorProblem[] } {
  const problems = (Array.isArray(stored) ? (stored as unknown[]) : [])
    .filter(isProblem)
    .map(({ code, message }) => Object.freeze({ code, message }));

  return problems.length === 0 ? {} : { problems: Object.freeze(problems) };
}

function isProblem(value: unknown): value is ExecutorProblem {
  const { code, message } = Object(value) as Partial<ExecutorProblem>;
  return typeof code === 'string' && typeof message === 'string';
}
