import type { Options } from 'amqplib';
import { byteLength, sha256 } from '../../core/basics/text.ts';
import type { OutgoingMessage } from '../../core/messages/transport.ts';
import { keyHeader } from '../read-document.ts';
import type { WriteResult, WriteRules, Written } from '../write-message.ts';

/**
 * What the `write` option of `rabbitmq()` returns for one message. The headers `Content-Type` and `Content-Encoding`
 * are sent as the AMQP properties of those names.
 */
export interface RabbitmqWriteResult extends WriteResult {
  /** An existing exchange; `''` routes by queue name. @default the `exchange` option */
  readonly exchange?: string;
  /**
   * Whether the message fails, and is retried, while no queue is bound for it. With `false`, RabbitMQ discards such a
   * message, and it counts as sent.
   * @default true
   */
  readonly mandatory?: boolean;
}

/** The limit of an AMQP short string, such as an exchange, routing key, message id or type. */
export const maxShortBytes = 255;

const propertyHeaders = /^content-(type|encoding)$/i;

export const writeRules: WriteRules = {
  fields: {
    exchange: [`a string of at most ${maxShortBytes} bytes`, value => typeof value === 'string' && isShort(value)],
    mandatory: ['a boolean', value => typeof value === 'boolean'],
  },
  // RabbitMQ routes by `CC` and `BCC`, and records a message's history in the others. It compares names exactly.
  reservedHeaders: /^(B?CC|x-(death|(first|last)-death-.*|(delivery|acquired)-count|stream-offset|received-from))$/,
  brokenValueRule: (name, value) =>
    propertyHeaders.test(name) && !isShort(value) ? `a value of at most ${maxShortBytes} bytes` : null,
};

export function propertiesOf(
  { id, name, key, correlationId, traceParent, traceState, baggage }: OutgoingMessage,
  { headers, mandatory = true }: Written<RabbitmqWriteResult>,
): Options.Publish {
  const valueOf = (wanted: string) => headers.findLast(([header]) => header.toLowerCase() === wanted)?.[1];

  return {
    persistent: true,
    mandatory,
    contentType: valueOf('content-type') ?? 'application/json',
    contentEncoding: valueOf('content-encoding'),
    messageId: isShort(id) ? id : sha256(id),
    type: isShort(name) ? name : undefined,
    correlationId: correlationId ?? undefined,
    headers: {
      ...Object.fromEntries(headers.filter(([header]) => !propertyHeaders.test(header))),
      ...(typeof key === 'string' && { [keyHeader]: key }),
      ...(traceParent !== null && { traceparent: traceParent }),
      ...(traceState !== null && { tracestate: traceState }),
      ...(baggage !== undefined && { baggage }),
    },
  };
}

export function isShort(text: string): boolean {
  return byteLength(text) <= maxShortBytes;
}
