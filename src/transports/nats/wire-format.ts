import type { MsgHdrs } from '@nats-io/transport-node';
import { sha256 } from '../../core/basics/text.ts';
import type { OutgoingMessage } from '../../core/messages/transport.ts';
import { keyHeader } from '../read-document.ts';
import type { WriteResult, WriteRules, Written } from '../write-message.ts';

export const writeRules: WriteRules = {
  fields: {},
  // `Nats-` headers are instructions to JetStream, for example to deduplicate a message or to purge the stream.
  reservedHeaders: /^(nats-|correlation-id$)/i,
  // The client throws for a line break, and silently trims a value.
  brokenValueRule: (_, value) =>
    /[\r\n]/.test(value) || value !== value.trim()
      ? 'a value without line breaks or surrounding whitespace. Encode it, for example with `encodeURIComponent()`'
      : null,
};

/** Fills the empty `headers`, and returns them. */
export function headersOf(message: OutgoingMessage, written: Written<WriteResult>, headers: MsgHdrs): MsgHdrs {
  const { key, correlationId, traceParent, traceState, baggage = null } = message;
  // The id goes first: NATS 2.9 deduplicates by the first occurrence of this name, even inside another header.
  headers.set('Nats-Msg-Id', messageIdOf(message));
  // The key is encoded, because a header can't hold line breaks and loses the spaces at its ends.
  if (typeof key === 'string') headers.set(keyHeader, encodeURIComponent(key));

  const context = { 'correlation-id': correlationId, traceparent: traceParent, tracestate: traceState, baggage };
  for (const [name, value] of Object.entries(context)) {
    if (value !== null) headers.set(name, value.replace(/[\r\n]+/g, ' '));
  }
  written.headers.forEach(([name, value]) => headers.set(name, value));

  return headers;
}

/** Hashes IDs that aren't visible ASCII: header values are trimmed, so two IDs could otherwise collide. */
function messageIdOf({ id }: OutgoingMessage): string {
  return /^[!-~]+$/.test(id) ? id : sha256(id);
}
