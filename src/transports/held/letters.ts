import { isUtf8 } from 'node:buffer';
import { sha256 } from '../../core/basics/text.ts';
import type { Message } from '../../core/messages/message.ts';
import type { Envelope } from '../../unit-of-work/broker-call.ts';
import { snapshotOf } from '../../unit-of-work/dead-letter-format.ts';
import type { Source, StreamPlace } from '../source.ts';
import type { LetterOf } from './dead-letter-keeper.ts';

export type Arrival = StreamPlace & { readonly isRedelivery?: boolean };

let lastArrival = 0;

/** Call it before the first try, whose handler may change the message. Most messages are never stored, so the rest is lazy. */
export function letterFor<Delivery>(
  source: Source<Delivery>,
  delivery: Delivery,
  { message, key, trace, partition, ordinal }: Envelope,
  { position, sentAt, isRedelivery = false }: Arrival,
): LetterOf {
  const arrivedAt = (lastArrival = Math.max(Date.now() * 1000, lastArrival + 1));
  const snapshot = snapshotOf(message);

  return unreadable => ({
    message: unreadable ? unreadableMessage(source, delivery) : snapshot,
    unreadable,
    copy: { fields: source.fieldsOf(delivery), body: bodyOf(source, delivery) },
    // An operator can search by the sender's key, even if this consumer keeps no order.
    key: key ?? source.keyOf(delivery),
    isOrdered: key !== null,
    source: source.addressOf(delivery),
    ...{ trace, partition, ordinal, position, sentAt, isRedelivery, arrivedAt },
  });
}

/** Stands for a delivery that has no receipt of its own. */
export function unreadableMessage<Delivery>(source: Source<Delivery>, delivery: Delivery): Message {
  const [body, place] = [bodyOf(source, delivery), source.placeOf(delivery)];
  const version = isUtf8(body) ? 'utf8' : 'base64';
  const content = body.toString(version);
  // An id has at most 255 characters, and the name of a topic alone may have 249.
  const id = `unreadable:${place.slice(-200)}:${sha256(`${place}${version} ${content}`).slice(0, 12)}`;

  return { id, name: 'unreadable', version, content };
}

function bodyOf<Delivery>(source: Source<Delivery>, delivery: Delivery): Buffer {
  const { buffer, byteOffset, byteLength } = source.bodyOf(delivery);
  return Buffer.from(buffer, byteOffset, byteLength);
}
