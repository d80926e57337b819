import type { Queue } from 'bullmq';
import { InvalidOptionError } from '../../core/basics/errors.ts';
import { checkKnown } from '../../core/basics/known-options.ts';
import { sha256 } from '../../core/basics/sha256.ts';
import type { Message } from '../../core/messages/message.ts';
import type { OutgoingMessage, Transport } from '../../core/messages/transport.ts';

export interface BullmqOptions {
  /** Your own BullMQ `Queue`, with its connection and default job options. You are responsible for closing it. */
  readonly queue: Pick<Queue, 'addBulk'>;
}

/** The `data` of a BullMQ job that a relay added. Pass it to `jobs.unitOfWork.consume`. */
export interface BullmqMessage extends Message {
  readonly correlationId?: string;
}

/**
 * Creates a transport for `jobs.relay({ transport })` that adds each message as a job to a BullMQ queue.
 *
 * @throws InvalidOptionError
 */
export function bullmq(options: BullmqOptions): Transport {
  const { queue } = checkKnown(options, ['queue']);
  if (typeof (queue as unknown) !== 'object' || typeof queue?.addBulk !== 'function') {
    throw new InvalidOptionError('queue', 'be a BullMQ `Queue`', queue);
  }
  let last: Promise<unknown> = Promise.resolve();

  return Object.freeze({
    async publish(messages: readonly OutgoingMessage[], signal: AbortSignal): Promise<void> {
      // While Redis is away, its client keeps what it can't send: one batch is enough.
      await last;
      signal.throwIfAborted();

      const added = queue.addBulk(messages.map(jobOf));
      last = added.catch(() => {});
      await added;
    },
  });
}

function jobOf(message: OutgoingMessage) {
  const { id, name, version, content, destination, correlationId, traceParent, traceState, baggage } = message;
  const data: BullmqMessage = { id, name, version, content, ...(correlationId !== null && { correlationId }) };
  const trace = {
    ...(traceParent !== null && { traceparent: traceParent, ...(traceState !== null && { tracestate: traceState }) }),
    ...(baggage !== undefined && { baggage }),
  };

  return {
    name: destination ?? name,
    data,
    opts: {
      // BullMQ refuses ids that are numbers or have a colon.
      jobId: sha256(id),
      // As its own telemetry writes it.
      ...(Object.keys(trace).length > 0 && { telemetry: { metadata: JSON.stringify(trace) } }),
    },
  };
}
