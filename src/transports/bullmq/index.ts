import type { Queue } from 'bullmq';
import { InvalidOptionError } from '../../core/basics/errors.ts';
import { PermanentError } from '../../core/basics/handler-errors.ts';
import { checkKnown } from '../../core/basics/known-options.ts';
import { sha256 } from '../../core/basics/text.ts';
import { Permits } from '../../core/loops/permits.ts';
import type { Message } from '../../core/messages/message.ts';
import { outageOnly, type OutgoingMessage, type PublishAnswer, type Transport } from '../../core/messages/transport.ts';

/** The options of `bullmq()`. */
export interface BullmqOptions {
  /** Your own BullMQ `Queue`, with its connection and default job options. You are responsible for closing it. */
  readonly queue: Pick<Queue, 'addBulk'>;
}

/** The `data` of a BullMQ job that the outbox relay (`jobs.relay()`) added. Pass it to `jobs.unitOfWork.consume`. */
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
  // While Redis is down, its client buffers commands. Add one batch at a time, so that retries don't pile up in that
  // buffer. A call that times out stops waiting, so a long outage doesn't retain a batch for each call.
  const turn = new Permits(() => 1);

  return Object.freeze({
    ...outageOnly,
    async publish(messages: readonly OutgoingMessage[], signal: AbortSignal): Promise<PublishAnswer[] | void> {
      signal.throwIfAborted();
      if (!turn.tryTake()) await turn.wait(signal, () => undefined);

      try {
        signal.throwIfAborted();
        const answers = await add(queue, messages);
        return answers.some(answer => answer !== undefined) ? answers : undefined;
      } finally {
        turn.release();
      }
    },
  });
}

/** Adds the jobs, and bisects on a `sizeLimit` error: BullMQ rejects the whole batch without identifying the job. */
async function add(queue: BullmqOptions['queue'], messages: readonly OutgoingMessage[]): Promise<PublishAnswer[]> {
  try {
    await queue.addBulk(messages.map(jobOf));
    return messages.map(() => undefined);
  } catch (error) {
    const { message } = Object(error) as { readonly message?: unknown };
    if (typeof message !== 'string' || !/^The size of job .* exceeds the limit/s.test(message)) {
      throw error;
    }
    if (messages.length === 1) {
      return [new PermanentError(`${message} (the queue's \`sizeLimit\`).`)];
    }
  }

  const middle = Math.ceil(messages.length / 2);
  return [...(await add(queue, messages.slice(0, middle))), ...(await add(queue, messages.slice(middle)))];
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
      // The format that BullMQ's own telemetry uses.
      ...(Object.keys(trace).length > 0 && { telemetry: { metadata: JSON.stringify(trace) } }),
    },
  };
}
