import type { Message } from '../../core/messages/message.ts';
import type { DeliveryHandle } from '../source.ts';
import type { HeldMessage } from './held-message.ts';

interface KeyOrderParts {
  /** Makes the message `batched` or `ready`. Follow each try with `endTurn()` or `delete()`. */
  readonly start: (held: HeldMessage, isRetry: boolean) => void;
  /** Counts the messages that a consumer has started and not finished. Null: the inbox is unreachable. Never rejects. */
  readonly countStarted: (messages: readonly Message[]) => Promise<number | null>;
  /** Called after `start` may have been called asynchronously. */
  readonly onChange: () => void;
}

interface Entry {
  readonly held: HeldMessage;
  readonly lineName: string;
  /** The sequence number of its last start, or 0. */
  lastTurn: number;
  /** Whether a competing consumer has held it, so that it may be older than the entries before it. */
  isDisplaced: boolean;
  /** Whether it is a redelivery without a position, and only the inbox can tell if it is displaced. */
  needsCheck: boolean;
  /** Whether it starts regardless of the other entries. */
  isAbandoned: boolean;
}

interface Line {
  readonly entries: Entry[];
  /** The one entry that has started in its turn. */
  current: Entry | null;
}

/**
 * Starts the messages of each ordering key one at a time, in order of arrival. A message without a key waits for none.
 *
 * A competing consumer that stops returns its messages, which then arrive behind later ones. A later one may fail until
 * the older one has run, so it must not block it:
 *
 * - A redelivery with a position (NATS) is sorted in.
 * - RabbitMQ has no positions. A redelivery that is proven to come from a competing consumer takes turns with the
 *   messages before it, while those wait for a retry. A single active consumer never sees such a proof.
 *
 * A replayed dead letter goes first, once the running try has ended: the waiting messages often fail for lack of it.
 */
export class KeyOrder {
  readonly #parts: KeyOrderParts;
  readonly #lines = new Map<string, Line>();
  readonly #entries = new Map<HeldMessage, Entry>();
  /** The lines to check against the inbox, one at a time. */
  readonly #unchecked = new Set<Line>();
  #isChecking = false;
  #turns = 0;

  constructor(parts: KeyOrderParts) {
    this.#parts = parts;
  }

  add(held: HeldMessage): void {
    const { key, partition } = held.received;
    if (key === null) return this.#parts.start(held, false);

    // Equal keys in two partitions have no order. If one waited for the other, two replicas could block each other.
    const lineName = partition === undefined ? key : `${partition}\0${key}`;
    const line = this.#lines.get(lineName) ?? { entries: [], current: null };
    const entry: Entry = { held, lineName, lastTurn: 0, isDisplaced: false, needsCheck: false, isAbandoned: false };
    this.#lines.set(lineName, line);
    this.#entries.set(held, entry);
    insert(entry, line.entries);
    this.#advance(line);
  }

  /** Call it when the message is `postponed`. It still blocks the messages that are known to be later. */
  endTurn(held: HeldMessage): void {
    const entry = this.#entries.get(held);
    if (entry !== undefined) this.#endTurn(entry);
  }

  /** Call it when the message is `waiting` again, because its retry is due. */
  resume(held: HeldMessage): void {
    const entry = this.#entries.get(held);
    if (entry === undefined) this.#parts.start(held, true);
    else if (entry.isAbandoned) this.#start(entry);
    else this.#endTurn(entry);
  }

  /** Lets a message that waits for its key start now, and at each retry. Returns false if it doesn't wait. */
  abandon(held: HeldMessage): boolean {
    const entry = this.#entries.get(held);
    if (entry?.held.state !== 'waiting') return false;

    entry.isAbandoned = true;
    entry.needsCheck = false;
    this.#start(entry);
    return true;
  }

  delete(held: HeldMessage): void {
    const entry = this.#entries.get(held);
    if (entry === undefined) return;

    const line = this.#lineOf(entry);
    this.#entries.delete(held);
    line.entries.splice(line.entries.indexOf(entry), 1);
    if (line.current === entry) line.current = null;

    if (line.entries.length === 0) this.#lines.delete(entry.lineName);
    else this.#advance(line);
  }

  #endTurn(entry: Entry): void {
    const line = this.#lineOf(entry);
    if (line.current === entry) line.current = null;
    this.#advance(line);
  }

  #advance(line: Line): void {
    if (line.entries[0]?.held.state === 'postponed' && line.entries.some(({ needsCheck }) => needsCheck)) {
      this.#unchecked.add(line);
      if (!this.#isChecking) void this.#checkInbox();
    }
    if (line.current !== null) return;

    line.current = nextOf(line.entries);
    if (line.current !== null) this.#start(line.current);
  }

  #start(entry: Entry): void {
    const isRetry = entry.lastTurn > 0;
    entry.lastTurn = ++this.#turns;
    this.#parts.start(entry.held, isRetry);
  }

  /**
   * A single consumer starts a message only after the previous one of its key has finished. Two that are started and
   * unfinished therefore prove a competing consumer, even if they were redelivered back to back.
   */
  async #checkInbox(): Promise<void> {
    this.#isChecking = true;

    for (const line of this.#unchecked) {
      const entries = line.entries.filter(({ held, isAbandoned }) => !isAbandoned && !held.received.isReplay);
      const started = await this.#parts.countStarted(entries.map(({ held }) => held.received.message));
      this.#unchecked.delete(line);
      // In an outage, the line's next retry repeats the check.
      if (started === null) continue;

      for (const entry of entries) {
        entry.isDisplaced ||= started > 1 && entry.held.handles.some(({ isRedelivery }) => isRedelivery);
        entry.needsCheck = false;
      }
      this.#advance(line);
      this.#parts.onChange();
    }
    this.#isChecking = false;
  }

  #lineOf({ lineName }: Entry): Line {
    return this.#lines.get(lineName)!;
  }
}

function insert(entry: Entry, entries: Entry[]): void {
  if (entry.held.received.isReplay) return void entries.unshift(entry);

  const handle = entry.held.handles[0]!;
  const { isRedelivery, position } = handle;
  const later =
    isRedelivery && position !== undefined
      ? entries.findIndex(({ held }) => held.handles[0]!.position! > position)
      : -1;

  if (isRedelivery && position === undefined && entries.length > 0) {
    entry.isDisplaced = entries.some(({ held }) => held.handles.some(earlier => wasHeldElsewhere(handle, earlier)));
    entry.needsCheck = !entry.isDisplaced;
  }
  entries.splice(later === -1 ? entries.length : later, 0, entry);
}

/**
 * A single consumer gets all returned messages before any first delivery. A delivery that is no longer open proves
 * nothing, because it may belong to another connection.
 *
 * The queue's delivery counts are no proof: a duplicate or a republished dead letter has a count of its own.
 */
function wasHeldElsewhere({ firstDeliveriesBefore = 0 }: DeliveryHandle, earlier: DeliveryHandle): boolean {
  return earlier.isOpen && firstDeliveriesBefore > (earlier.firstDeliveriesBefore ?? Infinity);
}

/** Of the first entry and the displaced ones, the one whose last turn is longest ago, so that none starves. */
function nextOf(entries: readonly Entry[]): Entry | null {
  const first = entries[0];
  if (first === undefined || first.held.isStarted) return null;
  if (first.lastTurn === 0) return first;

  const ready = entries.filter(entry => entry.held.state === 'waiting' && (entry === first || entry.isDisplaced));
  return ready.toSorted((a, b) => a.lastTurn - b.lastTurn)[0] ?? null;
}
