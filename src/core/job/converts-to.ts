import { isDeepStrictEqual } from 'node:util';
import { parseJson } from '../input/parse-json.ts';
import { conversionFor, currentPayload, type StoredPayload } from './conversions.ts';

/**
 * Whether a definition converts what is stored to this payload. The order of fields is ignored, because a conversion rarely
 * builds them in the caller's order.
 */
export function convertsTo(definition: object, stored: StoredPayload, payload: string): boolean {
  if (conversionFor(definition, stored) === undefined) return false;

  try {
    return isDeepStrictEqual(parseJson(currentPayload(definition, stored)), parseJson(payload));
  } catch {
    // A payload that can't be converted is another request, which the caller learns from the conflict.
    return false;
  }
}
