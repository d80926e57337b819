import type { ConfirmChannel, Message as AmqpMessage, Options } from 'amqplib';
import { PermanentError } from '../../core/basics/handler-errors.ts';
import { sha256 } from '../../core/basics/sha256.ts';
import type { OutgoingMessage, PublishAnswer, Transport } from '../../core/messages/transport.ts';
import { LastingConnection } from '../lasting-connection.ts';
import { openPublishing, type OpenChannel } from './connection.ts';
import type { ResolvedRabbitmqOptions } from './options.ts';

/** Short texts of the protocol. */
const maxBytes = 255;

/** Publishes with confirms. */
export class Publisher implements Transport {
  readonly #exchange: string;
  readonly #connection: LastingConnection<OpenChannel<ConfirmChannel>>;

  constructor(options: ResolvedRabbitmqOptions) {
    this.#exchange = options.exchange;
    this.#connection = new LastingConnection(() => openPublishing(options));
  }

  publish(messages: readonly OutgoingMessage[], signal: AbortSignal): Promise<readonly PublishAnswer[]> {
    return this.#connection.use(({ channel }) => this.#confirmed(channel, messages), signal);
  }

  close(): Promise<void> {
    return this.#connection.close();
  }

  /** An answer for each message, when the broker has confirmed or refused all of them. */
  #confirmed(channel: ConfirmChannel, messages: readonly OutgoingMessage[]): Promise<PublishAnswer[]> {
    const unroutable = new Map<string, Error>();
    const onReturn = ({ fields, properties }: AmqpMessage) => {
      const { exchange, routingKey } = fields;
      const why =
        `No queue is bound to the exchange "${exchange}" for the routing key "${routingKey}". Declare the queue ` +
        'or its binding.';
      unroutable.set(properties.messageId as string, new Error(why));
    };
    channel.on('return', onReturn);

    const answers = messages.map(async (message): Promise<PublishAnswer> => {
      const routingKey = message.destination ?? message.name;
      if (Buffer.byteLength(routingKey) > maxBytes) {
        return new PermanentError(`The routing key exceeds ${maxBytes} bytes. Use a shorter \`destination\`.`);
      }

      return new Promise<PublishAnswer>(resolve => {
        const properties = propertiesOf(message);
        const body = Buffer.from(message.document);
        // An unroutable message comes back before it is confirmed.
        channel.publish(this.#exchange, routingKey, body, properties, (error: Error | null) =>
          resolve(error ?? unroutable.get(properties.messageId!)),
        );
      });
    });

    return Promise.all(answers).finally(() => channel.off('return', onReturn));
  }
}

function propertiesOf({ id, name, correlationId, traceParent, traceState }: OutgoingMessage): Options.Publish {
  return {
    persistent: true,
    mandatory: true,
    contentType: 'application/json',
    messageId: Buffer.byteLength(id) > maxBytes ? sha256(id) : id,
    type: Buffer.byteLength(name) > maxBytes ? undefined : name,
    correlationId: correlationId ?? undefined,
    headers: {
      ...(traceParent !== null && { traceparent: traceParent }),
      ...(traceState !== null && { tracestate: traceState }),
    },
  };
}
