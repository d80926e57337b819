import type { Micros } from '../../core/basics/clock.ts';
import type { MessagePosition } from '../../core/contracts/messages.ts';
import type { DeadLetterAccess, StoredMessage } from '../../unit-of-work/broker-call.ts';

const pollMs = 5000;
/** How far each pass reaches back into the previous one, because a letter is stored after its receipt has failed. */
const overlap: Micros = 60_000_000;

/**
 * Requests the replay of the dead letters that another release didn't accept, and this consumer does. Its definitions
 * can't change, so only the first pass reads all of them, and the later ones read what is new. The newest come first.
 */
export class UnacceptedLetters {
  readonly #store: DeadLetterAccess;
  readonly #accepts: (stored: StoredMessage) => boolean;
  /** The requested replays that haven't succeeded here. An older replica may claim one, and refuse it again. */
  readonly #requests = new Map<string, { readonly count: number; readonly nextAt: number }>();
  #pass: { readonly since: Micros; readonly startedAt: Micros; after: MessagePosition | null } | undefined;
  #since: Micros = 0;
  #fullPassAt = Infinity;
  #dueAt = 0;

  constructor(store: DeadLetterAccess, accepts: (stored: StoredMessage) => boolean) {
    this.#store = store;
    this.#accepts = accepts;
  }

  /** When to call `request()`, on the clock of `performance.now()`. */
  get dueAt(): number {
    return this.#dueAt;
  }

  /** Call it when the consumer begins to receive, because it has passed over the letters of others' partitions. */
  restart(): void {
    [this.#pass, this.#fullPassAt, this.#dueAt] = [undefined, 0, 0];
  }

  forget(id: string): void {
    this.#requests.delete(id);
  }

  /** Examines one page, and returns the letters whose replay it has requested. */
  async request(limit: number): Promise<StoredMessage[]> {
    const startedAt = performance.now();
    const pass = (this.#pass ??= this.#newPass());
    const isWanted = (stored: StoredMessage) => this.#accepts(stored) && this.#mayRequest(stored.message.id);
    const { found, next } = await this.#store.replayUnaccepted(pass, isWanted, limit);

    const now = performance.now();
    for (const { message } of found) {
      const count = (this.#requests.get(message.id)?.count ?? 0) + 1;
      this.#requests.set(message.id, { count, nextAt: now + pollMs * 4 ** (count - 1) });
    }
    if (pass !== this.#pass) return found;

    pass.after = next;
    if (next === null) [this.#pass, this.#since] = [undefined, Math.max(pass.startedAt - overlap, 0)];
    // Letters that nobody accepts get a twentieth of the time, to spare the database and the event loop.
    this.#dueAt = now + (next === null ? pollMs : found.length > 0 ? 0 : Math.min(19 * (now - startedAt), pollMs));
    return found;
  }

  #newPass() {
    const isFull = performance.now() >= this.#fullPassAt;
    if (isFull) [this.#since, this.#fullPassAt] = [0, Infinity];

    return { since: this.#since, startedAt: this.#store.now(), after: null };
  }

  /** A letter that keeps coming back waits ever longer, but is never given up. */
  #mayRequest(id: string): boolean {
    const nextAt = this.#requests.get(id)?.nextAt ?? 0;
    if (nextAt <= performance.now()) return true;

    this.#fullPassAt = Math.min(this.#fullPassAt, nextAt);
    return false;
  }
}
