import type { ConsumerInfo, JsMsg } from '@nats-io/jetstream';
import { Backoff, sleep } from '../../core/loops/waiting.ts';
import type { Answer, Deliveries, DeliveryHandle, Intake } from '../source.ts';
import type { OpenJetStream } from './connection.ts';
import type { Durable } from './durable.ts';
import { Puller } from './puller.ts';

/** The deliveries of one connection. Each is reported to the server as in progress until it is answered. */
export class JetStreamDeliveries implements Deliveries {
  readonly closed: Promise<Error | undefined>;
  readonly #open: OpenJetStream;
  readonly #durable: Durable;
  readonly #intake: Intake<JsMsg>;
  readonly #puller: Puller;
  readonly #unanswered = new Set<JsMsg>();
  readonly #closing = new AbortController();
  /** Counts first deliveries only: redeliveries keep arriving even when `max_ack_pending` blocks new messages. */
  #received = 0;

  constructor(open: OpenJetStream, durable: Durable, intake: Intake<JsMsg>) {
    this.#open = open;
    this.#durable = durable;
    this.#intake = intake;
    this.#puller = new Puller(durable, intake, message => this.#take(message));
    this.closed = open.closed.finally(() => {
      this.#closing.abort();
      this.#puller.abort();
      this.#unanswered.clear();
    });

    const loops = [this.#puller.run(), this.#reportProgress(), this.#watchDurable(), this.#watchPermissions()];
    Promise.all(loops).catch((error: Error) => open.fail(error));
  }

  end(): Promise<void> {
    return this.#puller.end();
  }

  async requeueAndClose(handles: readonly DeliveryHandle[]): Promise<void> {
    handles.forEach(handle => handle.answer({ kind: 'requeue', afterMs: 0 }));
    await this.close();
  }

  async close(): Promise<void> {
    await this.#open.flush();
    await this.#open.close();
  }

  #take(message: JsMsg): void {
    if (this.#closing.signal.aborted) {
      return;
    }
    if (!message.redelivered) {
      this.#received++;
      this.#intake.setFull(null);
    }

    const unanswered = this.#unanswered.add(message);
    this.#intake.take(message, {
      get isOpen() {
        return unanswered.has(message);
      },
      isRedelivery: message.redelivered,
      canDelay: true,
      // A message that is reported as in progress is never redelivered, so holding it doesn't count towards
      // `max_deliver`.
      isNearLimit: false,
      isLast: this.#durable.isLastDelivery(message.info.deliveryCount),
      answer: answer => void (unanswered.delete(message) && this.#send(() => reply(message, answer))),
    });
  }

  /**
   * Reports the unanswered messages as in progress three times per `ack_wait`, so that they aren't redelivered. Wakes
   * at least once a second, so that a shortened `ack_wait` takes effect.
   */
  async #reportProgress(): Promise<void> {
    const { signal } = this.#closing;
    let reportedAt = performance.now();

    while (!signal.aborted) {
      const dueMs = reportedAt + this.#durable.ackWaitMs / 3 - performance.now();
      if (dueMs <= 0) {
        reportedAt = performance.now();
        this.#unanswered.forEach(message => this.#send(() => message.working()));
      }
      await sleep(Math.min(Math.max(dueMs, 1), 1000), signal);
    }
  }

  /**
   * The server doesn't tell a pull request that `max_ack_pending` is reached, so read the consumer's state whenever no
   * new messages arrive.
   */
  async #watchDurable(): Promise<void> {
    const { signal } = this.#closing;
    const delays = new Backoff(1000, 10_000);

    while (!signal.aborted) {
      const received = this.#received;
      await sleep(delays.next(), signal);
      const info = this.#received === received && !signal.aborted ? await this.#durable.refresh() : null;

      if (this.#received !== received) {
        delays.reset();
      } else if (info !== null && !signal.aborted) {
        this.#reportFull(info);
      }
    }
  }

  #reportFull({ config, num_pending: ready, num_ack_pending: pending, num_redelivered: retried }: ConsumerInfo): void {
    const { max_ack_pending: limit = -1 } = config;
    // With a limit of 1, it is normal to stand by while another process handles a message.
    const isStandby = limit === 1 && this.#unanswered.size === 0 && retried === 0;

    if (limit <= 0 || pending < limit || ready === 0 || isStandby) {
      this.#intake.setFull(null);
    } else if (this.#intake.isIdle()) {
      this.#intake.setFull('the durable consumer has reached its `max_ack_pending`');
    }
  }

  /** The server drops a denied pull request or acknowledgement, and the client throws nothing. */
  async #watchPermissions(): Promise<void> {
    for await (const status of this.#open.client.status()) {
      if (status.type === 'error' && status.error.name === 'PermissionViolationError') throw status.error;
    }
  }

  /** An answer that is lost with the connection causes a redelivery, which `jobs.unitOfWork.consume()` deduplicates. */
  #send(send: () => void): void {
    try {
      send();
    } catch (error) {
      this.#open.fail(error as Error);
    }
  }
}

function reply(message: JsMsg, answer: Answer): void {
  switch (answer.kind) {
    case 'ack':
      return message.ack();
    case 'reject':
      return message.term();
    case 'requeue':
      return message.nak(Math.ceil(answer.afterMs));
  }
}
