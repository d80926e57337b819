import { InvalidMessageError, type Message } from '../core/messages/message.ts';

/** The header in which the outbox relay (`jobs.relay()`) sends a message's `key`. */
export const keyHeader = 'ordering-key';

const byteOrderMark = '\ufeff';

/** Parses the JSON document that the outbox relay sends. @throws InvalidMessageError */
export function readDocument(document: string): Message {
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

  const { id, name, version, content } = read as Message;
  return { id, name, version, content };
}
