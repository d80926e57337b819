import type { EntityManager } from '@mikro-orm/core';
import type { JsMsg } from '@nats-io/jetstream';
import { checkKnown } from '../../core/basics/known-options.ts';
import { checkedText } from '../../core/job/option-checks.ts';
import type { Message } from '../../core/messages/message.ts';
import { Consumer, resolveConsumerOptions, type ConsumerOptions } from '../consumer.ts';
import { keyHeader, readDocument } from '../read-document.ts';
import type { HandleMessage, HandlesMessages } from '../message-handler.ts';
import { traceIn, type Deliveries, type Intake } from '../source.ts';
import { openJetStream } from './connection.ts';
import { JetStreamDeliveries } from './deliveries.ts';
import { Durable } from './durable.ts';
import type { ResolvedNatsOptions } from './options.ts';

/** The options of a NATS consumer. */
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
  try {
    return new JetStreamDeliveries(open, await Durable.open(open.jetstream, stream, durable), intake);
  } catch (error) {
    await open.close();
    throw error;
  }
}

function read(delivery: JsMsg): Message {
  return readDocument(delivery.string());
}

function key({ headers }: JsMsg): string | null {
  return headers?.get(keyHeader) || null;
}
