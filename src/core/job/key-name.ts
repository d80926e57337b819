import { formerNamesOf } from './conversions.ts';

/**
 * The name from which a definition derives its `dedupe` hashes, its default limit key and its ids as a subscriber: the
 * first one in `from`, or else its own. The releases before and after a rename therefore agree on every key.
 */
export function keyNameOf(definition: { readonly name: string }): string {
  return formerNamesOf(definition)[0] ?? definition.name;
}
