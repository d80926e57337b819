import type { Message } from '../../core/messages/message.ts';
import type { DeliveryHandle } from '../source.ts';

/** A held message, as far as its order is concerned. */
interface Keyed {
  readonly received: {
    readonly message: Message;
    readonly key: string | null;
    readonly partition?: string | undefined;
    readonly isReplay?: boolean;
  };
  readonly handles: readonly DeliveryHandle[];
}

interface KeyOrderParts<Item> {
  /** Makes the item ready for a try. Follow each try with `postpone()` or `delete()`. */
  readonly start: (item: Item, isRetry: boolean) => void;
  /** Counts the messages that a consumer has started and not finished. Null: the inbox is unreachable. Never rejects. */
  readonly countStarted: (messages: readonly Message[]) => Promise<number | null>;
  /** Called after `start` may have been called asynchronously. */
  readonly onChange: () => void;
}

interface Entry<Item> {
  readonly item: Item;
  readonly lineName: string;
  /** `waiting` is for its key, and `postponed` for its retry. */
  state: 'waiting' | 'started' | 'postponed';
  /** The sequence number of its last start, or 0. */
  lastTurn: number;
  /** Whether a competing consumer has held it, so that it may be older than the entries before it. */
  isDisplaced: boolean;
  /** Whether it is a redelivery without a position, and only the inbox can tell if it is displaced. */
  needsCheck: boolean;
  /** Whether it starts regardless of the other entries. */
  isAbandoned: boolean;
}

interface Line<Item> {
  readonly entries: Array<Entry<Item>>;
  /** The one entry that has started in its turn. */
  current: Entry<Item> | null;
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
export class KeyOrder<Item extends Keyed> {
  readonly #parts: KeyOrderParts<Item>;
  readonly #lines = new Map<string, Line<Item>>();
  readonly #entries = new Map<Item, Entry<Item>>();
  /** The lines to check against the inbox, one at a time. */
  readonly #unchecked = new Set<Line<Item>>();
  #isChecking = false;
  #turns = 0;

  constructor(parts: KeyOrderParts<Item>) {
    this.#parts = parts;
  }

  add(item: Item): void {
    const { key, partition } = item.received;
    if (key === null) return this.#parts.start(item, false);

    // Equal keys in two partitions have no order. If one waited for the other, two replicas could block each other.
    const lineName = partition === undefined ? key : `${partition}\0${key}`;
    const line = this.#lines.get(lineName) ?? { entries: [], current: null };
    const entry: Entry<Item> = { item, lineName, state: 'waiting', lastTurn: 0, isDisplaced: false, needsCheck: false, isAbandoned: false }; // prettier-ignore
    this.#lines.set(lineName, line);
    this.#entries.set(item, entry);
    insert(entry, line.entries);
    this.#advance(line);
  }

  /** Whether the item waits for its key. */
  isWaiting(item: Item): boolean {
    return this.#entries.get(item)?.state === 'waiting';
  }

  /** The item waits for its retry. It still blocks the messages that are known to be later. */
  postpone(item: Item): void {
    const entry = this.#entries.get(item);
    if (entry !== undefined) this.#endTurn(entry, 'postponed');
  }

  /** The item's retry is due. */
  resume(item: Item): void {
    const entry = this.#entries.get(item);
    if (entry === undefined) this.#parts.start(item, true);
    else if (entry.isAbandoned) this.#start(entry);
    else this.#endTurn(entry, 'waiting');
  }

  /** Lets an item that waits for its key start now, and at each retry. Returns false if it doesn't wait. */
  abandon(item: Item): boolean {
    const entry = this.#entries.get(item);
    if (entry?.state !== 'waiting') return false;

    entry.isAbandoned = true;
    entry.needsCheck = false;
    this.#start(entry);
    return true;
  }

  delete(item: Item): void {
    const entry = this.#entries.get(item);
    if (entry === undefined) return;

    const line = this.#lineOf(entry);
    this.#entries.delete(item);
    line.entries.splice(line.entries.indexOf(entry), 1);
    if (line.current === entry) line.current = null;

    if (line.entries.length === 0) this.#lines.delete(entry.lineName);
    else this.#advance(line);
  }

  #endTurn(entry: Entry<Item>, state: 'waiting' | 'postponed'): void {
    const line = this.#lineOf(entry);
    entry.state = state;
    if (line.current === entry) line.current = null;
    this.#advance(line);
  }

  #advance(line: Line<Item>): void {
    if (line.entries[0]?.state === 'postponed' && line.entries.some(({ needsCheck }) => needsCheck)) {
      this.#unchecked.add(line);
      if (!this.#isChecking) void this.#checkInbox();
    }
    if (line.current !== null) return;

    line.current = nextOf(line.entries);
    if (line.current !== null) this.#start(line.current);
  }

  #start(entry: Entry<Item>): void {
    const isRetry = entry.lastTurn > 0;
    entry.state = 'started';
    entry.lastTurn = ++this.#turns;
    this.#parts.start(entry.item, isRetry);
  }

  /**
   * A single consumer starts a message only after the previous one of its key has finished. Two that are started and
   * unfinished therefore prove a competing consumer, even if they were redelivered back to back.
   */
  async #checkInbox(): Promise<void> {
    this.#isChecking = true;

    for (const line of this.#unchecked) {
      const entries = line.entries.filter(({ item, isAbandoned }) => !isAbandoned && !item.received.isReplay);
      const started = await this.#parts.countStarted(entries.map(({ item }) => item.received.message));
      this.#unchecked.delete(line);
      // In an outage, the line's next retry repeats the check.
      if (started === null) continue;

      for (const entry of entries) {
        entry.isDisplaced ||= started > 1 && entry.item.handles.some(({ isRedelivery }) => isRedelivery);
        entry.needsCheck = false;
      }
      this.#advance(line);
      this.#parts.onChange();
    }
    this.#isChecking = false;
  }

  #lineOf({ lineName }: Entry<Item>): Line<Item> {
    return this.#lines.get(lineName)!;
  }
}

function insert<Item extends Keyed>(entry: Entry<Item>, entries: Array<Entry<Item>>): void {
  if (entry.item.received.isReplay) return void entries.unshift(entry);

  const handle = entry.item.handles[0]!;
  const { isRedelivery, position } = handle;
  const later =
    isRedelivery && position !== undefined
      ? entries.findIndex(({ item }) => item.handles[0]!.position! > position)
      : -1;

  if (isRedelivery && position === undefined && entries.length > 0) {
    entry.isDisplaced = entries.some(({ item }) => item.handles.some(earlier => wasHeldElsewhere(handle, earlier)));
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
function nextOf<Item>(entries: ReadonlyArray<Entry<Item>>): Entry<Item> | null {
  const first = entries[0];
  if (first === undefined || first.state === 'started') return null;
  if (first.lastTurn === 0) return first;

  const ready = entries.filter(entry => entry.state === 'waiting' && (entry === first || entry.isDisplaced));
  return ready.toSorted((a, b) => a.lastTurn - b.lastTurn)[0] ?? null;
}
