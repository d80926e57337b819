/** Bounds memory. Evicting an entry is harmless: the search for the bad message in its batch just starts over. */
const maxEntries = 20_000;

interface Entry {
  /** How many calls had succeeded when the message was rejected. */
  successes: number;
  maxGroup: number;
}

/**
 * Remembers which messages were in `transport.publish()` calls that rejected, to distinguish a bad message from an
 * outage: in an outage, no call succeeds between two rejections of a message. So if an outage returns after a few
 * successful calls, the messages that it rejects again look like bad ones, and each can count one failure.
 */
export class Rejections {
  readonly #entries = new Map<string, Entry>();
  /** The ids of up to two messages that were rejected since the last successful call. */
  readonly #recent = new Set<string>();
  #successes = 0;
  #workingDestinations = new Set<string>();

  /** Whether no call has been rejected since the last successful one. */
  get isWorking(): boolean {
    return this.#recent.size === 0;
  }

  /** Whether more than one message has been rejected since the last successful call. */
  get areSeveral(): boolean {
    return this.#recent.size > 1;
  }

  /** Forgets the messages of a call that returned a result for each. */
  answered(messages: readonly Identified[]): void {
    if (this.#entries.size > 0) {
      messages.forEach(({ id }) => this.#entries.delete(id));
    }
  }

  /** Records a call that showed the transport to work, and the destinations of the messages that it delivered. */
  succeeded(taken: readonly Addressed[]): void {
    this.#successes++;
    this.#recent.clear();
    this.#workingDestinations = new Set(taken.map(destinationOf));
  }

  /** Whether the last successful call delivered to the destination of one of these messages. */
  hasJustWorked(messages: readonly Addressed[]): boolean {
    return messages.some(message => this.#workingDestinations.has(destinationOf(message)));
  }

  rejected(messages: readonly Identified[]): void {
    for (const { id } of messages) {
      if (this.#recent.size < 2) {
        this.#recent.add(id);
      }
      if (!this.#entries.has(id)) {
        this.#entries.set(id, { successes: this.#successes, maxGroup: Infinity });
      }
    }
    for (const id of this.#entries.keys()) {
      if (this.#entries.size <= maxEntries) {
        break;
      }
      this.#entries.delete(id);
    }
  }

  /** Whether another call has succeeded since this message was rejected, so that the message may be the cause. */
  isSuspect({ id }: Identified): boolean {
    return (this.#entries.get(id)?.successes ?? Infinity) < this.#successes;
  }

  /**
   * Call when a failure was counted against this message. `isSuspect()` is then false until another call succeeds, so
   * that a later outage doesn't count against it too.
   */
  blamed({ id }: Identified): void {
    this.#entries.set(id, { successes: this.#successes, maxGroup: 1 });
  }

  /**
   * Limits the size of later calls with these messages, so that the search for a bad one continues when the relay
   * claims them again.
   */
  limitGroup(messages: readonly Identified[], maxGroup: number): void {
    for (const { id } of messages) {
      const entry = this.#entries.get(id);
      if (entry !== undefined) {
        entry.maxGroup = maxGroup;
      }
    }
  }

  /** The largest call that may contain this message; undefined if it was never rejected. */
  maxGroupOf({ id }: Identified): number | undefined {
    return this.#entries.get(id)?.maxGroup;
  }
}

interface Identified {
  readonly id: string;
}

interface Addressed {
  readonly name: string;
  readonly destination: string | null;
}

function destinationOf({ name, destination }: Addressed): string {
  return destination ?? name;
}
