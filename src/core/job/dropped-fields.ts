import { isDeepStrictEqual } from 'node:util';
import { parseJson } from '../input/parse-json.ts';
import { resultOf, type Validated } from './payload.ts';
import type { StandardSchema } from './standard-schema.ts';

type Json = Record<string | number, unknown>;
/** The keys that lead to a field, with numbers for array indexes. */
export type FieldPath = ReadonlyArray<string | number>;

/** These read only the fields that a schema declares. Others, such as Joi, copy an object before they delete from it. */
const selectiveVendors = ['zod', 'valibot'];

/**
 * The fields that the schema ignores, at any depth. A field that a transform consumes or renames is missing from the
 * output too, so the schema runs again to show which of the missing fields it uses.
 */
export function droppedFields(text: string, schema: StandardSchema, { input, output }: Validated): FieldPath[] {
  const missing: FieldPath[] = [];
  collectMissing(input, output, [], missing);
  if (missing.length === 0) return missing;

  const consumed = consumedFields.getOrInsertComputed(schema, () => new Set());
  if (missing.every(field => consumed.has(nameOf(field)))) return [];

  const dropped = ignoredOf(missing, text, schema, output);
  // The keys of a record are unbounded.
  if (dropped.length === 0 && consumed.size < 1000) {
    missing.slice(0, 1000).forEach(field => consumed.add(nameOf(field)));
  }

  return dropped;
}

/** The fields that each schema is known to transform, so that only the first payload pays for finding that out. */
const consumedFields = new WeakMap<StandardSchema, Set<string>>();

function nameOf(field: FieldPath): string {
  return field.filter(key => typeof key === 'string').join('.');
}

function ignoredOf(missing: FieldPath[], text: string, schema: StandardSchema, output: unknown): FieldPath[] {
  const haveNoEffect = (fields: readonly FieldPath[]) =>
    probes.every(probe => isDeepStrictEqual(outputOf(schema, changed(text, fields, probe)), output));
  if (selectiveVendors.includes(schema['~standard'].vendor)) {
    // A union's member that doesn't match reads fields too.
    const unread = unreadFields(text, schema, missing);
    return unread.length === missing.length || haveNoEffect(missing) ? missing : unread;
  }
  if (haveNoEffect(missing)) return missing;

  // Each name costs up to three validations of the whole value, and a record can have any number of them.
  const byName = Map.groupBy(missing, field => field.at(-1));
  return [...byName.values().take(20).filter(haveNoEffect)].flat();
}

/** Parses the text, and deletes these fields. */
export function withoutFields(text: string, fields: readonly FieldPath[]): unknown {
  return changed(text, fields, (holder, key) => delete holder[key]);
}

function collectMissing(input: unknown, output: unknown, path: Array<string | number>, missing: FieldPath[]): void {
  if (input === output || typeof input !== 'object' || input === null) return;

  if (Array.isArray(input)) {
    if (!Array.isArray(output) || output.length !== input.length) return;

    for (let index = 0; index < input.length; index++) {
      if (typeof input[index] !== 'object') continue;

      path.push(index);
      collectMissing(input[index], output[index], path, missing);
      path.pop();
    }
  } else if (isPlainObject(output)) {
    for (const key in input) {
      const [given, kept] = [(input as Json)[key], output[key]];
      if (given === kept) continue;

      path.push(key);
      if (Object.hasOwn(output, key)) collectMissing(given, kept, path, missing);
      else missing.push([...path]);
      path.pop();
    }
  }
}

/** A schema's output of any other kind is the result of a transform. */
export function isPlainObject(value: unknown): value is Json {
  if (typeof value !== 'object' || value === null) return false;

  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === Object.prototype || prototype === null || Object.getPrototypeOf(prototype) === null;
}

function unreadFields(text: string, schema: StandardSchema, fields: readonly FieldPath[]): FieldPath[] {
  const unread = new Set(fields);
  const watched = changed(text, fields, (holder, key, field) => {
    let value = holder[key];
    Reflect.defineProperty(holder, key, {
      get: () => (unread.delete(field), value),
      set: (next: unknown) => (value = next),
    });
  });

  return outputOf(schema, watched) === invalid ? [] : [...unread];
}

/** A field has no effect if neither its removal, nor another value, nor another type changes the output. */
const probes: readonly Change[] = [
  (holder, key) => delete holder[key],
  (holder, key) => (holder[key] = !holder[key]),
  (holder, key) => (holder[key] = `${typeof holder[key]}?`),
];

type Change = (holder: Json, key: string | number, field: FieldPath) => unknown;

function changed(text: string, fields: readonly FieldPath[], change: Change): unknown {
  const value = parseJson(text);
  for (const field of fields) {
    const holder = field.slice(0, -1).reduce((outer, key) => (outer as Json)?.[key], value);
    // A schema may have changed its input, from which the paths were taken.
    if (typeof holder === 'object' && holder !== null) change(holder as Json, field.at(-1)!, field);
  }

  return value;
}

const invalid = Symbol('invalid');

function outputOf(schema: StandardSchema, input: unknown): unknown {
  try {
    const result = resultOf(schema, input);
    return result === null || result.issues !== undefined ? invalid : result.value;
  } catch {
    return invalid;
  }
}
