import { classify } from '../core/attempts/settlement.ts';
import { withCauses } from '../core/basics/error-text.ts';
import { slicesOf } from '../core/basics/slices.ts';
import { isUnavailable, type OutgoingMessage, type PublishAnswer } from '../core/messages/transport.ts';
import type { Rejections } from './rejections.ts';

/**
 * The result of sending one message. `taken`: the transport accepted it. `refused`: it failed, and the failure counts
 * against it. `unknown`: it may have been delivered, and the failure doesn't count against it. `unsent`: it was never
 * passed to the transport. `postponed`: like `unknown`, but only its destination is down, so it waits for a retry.
 */
export type Delivery =
  | { readonly was: 'taken'; readonly receipt: string | null }
  | { readonly was: 'refused'; readonly error: unknown }
  | { readonly was: 'postponed'; readonly error: Error }
  | { readonly was: 'unknown' | 'unsent' };

export interface Published {
  readonly deliveries: ReadonlyMap<string, Delivery>;
  /** The error of the call that showed the transport to be down; null if it isn't. */
  readonly outage: { readonly error: unknown } | null;
}

/** A `transport.publish()` call that threw or timed out, so it is unknown which of its messages were delivered. */
interface Rejection {
  readonly error: unknown;
  /** Whether it took so long that its size may be the cause. */
  readonly isSlow: boolean;
}

export interface BatchParts {
  /** Calls `transport.publish()` once. Never rejects. */
  readonly call: (
    messages: readonly OutgoingMessage[],
  ) => Promise<{ readonly answers: readonly PublishAnswer[]; readonly elapsedMs: number } | Rejection>;
  /**
   * Whether another call may start: the relay isn't stopping, and the call would end within its lease on the messages.
   */
  readonly mayCall: () => boolean;
  /** Whether a rejected single-message call counts against the message even without proof that the transport works. */
  readonly isOwnFailure: (error: unknown) => boolean;
  /** Whether `publish()` returns an error result for a bad message, and so rejects only if a destination is down. */
  readonly rejectsOnlyInOutage: boolean;
  readonly rejections: Rejections;
  readonly size: BatchSize;
  /** From 0 (inclusive) to 1. */
  readonly random: () => number;
}

type Group = readonly OutgoingMessage[];

/**
 * Sends a batch. If the transport rejects it, a single message probes the transport. If the probe is rejected too, it
 * is an outage. Otherwise the batch was too large or contains a bad message, and is sent in smaller and smaller parts.
 */
export async function publishBatch(messages: Group, parts: BatchParts): Promise<Published> {
  const batch = new Batch(messages, parts);
  return { outage: await batch.publish(), deliveries: batch.deliveries };
}

class Batch {
  readonly deliveries: Map<string, Delivery>;
  readonly #parts: BatchParts;
  readonly #queue: Group[];

  constructor(messages: Group, parts: BatchParts) {
    this.deliveries = new Map(messages.map(({ id }) => [id, { was: 'unsent' }]));
    this.#parts = parts;
    this.#queue = [messages];
  }

  /** @returns the cause of an outage, or null */
  async publish(): Promise<Rejection | null> {
    const { mayCall, rejections, rejectsOnlyInOutage } = this.#parts;

    while (this.#queue.length > 0 && mayCall()) {
      const group = this.#next();
      const wasWorking = rejections.isWorking;
      const wasInOutage = rejections.areSeveral;
      const rejection = await this.#send(group);
      if (rejection === null) {
        continue;
      }

      // A bad message can break a connection, but two broken connections in a row are an outage.
      const isDisconnected = !wasWorking && isConnectionError(rejection.error);
      // If the last successful call delivered only to other destinations, this one doesn't count as down: its messages
      // must fail and back off, or they would delay the others.
      const isDown = isDisconnected || (!wasWorking && rejectsOnlyInOutage && rejections.hasJustWorked(group));
      const isSuspect = !isDown && group.every(message => rejections.isSuspect(message));

      if (group.length === 1) {
        if (!isSuspect && !this.#parts.isOwnFailure(rejection.error)) {
          return rejection;
        }
        rejections.blamed(group[0]!);
        this.deliveries.set(group[0]!.id, { was: 'refused', error: rejection.error });
      } else if (classify(rejection.error, 0).kind === 'throttled') {
        // A probe would resend a message before its `Retry-After`.
        group.forEach(({ id }) => this.deliveries.set(id, { was: 'postponed', error: rejection.error as Error }));
      } else if (isSuspect) {
        this.#split(group, rejection);
      } else {
        const outage = await this.#probe(group, rejection, wasInOutage && !isDisconnected);
        if (outage !== null) {
          return outage;
        }
      }
    }

    return null;
  }

  /** Takes the next group, cut to the current batch size, which may have fallen since the group was queued. */
  #next(): Group {
    const group = this.#queue.shift()!;
    const { current } = this.#parts.size;
    if (group.length <= current) {
      return group;
    }

    this.#queue.unshift(group.slice(current));
    return group.slice(0, current);
  }

  async #send(group: Group): Promise<Rejection | null> {
    const { call, rejections, size, rejectsOnlyInOutage } = this.#parts;
    const result = await call(group);

    if ('error' in result) {
      rejections.rejected(group);
      group.forEach(({ id }) => this.deliveries.set(id, { was: 'unknown' }));
      return result;
    }

    const taken = group.filter((_, index) => deliveryOf(result.answers[index]).was === 'taken');
    rejections.answered(group);
    // A broker's transport refuses some messages without asking the broker, as when `write` throws. Taking that for
    // proof that the broker works would count an outage against the healthy messages.
    if (taken.length > 0 || !rejectsOnlyInOutage) {
      rejections.succeeded(taken);
    }
    size.succeeded(group.length, result.elapsedMs);
    result.answers.forEach((answer, index) => this.deliveries.set(group[index]!.id, deliveryOf(answer)));
    return null;
  }

  /**
   * Splits a rejected group. Its parts go to the end of the queue, so that groups that haven't failed don't wait for
   * them.
   */
  #split(group: Group, { isSlow }: Rejection, callSize = group.length): void {
    const partSize = Math.ceil(group.length / (isSlow ? timeoutDivisor : 2));
    if (isSlow) {
      this.#parts.size.tooSlow(callSize);
    }

    this.#parts.rejections.limitGroup(group, partSize);
    this.#queue.push(...slicesOf(group, partSize));
  }

  /** @returns the cause of an outage, or null */
  async #probe(group: Group, rejection: Rejection, isThorough: boolean): Promise<Rejection | null> {
    let outage: Rejection | null = null;

    for (const probe of probesOf(group, isThorough, this.#parts.random)) {
      if (!this.#parts.mayCall()) {
        break;
      }
      outage = await this.#send([probe]);
      if (outage === null) {
        const others = group.filter(message => message !== probe);
        this.#split(others, rejection, group.length);
        return null;
      }
    }

    return outage;
  }
}

/**
 * Picks the messages to send alone as probes: normally one, at random. A lasting outage may really be a batch of mostly
 * bad messages, so a thorough probe adds two that are unlike the first: one with another name or destination, and the
 * smallest.
 */
function probesOf(group: Group, isThorough: boolean, random: () => number): Set<OutgoingMessage> {
  const oneOf = (messages: Group) => messages[Math.floor(random() * messages.length)]!;
  const first = oneOf(group);
  if (!isThorough) {
    return new Set([first]);
  }

  const unlike = group.filter(({ name, destination }) => name !== first.name || destination !== first.destination);
  const smallest = Math.min(...group.map(({ document }) => document.length));

  return new Set([
    first,
    oneOf(unlike.length > 0 ? unlike : group),
    oneOf(group.filter(({ document }) => document.length === smallest)),
  ]);
}

function deliveryOf(answer: PublishAnswer): Delivery {
  return answer === undefined || typeof answer === 'string'
    ? { was: 'taken', receipt: answer ?? null }
    : { was: isUnavailable(answer) ? 'postponed' : 'refused', error: answer };
}

/**
 * The factor by which the batch size falls after a `transport.publish()` call was too slow. The messages of a call that
 * timed out may have been delivered, and are resent as duplicates. To keep such calls rare, the size falls in few,
 * large steps.
 */
const timeoutDivisor = 8;

/**
 * The number of messages per `transport.publish()` call. It adapts to the transport, so that a call takes about half of
 * the outbox relay's `timeout` at most.
 */
export class BatchSize {
  readonly #max: number;
  readonly #targetMs: number;
  #current: number;

  constructor(max: number, timeoutMs: number) {
    this.#max = max;
    this.#targetMs = timeoutMs / 2;
    this.#current = max;
  }

  get current(): number {
    return this.#current;
  }

  /** Shrinks the batch after a call of this size was too slow although the transport works. */
  tooSlow(size: number): void {
    this.#current = Math.min(this.#current, Math.ceil(size / timeoutDivisor));
  }

  succeeded(size: number, elapsedMs: number): void {
    if (size >= this.#current && elapsedMs < this.#targetMs) {
      const growth = Math.min(2, this.#targetMs / elapsedMs);
      this.#current = Math.min(Math.ceil(this.#current * growth), this.#max);
    }
  }

  reset(): void {
    this.#current = this.#max;
  }
}

const codes =
  /^(ECONN(REFUSED|RESET|ABORTED)|E(HOST|NET)(UNREACH|DOWN)|ENOTFOUND|EAI_AGAIN|ETIMEDOUT|EPIPE|UND_ERR_(CONNECT_TIMEOUT|SOCKET))$/;

/** Whether the error, or one of its causes, is a network error of Node or `fetch`. */
export function isConnectionError(error: unknown): boolean {
  return withCauses(error).some(cause => {
    try {
      return codes.test(String((cause as { readonly code?: unknown }).code));
    } catch {
      // A transport may throw anything, including null.
      return false;
    }
  });
}
