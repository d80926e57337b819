import { isDeepStrictEqual } from 'node:util';

type Json = Record<string, unknown>;

/** Each candidate costs a validation of the whole content. */
const maxCandidates = 20;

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
  // A transform may have consumed or renamed the field. Only one whose removal changes nothing is ignored.
  const stripped = candidates.filter(([holder, field]) => {
    const without = JSON.stringify(sent, function (this: unknown, key, value: unknown) {
      return this === holder && key === field ? undefined : value;
    });
    return isDeepStrictEqual(outputOf(without), output);
  });

  return [...new Set(stripped.map(([, field]) => field))];
}

/** The first element of an array stands for all. */
function* missingFields(sent: unknown, output: unknown): Generator<[holder: object, field: string], void> {
  if (!isObject(sent) || !isObject(output)) return;
  if (Array.isArray(sent)) return yield* missingFields(sent[0], output[0]);

  for (const [field, value] of Object.entries(sent)) {
    if (field in output) yield* missingFields(value, output[field]);
    else yield [sent, field];
  }
}

function isObject(value: unknown): value is Json {
  return typeof value === 'object' && value !== null;
}
