import { isUtf8 } from 'node:buffer';
import { InvalidMessageError, type Message, type RenamedMessage } from '../core/messages/message.ts';

/** The header in which the outbox relay (`jobs.relay()`) sends a message's `key`. */
export const keyHeader = 'ordering-key';

const byteOrderMark = '\ufeff';

/** Parses the JSON document that the outbox relay sends. @throws InvalidMessageError */
export function readDocument(document: string): RenamedMessage {
  let read: unknown;
  try {
    read = JSON.parse(document.startsWith(byteOrderMark) ? document.slice(1) : document);
  } catch {
    read = null;
  }
  if (typeof read !== 'object' || read === null) {
    throw new InvalidMessageError(
      'document',
      'be a JSON document sent by a relay (for other formats, pass the `read` option)',
    );
  }

  const { id, name, version, content, names } = read as RenamedMessage;
  return { id, name, version, content, ...(names !== undefined && { names }) };
}

/** Lenient decoders, such as `toString()` in a `read` function, write U+FFFD for bytes that aren't UTF-8. */
export function hasReplacement({ content, id, name, version }: Message): boolean {
  return [content, id, name, version].some(field => typeof field === 'string' && field.includes('\ufffd'));
}

/** @throws InvalidMessageError if the body is text in another encoding than UTF-8 */
export function checkEncoding(body: Uint8Array): void {
  // Control bytes mark a compressed or binary body, which `read` has decoded itself.
  if (body.some(byte => byte < 9) || isUtf8(body)) return;

  const rule = "be valid UTF-8. Decode another encoding in `read`, as with `new TextDecoder('windows-1252')`";
  throw new InvalidMessageError('body', rule);
}
