import { PermanentError } from '../../core/basics/handler-errors.ts';
import type { Publication } from './confirm-channels.ts';

/** A channel error that is about particular messages, and says nothing about the others. */
export interface Refusal {
  readonly error: Error;
  /**
   * Whether the error is about this message. May miss one, because the server truncates its error text to 255 bytes.
   */
  readonly appliesTo: (publication: Publication) => boolean;
}

/** Returns null if the error would affect any message, as with a missing exchange. */
export function refusalOf(error: unknown): Refusal | null {
  const text = String(error);
  const maxSize = /PRECONDITION_FAILED - message size \d+ is larger than (?:configured )?max size (\d+)/.exec(
    text,
  )?.[1];

  if (maxSize !== undefined) {
    const message =
      `The message is larger than RabbitMQ's \`max_message_size\` of ${maxSize} bytes. Raise that limit, or send a ` +
      'reference to the content.';
    return {
      error: new PermanentError(message, { cause: error }),
      appliesTo: ({ body }) => body.length > Number(maxSize),
    };
  }
  if (/ACCESS_REFUSED - (?:write )?access to topic '/.test(text)) {
    // Not permanent: the message is sent once the permission is granted.
    return {
      error: error as Error,
      appliesTo: ({ routingKey }) => text.includes(`access to topic '${routingKey}' in exchange`),
    };
  }

  return null;
}
