import type { Options } from 'amqplib';
import { PermanentError } from '../../core/basics/handler-errors.ts';
import { sha256 } from '../../core/basics/text.ts';
import type { OutgoingMessage, PublishAnswer, Transport } from '../../core/messages/transport.ts';
import { LazyConnection } from '../lazy-connection.ts';
import { ConfirmChannels, type Publication } from './confirm-channels.ts';
import { openConnection } from './connection.ts';
import type { ResolvedRabbitmqOptions } from './options.ts';
import { refusalOf } from './refusal.ts';

/** The limit of an AMQP short string, such as a routing key, message id or type. */
const maxBytes = 255;

/** Publishes outbox messages to RabbitMQ, and waits for the server to confirm each (publisher confirms). */
export class RabbitmqPublisher implements Transport {
  readonly #exchange: string;
  readonly #connection: LazyConnection<ConfirmChannels>;

  constructor(options: ResolvedRabbitmqOptions) {
    this.#exchange = options.exchange;
    this.#connection = new LazyConnection(signal =>
      openConnection(options, signal, async (client, connection) => new ConfirmChannels(client, connection)),
    );
  }

  async publish(messages: readonly OutgoingMessage[], signal: AbortSignal): Promise<readonly PublishAnswer[]> {
    const answers = messages.map((): PublishAnswer => undefined);
    const unanswered = new Set<Publication>();

    for (const [index, message] of messages.entries()) {
      const publication: Publication = {
        routingKey: message.destination ?? message.name,
        body: Buffer.from(message.document),
        properties: propertiesOf(message),
        answer: error => {
          answers[index] = error;
          unanswered.delete(publication);
        },
      };
      unanswered.add(publication);
      if (Buffer.byteLength(publication.routingKey) > maxBytes) {
        publication.answer(
          new PermanentError(`The routing key exceeds ${maxBytes} bytes. Use a shorter \`destination\`.`),
        );
      }
    }
    await this.#connection.use(channels => this.#send(channels, [...unanswered], unanswered), signal);

    return answers;
  }

  close(): Promise<void> {
    return this.#connection.close();
  }

  /** Sends the unanswered publications of a group. If the server refuses some of them, resends the others. */
  async #send(channels: ConfirmChannels, group: Publication[], unanswered: ReadonlySet<Publication>): Promise<void> {
    const sent = group.filter(publication => unanswered.has(publication));
    if (sent.length === 0) {
      return;
    }

    try {
      await channels.publish(this.#exchange, sent);
    } catch (error) {
      const refusal = refusalOf(error);
      if (refusal === null) {
        throw error;
      }

      const refused = sent.length === 1 ? sent : sent.filter(refusal.appliesTo);
      refused.forEach(({ answer }) => answer(refusal.error));
      // The server may already have the messages before the first refused one. They are resent separately, so that the
      // next refusal can't duplicate them again. Halving the others keeps many refusals from costing quadratic traffic.
      const first = Math.max(0, sent.indexOf(refused[0]!));
      const middle = Math.ceil((first + sent.length) / 2);
      for (const part of [sent.slice(0, first), sent.slice(first, middle), sent.slice(middle)]) {
        await this.#send(channels, part, unanswered);
      }
    }
  }
}

function propertiesOf({
  id,
  name,
  key,
  correlationId,
  traceParent,
  traceState,
  baggage,
}: OutgoingMessage): Options.Publish {
  return {
    persistent: true,
    mandatory: true,
    contentType: 'application/json',
    messageId: Buffer.byteLength(id) > maxBytes ? sha256(id) : id,
    type: Buffer.byteLength(name) > maxBytes ? undefined : name,
    correlationId: correlationId ?? undefined,
    headers: {
      ...(typeof key === 'string' && { 'ordering-key': key }),
      ...(traceParent !== null && { traceparent: traceParent }),
      ...(traceState !== null && { tracestate: traceState }),
      ...(baggage !== undefined && { baggage }),
    },
  };
}
