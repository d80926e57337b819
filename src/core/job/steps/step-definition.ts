import { InvalidOptionError } from '../../basics/errors.ts';
import { asOption } from '../option-checks.ts';
import { checkedResultOption, type ResultOption } from '../result.ts';
import { isStandardSchema } from '../standard-schema.ts';
import { checkedId } from '../submission-checks.ts';

/** The `signals` option: a schema for each signal's value, or `true` for any JSON. */
export type SignalOptions = Readonly<Record<string, ResultOption>>;

/** The fields of a definition with the `steps` or `signals` option. It has both, even if one is empty. */
export interface WithSteps<Step extends string = string, Signals extends SignalOptions = SignalOptions> {
  /** The names of its steps, iterations, sleeps and batches. */
  readonly steps: readonly Step[];
  readonly signals: Signals;
}

/** A listed name, or one with a suffix, such as `charge:42`. */
export type StepName<Listed extends string> = Listed | `${Listed}:${string}`;

/** The schema of the signal with this name, which may have a suffix. */
export type SignalSchema<Signals, Name> = Signals[(Name extends `${infer Listed}:${string}` ? Listed : Name) &
  keyof Signals];

interface GivenOptions {
  readonly steps?: unknown;
  readonly signals?: unknown;
}

export function hasSteps<D extends object>(definition: D): definition is D & WithSteps {
  return 'steps' in definition;
}

export function declaresSteps({ steps, signals }: GivenOptions): boolean {
  return steps !== undefined || signals !== undefined;
}

/** Validates and copies the options `steps` and `signals`; undefined if there is neither. @throws InvalidOptionError */
export function stepFieldsOf(options: GivenOptions): WithSteps | undefined {
  if (!declaresSteps(options)) {
    return undefined;
  }

  const { steps = [], signals = {} } = options;
  const fields = { steps: checkedSteps(steps), signals: checkedSignals(signals) };
  // Steps and signals are stored under their name alone.
  const shared = fields.steps.find(name => Object.hasOwn(fields.signals, name));
  if (shared !== undefined) {
    throw new InvalidOptionError('signals', 'not have a name that `steps` lists too', shared);
  }

  return fields;
}

/** @throws InvalidOptionError unless the name of a step or signal, with its suffix, is valid as an id */
export function checkedStepName(option: string, name: unknown): string {
  return asOption(option, name, checkedId);
}

function checkedSteps(steps: unknown): readonly string[] {
  if (!Array.isArray(steps)) {
    throw new InvalidOptionError('steps', 'be an array of names', steps);
  }

  const names = new Set<string>();
  for (const [index, name] of (steps as unknown[]).entries()) {
    if (names.has(name as string)) {
      throw new InvalidOptionError('steps', 'list each name once', name);
    }
    names.add(checkedListedName(`steps[${index}]`, name));
  }

  return Object.freeze([...names]);
}

function checkedSignals(signals: unknown): SignalOptions {
  if (typeof signals !== 'object' || signals === null || Symbol.iterator in signals || isStandardSchema(signals)) {
    throw new InvalidOptionError('signals', 'be an object with a schema or `true` for each name', signals);
  }

  const entries = Object.entries(signals).map(([name, schema]) => {
    return [checkedListedName('signals', name), checkedResultOption(`signals.${name}`, schema)] as const;
  });

  return Object.freeze(Object.fromEntries(entries));
}

function checkedListedName(option: string, value: unknown): string {
  const name = checkedStepName(option, value);
  if (name.includes(':')) {
    throw new InvalidOptionError(option, 'have no `:`; list the name alone, and add the suffix where you use it', name);
  }

  return name;
}
