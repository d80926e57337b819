import { InvalidSubmissionError } from '../basics/errors.ts';
import { sha256 } from '../basics/sha256.ts';
import { isStorable } from '../basics/text.ts';

/**
 * Returns the scope as it is stored in a job's key: the SHA-256 of its UTF-8 bytes, in lower-case hex. Hashing keeps a
 * database's collation, trimming or case folding from merging two scopes.
 */
export function scopeHash(scope: string): string {
  const known = hashes.get(scope);
  if (known !== undefined) {
    return known;
  }

  const hash = sha256(checkedScope(scope));
  if (hashes.size === maxHashes) {
    hashes.clear();
  }
  hashes.set(scope, hash);

  return hash;
}

/** Caches hashes by scope: every SQL statement needs those of its jobs, and scopes are few, such as one per tenant. */
const hashes = new Map<string, string>();
const maxHashes = 1000;

/** @throws InvalidSubmissionError for NUL or ill-formed UTF-16; two ill-formed scopes could share one hash */
export function checkedScope(scope: string): string {
  if (typeof scope !== 'string' || !isStorable(scope)) {
    throw new InvalidSubmissionError('scope', 'be a well-formed string without NUL', { got: scope });
  }

  return scope;
}

/** One hash for a scope and a job's `uniqueKey` together, length-prefixed so that "a"+"bc" and "ab"+"c" differ. */
export function uniqueHash(scope: string, key: string): string {
  return sha256(`${scope.length}:${scope}${key.length}:${key}`);
}
