import type { ResultOption } from '../result.ts';

/** The `signals` option: a schema for each signal's value, or `true` for any JSON. */
export type SignalOptions = Readonly<Record<string, ResultOption>>;

/** The fields of a definition with the `steps` or `signals` option. It has both, even if one is empty. */
export interface WithSteps<Step extends string = string, Signals extends SignalOptions = SignalOptions> {
  /** The names of its steps, iterations, sleeps and batches. */
  readonly steps: readonly Step[];
  readonly signals: Signals;
}

export function hasSteps<D extends object>(definition: D): definition is D & WithSteps {
  return 'steps' in definition;
}
