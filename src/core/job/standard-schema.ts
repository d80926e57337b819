/**
 * The subset of the Standard Schema interface (https://standardschema.dev) that this library uses. Any library that
 * implements it, such as zod, valibot or arktype, is compatible; none is a dependency.
 */
export interface StandardSchema<Input = unknown, Output = Input> {
  readonly '~standard': {
    readonly version: 1;
    readonly vendor: string;
    readonly validate: (value: unknown) => StandardResult<Output> | Promise<StandardResult<Output>>;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

export type StandardResult<Output> =
  | { readonly value: Output; readonly issues?: undefined }
  | { readonly issues: ReadonlyArray<StandardIssue> };

interface StandardIssue {
  readonly message: string;
  readonly path?: ReadonlyArray<PropertyKey | { readonly key: PropertyKey }> | undefined;
}

/** `unknown` if the schema doesn't declare its types, which the standard allows. */
export type SchemaInput<S> = SchemaTypes<S> extends { readonly input: infer I } ? I : unknown;
export type SchemaOutput<S> = SchemaTypes<S> extends { readonly output: infer O } ? O : unknown;
type SchemaTypes<S> = S extends { readonly '~standard': { readonly types?: infer T } } ? NonNullable<T> : unknown;

export function isStandardSchema(value: unknown): value is StandardSchema {
  const standard = (value as StandardSchema | undefined)?.['~standard'];
  return standard?.version === 1 && typeof standard.validate === 'function';
}

/** Formats the first five issues as `path.to.field: message; …`. */
export function describeIssues(issues: readonly StandardIssue[]): string {
  return issues.slice(0, 5).map(describe).join('; ');
}

/** Returns the part of `value` at the issue's path. */
export function valueAt(value: unknown, { path = [] }: StandardIssue): unknown {
  return path.map(keyOf).reduce((inner, key) => (inner as Record<PropertyKey, unknown> | undefined)?.[key], value);
}

function describe({ message, path = [] }: StandardIssue): string {
  return path.length === 0 ? message : `${path.map(step => String(keyOf(step))).join('.')}: ${message}`;
}

function keyOf(step: PropertyKey | { readonly key: PropertyKey }): PropertyKey {
  return typeof step === 'object' ? step.key : step;
}
