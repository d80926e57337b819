import { checkKnown } from '../../basics/known-options.ts';
import { declaresSteps } from '../steps/step-definition.ts';

/** The options that definitions can share. The others identify a job, or depend on its payload type. */
const shareable = ['queue', 'priority', 'maxAttempts', 'retry', 'timeout', 'onInterrupt', 'keep'] as const;

export type ShareableOption = (typeof shareable)[number];

/** `defineJob` without its types. Called without options, it returns a function that takes them. */
type Define = (options?: unknown) => unknown;

/** Wraps both forms of `defineJob`, so that they apply `defaults`. @throws InvalidOptionError for an invalid default */
export function withDefaults(define: Define, defaults: Partial<Record<ShareableOption, unknown>>): Define {
  const defineWithoutSchema = define() as Define;
  defineWithoutSchema({ ...checkKnown(defaults, shareable), name: 'defaults' });

  const own = { ...defaults };
  // `define` reports options that aren't an object.
  const merged = (options: unknown) => {
    if (!isObject(options)) return options;

    return { ...own, ...(declaresSteps(options) && { keep: undefined }), ...withoutUndefined(options) };
  };
  const wrapped: Define = options => {
    return options === undefined ? (later: unknown) => defineWithoutSchema(merged(later)) : define(merged(options));
  };

  return Object.assign(wrapped, { withDefaults: (more: typeof defaults) => withDefaults(wrapped, more) });
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function withoutUndefined(options: object): object {
  return Object.fromEntries(Object.entries(options).filter(([, value]) => value !== undefined));
}
