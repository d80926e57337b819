import type { EntityManager } from '@mikro-orm/core';
import type { ConsumerMessages, JsMsg } from '@nats-io/jetstream';
import { InvalidOptionError } from '../../core/basics/errors.ts';
import { checkKnown } from '../../core/basics/known-options.ts';
import { checkedText } from '../../core/job/option-checks.ts';
import type { Message } from '../../core/messages/message.ts';
import {
  Consumer,
  resolveConsumerOptions,
  type Answer,
  type ConsumerOptions,
  type Deliveries,
  type Take,
  traceIn,
} from '../consumer.ts';
import { readDocument } from '../read-document.ts';
import type { HandleMessage, HandlesMessages } from '../reply-of.ts';
import { openJetStream } from './connection.ts';
import type { ResolvedNatsOptions } from './options.ts';

export interface NatsConsumerOptions extends ConsumerOptions<JsMsg> {
  /** The name of an existing stream. */
  readonly stream: string;
  /** The name of an existing durable consumer of the stream. Its `ack_policy` must be `explicit`. */
  readonly durable: string;
}

/** @throws InvalidOptionError */
export function natsConsumer<Em extends EntityManager>(
  connecting: ResolvedNatsOptions,
  jobs: HandlesMessages<Em>,
  options: NatsConsumerOptions,
  handle: HandleMessage<Em>,
): Consumer<Em, JsMsg> {
  const known = ['stream', 'durable', 'consumer', 'concurrency', 'read'];
  const stream = checkedText('stream', checkKnown(options, known).stream);
  const durable = checkedText('durable', options.durable);
  const source = {
    broker: 'NATS',
    queue: durable,
    logger: connecting.logger,
    idOf: ({ headers }: JsMsg) => headers?.get('Nats-Msg-Id'),
    traceOf: ({ headers }: JsMsg) => traceIn(name => headers?.get(name)),
    open: (take: Take<JsMsg>, concurrency: number) => openDurable(connecting, stream, durable, take, concurrency),
  };

  return new Consumer(source, jobs, resolveConsumerOptions(options, durable, readDelivery), handle);
}

async function openDurable(
  connecting: ResolvedNatsOptions,
  stream: string,
  durable: string,
  take: Take<JsMsg>,
  concurrency: number,
): Promise<Deliveries> {
  const open = await openJetStream(connecting);
  let messages: ConsumerMessages | null = null;
  let hasEnded = false;
  let reason: Error | undefined;

  try {
    const consumer = await open.jetstream.consumers.get(stream, durable);
    const { ack_policy: policy, ack_wait: ackWaitNs = 30e9 } = (await consumer.info(true)).config;
    if (policy !== 'explicit') {
      throw new InvalidOptionError('durable', 'be a consumer whose `ack_policy` is `explicit`', durable);
    }

    const inHand = new Set<Promise<void>>();
    const pull = async () => {
      while (!hasEnded) {
        if (inHand.size > concurrency) {
          await Promise.race(inHand);
          continue;
        }
        // As many as run, and as many again, so that none of the callbacks has to wait for the server.
        messages = await consumer.fetch({ max_messages: 2 * concurrency - inHand.size });
        for await (const message of messages) {
          const taken = handed(message, take, ackWaitNs / 1e6).finally(() => inHand.delete(taken));
          inHand.add(taken);
        }
      }
    };
    pull().catch((error: Error) => {
      reason = error;
      return open.close();
    });
  } catch (error) {
    await open.close();
    throw error;
  }

  return {
    closed: open.closed.then(error => reason ?? error),
    end: async () => {
      hasEnded = true;
      await messages?.close();
    },
    close: async () => {
      await open.flush();
      await open.close();
    },
  };
}

/** Until it is answered, also while it waits for its turn, the server hears that it is worked on. */
async function handed(message: JsMsg, take: Take<JsMsg>, ackWaitMs: number): Promise<void> {
  const working = setInterval(() => {
    try {
      message.working();
    } catch {
      // The connection is closed: it is delivered again.
    }
  }, ackWaitMs / 3);

  await take(message, async answer => tell(message, answer));
  clearInterval(working);
}

function tell(message: JsMsg, answer: Answer): void {
  switch (answer.kind) {
    case 'ack':
      return message.ack();
    case 'reject':
      return message.term();
    case 'requeue':
      return message.nak(answer.afterMs);
  }
}

function readDelivery(delivery: JsMsg): Message {
  return readDocument(delivery.string());
}
