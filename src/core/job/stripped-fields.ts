import { isDeepStrictEqual } from 'node:util';

type Json = Record<string, unknown>;

/** Each candidate costs up to three validations of the whole content. */
const maxCandidates = 20;
/** Any other name, such as an e-mail address or a UUID, is probably the key of a record. */
const identifier = /^[a-z_$][\w$]*$/i;

/**
 * The names of the fields in `content` that the schema ignores, at any depth. They have no path, which could contain the
 * keys of a record, and so data.
 *
 * @param parse applies the schema, and throws for invalid content
 */
export function strippedFields(content: string, parse: (content: string) => unknown): string[] {
  const outputOf = (json: string) => {
    try {
      return parse(json);
    } catch {
      return undefined;
    }
  };
  const output = outputOf(content);
  if (output === undefined) return [];

  const sent: unknown = JSON.parse(content.replace(/^\ufeff/, ''));
  const candidates = [...missingFields(sent, output)].slice(0, maxCandidates);
  // A transform may have consumed or renamed the field. It is ignored only if neither its removal, nor another value,
  // nor another type changes the output.
  const stripped = candidates.filter(([holder, field]) =>
    [undefined, !holder[field], `${JSON.stringify(holder[field])}?`].every(replacement => {
      const changed = JSON.stringify(sent, function (this: unknown, key, value: unknown) {
        return this === holder && key === field ? replacement : value;
      });
      return isDeepStrictEqual(outputOf(changed), output);
    }),
  );

  return [...new Set(stripped.map(([, field]) => field))];
}

/** The first element of an array stands for all. */
function* missingFields(sent: unknown, output: unknown): Generator<[holder: Json, field: string], void> {
  if (Array.isArray(sent) && Array.isArray(output)) return yield* missingFields(sent[0], output[0]);
  if (!isPlainObject(sent) || !isPlainObject(output)) return;

  for (const [field, value] of Object.entries(sent)) {
    if (field in output) yield* missingFields(value, output[field]);
    else if (identifier.test(field)) yield [sent, field];
  }
}

/** An instance of a class can hold data that a comparison doesn't see. */
function isPlainObject(value: unknown): value is Json {
  if (typeof value !== 'object' || value === null) return false;

  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === null || Object.getPrototypeOf(prototype) === null;
}
