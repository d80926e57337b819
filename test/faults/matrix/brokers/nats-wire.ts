import { framer, type Link, type Wire } from './wire.ts';

/** The `ack_wait` that the server has, so that it never expires in real time, and the default one that clients are told. */
export const realAckWaitNs = 86_400e9;
const ackWaitMs = 30_000;

/** The durable consumer on the server. */
export interface Durable {
  readonly isDeleted: boolean;
  /**
   * How many messages a poll may ask for now. The server may never end a `no_wait` request that competes with another,
   * or that exceeds `max_ack_pending`.
   */
  readonly room: number;
  /** Makes the server redeliver the message with this reply subject after so much virtual time; null: never. */
  redeliverAfter(subject: string, ms: number | null): void;
}

interface Pull {
  readonly subject: string;
  readonly inbox: string;
  left: number;
  /** How many of those the current poll asks for. */
  polled: number;
}

/**
 * Follows a NATS connection, and keeps the server's timers in virtual time: `ack_wait`, the delay of a `nak`, and the expiry and
 * heartbeats of a pull request. For that, an open pull request is passed on as a series of `no_wait` ones.
 */
export class NatsWire implements Wire {
  readonly fromClient = framer(lengthOf, frame => this.#enqueue(() => this.#receiveFromClient(frame)));
  readonly fromServer = framer(lengthOf, frame => this.#receiveFromServer(frame));
  readonly #link: Link;
  readonly #durable: Durable;
  /** The ids of subscriptions, by subject. */
  readonly #subscriptions = new Map<string, string>();
  readonly #awaited = new Set(['INFO']);
  readonly #pulls = new Set<Pull>();
  /** The pull request that the server has. Nothing may overtake it, because its deliveries would then go unseen. */
  #polled: Pull | null = null;
  readonly #queued: Array<() => void> = [];

  constructor(link: Link, durable: Durable) {
    this.#link = link;
    this.#durable = durable;
  }

  get isWaiting(): boolean {
    return this.#awaited.size > 0 || this.#polled !== null;
  }

  get isPolling(): boolean {
    return this.#polled !== null;
  }

  /** Asks the server for messages for each open pull request. */
  poll(): void {
    this.#pulls.forEach(pull => this.#enqueue(() => this.#poll(pull)));
  }

  #enqueue(step?: () => void): void {
    if (step !== undefined) this.#queued.push(step);
    while (this.#polled === null && this.#queued.length > 0) this.#queued.shift()!();
  }

  #receiveFromClient(frame: Buffer): void {
    const [verb = '', subject = '', ...rest] = fieldsOf(frame);
    const inbox = verb.endsWith('PUB') && rest.length > (verb === 'PUB' ? 1 : 2) ? rest[0]! : null;

    if (verb === 'PING') this.#awaited.add('PONG');
    if (verb === 'SUB') this.#subscriptions.set(subject, rest.at(-1)!);
    if (verb === 'UNSUB' && rest.length === 0) this.#unsubscribe(subject);
    if (subject.startsWith('$JS.API.CONSUMER.MSG.NEXT.')) {
      if (!this.#durable.isDeleted) return this.#open(subject, inbox!, bodyOf(frame));
    } else if (subject.startsWith('$JS.ACK.')) {
      const body = bodyOf(frame);
      const delayNs = /^-NAK .*"delay":(\d+)/.exec(body)?.[1];
      if (delayNs !== undefined) return this.#durable.redeliverAfter(subject, Number(delayNs) / 1e6);
      this.#durable.redeliverAfter(subject, body === '+WPI' ? ackWaitMs : null);
    } else if (inbox !== null) {
      this.#awaited.add(inbox);
    }
    this.#link.toServer(frame);
  }

  #receiveFromServer(frame: Buffer): void {
    const [verb = '', subject = '', , reply = ''] = fieldsOf(frame);
    const pull = this.#polled;
    this.#awaited.delete(verb.endsWith('MSG') ? subject : verb);

    if (reply.startsWith('$JS.ACK.')) {
      this.#durable.redeliverAfter(reply, ackWaitMs);
      this.#link.toClient(frame);
      if (pull !== null) pull.left--;
      if (pull !== null && --pull.polled === 0) this.#endPoll(pull, pull.left === 0);
    } else if (subject === pull?.inbox) {
      const isDrained = /^NATS\/1.0 40[48]/.test(bodyOf(frame));
      if (!isDrained) this.#link.toClient(frame);
      this.#endPoll(pull, !isDrained);
    } else {
      const real = `"ack_wait":${realAckWaitNs}`;
      if (frame.includes(real)) frame.write(`"ack_wait":${ackWaitMs * 1e6}`.padEnd(real.length), frame.indexOf(real));
      this.#link.toClient(frame);
    }
  }

  #unsubscribe(id: string): void {
    for (const pull of this.#pulls) {
      if (this.#subscriptions.get(pull.inbox) === id) this.#pulls.delete(pull);
    }
  }

  #open(subject: string, inbox: string, body: string): void {
    const request = JSON.parse(body) as { batch: number; expires?: number; idle_heartbeat?: number };
    const pull = { subject, inbox, left: request.batch, polled: 0 };
    const beat = (ms: number) => {
      this.#link.after(ms, () => this.#sendStatus(pull, '100 Idle Heartbeat') && beat(ms));
    };

    this.#pulls.add(pull);
    if (request.expires) this.#link.after(request.expires / 1e6, () => this.#end(pull, '408 Request Timeout'));
    if (request.idle_heartbeat) beat(request.idle_heartbeat / 1e6);
    this.#poll(pull);
  }

  #poll(pull: Pull): void {
    if (this.#durable.isDeleted) this.#end(pull, '409 Consumer Deleted');
    pull.polled = Math.min(pull.left, this.#durable.room);
    if (!this.#pulls.has(pull) || pull.polled <= 0) return;

    const body = JSON.stringify({ batch: pull.polled, no_wait: true });
    this.#polled = pull;
    this.#link.toServer(`PUB ${pull.subject} ${pull.inbox} ${body.length}\r\n${body}\r\n`);
  }

  #endPoll(pull: Pull, isLast: boolean): void {
    if (isLast) this.#pulls.delete(pull);
    this.#polled = null;
    this.#enqueue();
  }

  #end(pull: Pull, status: string): void {
    this.#sendStatus(pull, `${status}\r\nNats-Pending-Messages: ${pull.left}\r\nNats-Pending-Bytes: 0`);
    this.#pulls.delete(pull);
  }

  /** @returns whether the pull request is still open */
  #sendStatus(pull: Pull, status: string): boolean {
    if (!this.#pulls.has(pull)) return false;

    const id = this.#subscriptions.get(pull.inbox) ?? this.#subscriptions.get(pull.inbox.replace(/[^.]+$/, '*'));
    const headers = `NATS/1.0 ${status}\r\n\r\n`;
    this.#link.toClient(`HMSG ${pull.inbox} ${id} ${headers.length} ${headers.length}\r\n${headers}\r\n`);
    return true;
  }
}

function lengthOf(data: Buffer): number {
  const end = data.indexOf('\r\n');
  if (end < 0) return Infinity;

  const fields = fieldsOf(data);
  return end + 2 + (/^H?(PUB|MSG)$/.test(fields[0]!) ? Number(fields.at(-1)) + 2 : 0);
}

function fieldsOf(frame: Buffer): string[] {
  return frame.toString('utf8', 0, frame.indexOf('\r\n')).trim().split(/ +/);
}

function bodyOf(frame: Buffer): string {
  return frame.toString('utf8', frame.indexOf('\r\n') + 2, frame.length - 2);
}
