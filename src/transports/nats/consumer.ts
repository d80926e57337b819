import type { EntityManager } from '@mikro-orm/core';
import type { ConsumerMessages, JsMsg } from '@nats-io/jetstream';
import { InvalidOptionError } from '../../core/basics/errors.ts';
import { checkKnown } from '../../core/basics/known-options.ts';
import { checkedText } from '../../core/job/option-checks.ts';
import type { Message } from '../../core/messages/message.ts';
import { Consumer, resolveConsumerOptions, type ConsumerOptions } from '../consumer.ts';
import { keyHeader, readDocument } from '../read-document.ts';
import type { HandleMessage, HandlesMessages } from '../reply-of.ts';
import { traceIn, type Answer, type Deliveries, type Intake } from '../source.ts';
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
  const known = ['stream', 'durable', 'consumer', 'concurrency', 'read', 'key'];
  const stream = checkedText('stream', checkKnown(options, known).stream);
  const durable = checkedText('durable', options.durable);
  const source = {
    broker: 'NATS',
    queue: durable,
    logger: connecting.logger,
    idOf: ({ headers }: JsMsg) => headers?.get('Nats-Msg-Id'),
    traceOf: ({ headers }: JsMsg) => traceIn(name => headers?.get(name)),
    open: (intake: Intake<JsMsg>) => openDurable(connecting, stream, durable, intake),
  };

  return new Consumer(source, jobs, resolveConsumerOptions(options, durable, { read, key }), handle);
}

async function openDurable(
  connecting: ResolvedNatsOptions,
  stream: string,
  durable: string,
  intake: Intake<JsMsg>,
): Promise<Deliveries> {
  const open = await openJetStream(connecting);
  let messages: ConsumerMessages | null = null;
  const unanswered = new Set<JsMsg>();
  let hasEnded = false;
  let reason: Error | undefined;

  try {
    const consumer = await open.jetstream.consumers.get(stream, durable);
    const { ack_policy: policy, ack_wait: ackWaitNs = 30e9 } = (await consumer.info(true)).config;
    if (policy !== 'explicit') {
      throw new InvalidOptionError('durable', 'be a consumer whose `ack_policy` is `explicit`', durable);
    }

    const pull = async () => {
      while (!hasEnded) {
        if (intake.room() === 0) {
          await new Promise<void>(resolve => intake.onChange(resolve));
          continue;
        }
        messages = await consumer.fetch({ max_messages: intake.room() });
        for await (const message of messages) {
          unanswered.add(message);
          intake.take(message, {
            get isOpen() {
              return unanswered.has(message);
            },
            isRedelivery: message.redelivered,
            canDelay: true,
            isNearLimit: false,
            isLast: false,
            answer: answer => void (unanswered.delete(message) && quietly(() => tell(message, answer))),
          });
        }
      }
    };
    const working = setInterval(() => unanswered.forEach(each => quietly(() => each.working())), ackWaitNs / 3e6);
    void open.closed.then(() => {
      clearInterval(working);
      unanswered.clear();
    });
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
    close: () => open.close(),
    giveBack: async handles => {
      handles.forEach(handle => handle.answer({ kind: 'requeue', afterMs: 0 }));
      await open.flush();
      await open.close();
    },
  };
}

function quietly(send: () => void): void {
  try {
    send();
  } catch {
    // The connection is closed: the message is redelivered.
  }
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

function read(delivery: JsMsg): Message {
  return readDocument(delivery.string());
}

function key({ headers }: JsMsg): string | null {
  return headers?.get(keyHeader) || null;
}
