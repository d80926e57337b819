import { createHash } from 'node:crypto';

/** Returns the SHA-256 of the string's UTF-8 bytes, in lower-case hex. */
export function sha256(text: string): string {
  return createHash('sha256').update(text, 'utf8').digest('hex');
}
