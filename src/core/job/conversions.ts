import { InvalidOptionError } from '../basics/errors.ts';
import { PayloadInvalidError } from '../basics/handler-errors.ts';
import { sha256 } from '../basics/text.ts';
import { parseJson } from '../input/parse-json.ts';
import { conversionFor, fromField, type Conversion, type DefinitionKey } from '../internal-api/conversions.ts';
import { jsonText } from './json-text.ts';
import { asOption, checkedName } from './option-checks.ts';
import { maxPayloadBytes } from './payload.ts';

/**
 * The `from` option. A function converts the payloads of an older version of the definition's name. An object stands
 * for a former name, and has such a function for each of its versions.
 */
export type Conversions<Input> = Readonly<Record<string, Convert<Input> | Readonly<Record<string, Convert<Input>>>>>;

// oxlint-disable-next-line typescript/no-explicit-any -- the user annotates the parameter with the old payload's type
type Convert<Input> = (old: any) => NoInfer<Input> | KeepsLiterals;

/** No value has this type. TypeScript types a conversion before the schema, and would widen its `'EUR'` to `string`. */
type KeepsLiterals = { readonly [key: string]: '' | 0 | true | KeepsLiterals } & { readonly [Symbol.species]: never };

export { conversionFor, type DefinitionKey };

/** A job or message as it is stored. */
export interface StoredPayload extends DefinitionKey {
  readonly payload: string;
}

/** See `originalsOf`. They add themselves when they are defined. */
export const originalsField = Symbol.for('mikro-orm-jobs.definition.originals');

/** The job definitions with conversions, by name and version, for calls that get only those strings. */
const registered = ((globalThis as Record<symbol, Map<string, DefinitionKey> | undefined>)[
  Symbol.for('mikro-orm-jobs.convertingDefinitions')
] ??= new Map<string, DefinitionKey>());

interface WithConversions {
  readonly [fromField]?: { readonly conversions: Conversion[]; readonly formerNames: readonly string[] };
  readonly [originalsField]?: DefinitionKey[];
}

/** The internal field of a job or message definition with `from`. @throws InvalidOptionError */
export function conversionFields(own: DefinitionKey, from: unknown): WithConversions {
  if (from === undefined) return {};

  const entries = entriesOf('from', from, 'be an object whose keys are older versions or former names');
  const conversions = entries.flatMap(([key, value]) => {
    if (typeof value === 'function') return checkedConversion(own, own.name, key, value);

    const name = asOption('from', key, each => checkedName('name', each));
    const versions = entriesOf(`from.${name}`, value, 'be a function for a version, or an object for a former name');
    if (name === own.name && versions.length > 0) {
      throw new InvalidOptionError('from', "list the versions of the definition's own name directly", name);
    }
    return versions.map(([version, convert]) => checkedConversion(own, name, version, convert));
  });
  const formerNames = entries.flatMap(([key, value]) => (typeof value === 'function' ? [] : key));

  return { [fromField]: { conversions, formerNames } };
}

function entriesOf(option: string, value: unknown, rule: string): Array<[string, unknown]> {
  // A definition or a schema is an object too, but its methods aren't conversions.
  if (Object.prototype.toString.call(value) !== '[object Object]' || 'parse' in (value as object)) {
    throw new InvalidOptionError(option, rule, value);
  }

  return Object.entries(value as object);
}

function checkedConversion(own: DefinitionKey, name: string, version: string, convert: unknown): Conversion {
  const option = name === own.name ? `from.${version}` : `from.${name}.${version}`;
  asOption('from', version, each => checkedName('version', each, 64));
  if (typeof convert !== 'function' || Object.prototype.toString.call(convert) !== '[object Function]') {
    throw new InvalidOptionError(option, 'be a synchronous function that returns the current payload', convert);
  }
  if (name === own.name && version === own.version) {
    throw new InvalidOptionError('from', "not have the definition's own version: give it a new `version`", version);
  }

  const convertText = (payload: string, maxBytes = maxPayloadBytes) => {
    try {
      return jsonText((convert as Convert<unknown>)(parseJson(payload)), { maxBytes, hasSchema: true }).text;
    } catch (error) {
      throw new PayloadInvalidError(`The conversion from "${name}" version "${version}" failed.`, { cause: error });
    }
  };
  return { name, version, convert: convertText };
}

/** Call it for a job definition with `from`. @param failureJobs its `onFailure` and `onCancel` */
export function registerConversions(definition: DefinitionKey, failureJobs: readonly DefinitionKey[]): void {
  const isFirst = (each: DefinitionKey) => each.version === '1' && formerNamesOf(each).length === 0;
  const unchanged = conversionsOf(definition).length > 0 && failureJobs.find(isFirst);
  if (unchanged) throw unchangedFailureJobError(definition, unchanged);

  for (const each of [definition, ...failureJobs]) registered.set(`${each.name}\0${each.version}`, each);
  for (const each of failureJobs) shareConversions(definition, each);
}

/** A failure job has a copy of the payload, and only its own version tells the releases which shape that has. */
export function unchangedFailureJobError(original: DefinitionKey, { name, version }: DefinitionKey): Error {
  const message =
    `"${name}" gets the payload of "${original.name}", which \`from\` converts. Give "${name}" a new \`version\` too, ` +
    `and \`from: { '${version}': old => … }\`. If it reads nothing that has changed, write \`old => old\`. ` +
    "A new failure job needs only `version: '2'`. If a kept old definition shares it, run both in one executor.";
  return new InvalidOptionError('from', 'come with a new version of the failure job', name, { message });
}

/** The definitions with `from` whose `onFailure` or `onCancel` is this one. */
export function originalsOf(definition: object): readonly DefinitionKey[] {
  return (definition as WithConversions)[originalsField] ?? [];
}

/** Whether this process has a job definition with the name and version `current` that converts `stored`. */
export function isConvertedBy(current: DefinitionKey, stored: DefinitionKey): boolean {
  return conversionFor(registered.get(`${current.name}\0${current.version}`) ?? {}, stored) !== undefined;
}

/** These job names, and the former names of this process's definitions that have one of them. */
export function withFormerNames(names: readonly string[]): string[] {
  const renamed = [...registered.values()].filter(({ name }) => names.includes(name));
  return [...new Set([...names, ...renamed.flatMap(formerNamesOf)])];
}

/**
 * Lets a definition's `onFailure` or `onCancel` job read the payloads that the definition converts. Any process may
 * enqueue that job, with a copy of the stored payload, so its version says which shape that has: `failureVersionFor`.
 */
function shareConversions(definition: DefinitionKey, failureJob: DefinitionKey): void {
  const { [fromField]: own, [originalsField]: originals } = failureJob as WithConversions;
  const names = new Set([failureJob.name, ...formerNamesOf(failureJob)]);

  originals?.push(definition);
  for (const conversion of conversionsOf(definition)) {
    for (const name of names) {
      const key = { name, version: failureVersionFor(conversion) };
      if (conversionFor(failureJob, key) === undefined) own?.conversions.push({ ...conversion, ...key });
    }
  }
}

/** Adapts the options of a definition's `onFailure` or `onCancel` job to a stored job, which it may convert. */
export function failureJobFor<Options extends DefinitionKey>(
  definition: object,
  stored: DefinitionKey,
  options: Options | undefined,
): Options | undefined {
  return options && conversionFor(definition, stored) ? { ...options, version: failureVersionFor(stored) } : options;
}

/** The version of the failure job of a converted job, such as `receipt.send@1`. Part of the stored format. */
function failureVersionFor({ name, version }: DefinitionKey): string {
  const text = `${name}@${version}`;
  return text.length <= 64 ? text : sha256(text);
}

/** The older names and versions that a definition converts. */
export function conversionsOf(definition: object): readonly Conversion[] {
  return (definition as WithConversions)[fromField]?.conversions ?? [];
}

/** The names in a definition's `from`, in order. They include those without a version, which may be its own. */
export function formerNamesOf(definition: object): readonly string[] {
  return (definition as WithConversions)[fromField]?.formerNames ?? [];
}

/** Whether this is the definition's own name and version, or one that it converts. */
export function isReadBy(definition: DefinitionKey, stored: DefinitionKey): boolean {
  const isOwn = stored.name === definition.name && stored.version === definition.version;
  return isOwn || conversionFor(definition, stored) !== undefined;
}

/**
 * Parses a stored payload as the definition's handler receives it. Check `isReadBy` first.
 *
 * @throws PayloadInvalidError if the conversion throws, or the schema refuses the payload
 */
export function parseStored<Output>(definition: { parse(json: string): Output }, stored: StoredPayload): Output {
  return definition.parse(currentPayload(definition, stored));
}

/**
 * A stored job as if its definition had created it: the same object unless something differs. A handler that several
 * definitions share tells them apart by `name` or `failure.name`.
 *
 * @throws PayloadInvalidError like `currentPayload`
 */
export function asCurrent<Job extends StoredPayload & { readonly failure?: { readonly name: string } }>(
  definition: DefinitionKey,
  job: Job,
): Job {
  const { name, version } = definition;
  const { failure } = job;
  const original = failure && originalsOf(definition).find(each => formerNamesOf(each).includes(failure.name));
  if (job.name === name && job.version === version && original === undefined) return job;

  const payload = currentPayload(definition, job);
  return { ...job, name, version, payload, ...(original && { failure: { ...failure, name: original.name } }) };
}

/**
 * The JSON text of a stored payload in the definition's current shape; the stored text if no conversion applies.
 *
 * @throws PayloadInvalidError if the conversion throws, or returns what can't be a payload
 */
export function currentPayload(definition: object, stored: StoredPayload, maxBytes?: number): string {
  return conversionFor(definition, stored)?.convert(stored.payload, maxBytes) ?? stored.payload;
}
