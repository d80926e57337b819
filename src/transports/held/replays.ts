import { nextTurn, settlesWithin, WakeUp, withTimeout } from '../../core/loops/waiting.ts';
import { replayTiming } from '../../core/messages/replay-timing.ts';
import type { Claimed, DeadLetterAccess, Envelope } from '../../unit-of-work/broker-call.ts';
import type { Answer, DeliveryHandle } from '../source.ts';
import type { ConsumerStatus } from './consumer-status.ts';
import type { KeyLocks } from './key-locks.ts';

interface ReplaysParts {
  readonly store: DeadLetterAccess;
  readonly locks: KeyLocks | undefined;
  readonly held: { readonly hasBacklog: boolean };
  readonly concurrency: number;
  readonly status: ConsumerStatus;
  readonly take: (envelope: Envelope, handle: DeliveryHandle) => void;
}

const { pollMs, lingerMs } = replayTiming;
const longestPauseMs = 60_000;
/** The pause between scans while the announcement lingers, because a key's replays may alternate between two sources. */
const shortPollMs = 250;
const sweepMs = 3_600_000;
const stepTimeoutMs = 60_000;
const returnTimeoutMs = 3000;
/** One statement has a subquery for each claim, and SQLite allows 500. */
const maxClaims = 200;

/**
 * Delivers the stored dead letters that an operator has replayed, like a broker would. One loop sends all statements,
 * each for many messages: it writes the answers, renews the open claims, and claims more.
 */
export class Replays {
  readonly #parts: ReplaysParts;
  readonly #wakeUp = new WakeUp();
  /** The unanswered claims, by message id. */
  readonly #open = new Map<string, Claimed>();
  /** The answers that aren't written yet. They outlast an outage. */
  readonly #answers = new Map<Claimed, Answer>();
  /** The keys whose next message may be due. */
  readonly #freedKeys = new Set<string>();
  /** The next scan is due at `#scanAt`, or while the announcement lingers already at `#earlyScanAt`. */
  #scanAt = 0;
  #earlyScanAt = 0;
  /** How long the current scan has spent on blocked messages. */
  #blockedMs = 0;
  /** Whether the current scan, and the last complete one, have passed ordered replays that wait for the notice. */
  #hasPassed = false;
  #isWaiting = false;
  #lingerUntil = 0;
  #renewAt = 0;
  #sweepAt = 0;

  constructor(parts: ReplaysParts) {
    this.#parts = parts;
  }

  /** Claims until `stopping` is aborted, and renews until `drained` resolves. Never rejects. */
  async run(stopping: AbortSignal, drained: Promise<unknown>): Promise<void> {
    const ended = new AbortController();
    const loop = this.#loop(stopping, ended.signal);
    await drained;
    ended.abort();

    const returned = loop.then(() => this.#returnClaims());
    await settlesWithin(returned, returnTimeoutMs);
  }

  scanNow(): void {
    this.#scanAt = 0;
    this.#wakeUp.notify();
  }

  async #loop(stopping: AbortSignal, ended: AbortSignal): Promise<void> {
    let hasFailed = false;

    while (!ended.aborted) {
      this.#wakeUp.clear();
      try {
        await withTimeout(stepTimeoutMs, 'The database did not answer.', () => this.#step(stopping));
        hasFailed = false;
      } catch (error) {
        if (!hasFailed) this.#parts.status.replaysFailed(error);
        hasFailed = true;
      }
      // SQLite is synchronous: yield to the event loop.
      await nextTurn();
      await this.#wakeUp.wait(hasFailed ? Math.min(pollMs, this.#renewEveryMs) : this.#idleMs(stopping), ended);
    }
  }

  get #renewEveryMs(): number {
    return this.#parts.store.leaseMs / 3;
  }

  /** How many claims it holds at most. A backlog of live messages keeps most of the slots. */
  get #window(): number {
    const { concurrency, held } = this.#parts;
    return Math.min(held.hasBacklog ? Math.max(Math.ceil(concurrency / 5), 2) : 2 * concurrency, maxClaims);
  }

  /** Waiting until half of the window is free lets more messages share each statement. */
  get #hasRoom(): boolean {
    return this.#open.size <= this.#window / 2;
  }

  get #noticeLeftMs(): number {
    return this.#parts.locks?.noticeLeftMs ?? 0;
  }

  get #nextScanAt(): number {
    return this.#earlyScanAt < this.#lingerUntil ? Math.min(this.#earlyScanAt, this.#scanAt) : this.#scanAt;
  }

  get #needsAnnouncement(): boolean {
    const isExpected = this.#hasPassed || this.#isWaiting || performance.now() < this.#lingerUntil;
    const claims = [...this.#open.values(), ...this.#answers.keys()];

    return isExpected || this.#freedKeys.size > 0 || claims.some(({ key }) => key !== null);
  }

  #idleMs(stopping: AbortSignal): number {
    const canClaim = this.#hasRoom && !stopping.aborted;
    const claimAt = this.#freedKeys.size > 0 ? 0 : this.#nextScanAt;
    const dueAt = Math.min(canClaim ? claimAt : Infinity, this.#open.size > 0 ? this.#renewAt : Infinity);

    return Math.min(Math.max(Math.ceil(dueAt - performance.now()), 0), pollMs);
  }

  async #step(stopping: AbortSignal): Promise<void> {
    const { store } = this.#parts;
    await this.#writeAnswers();

    if (this.#open.size === 0 || performance.now() >= this.#renewAt) {
      const renewAt = performance.now() + this.#renewEveryMs;
      await store.renew([...this.#open.keys()]);
      this.#renewAt = renewAt;
    }
    if (performance.now() >= this.#sweepAt && !stopping.aborted) {
      await store.sweep();
      this.#sweepAt = performance.now() + sweepMs;
    }
    if (this.#hasRoom && !stopping.aborted) await this.#claim();
    if (!this.#needsAnnouncement) await this.#parts.locks?.withdraw();
  }

  async #writeAnswers(): Promise<void> {
    const { store } = this.#parts;
    const answers = [...this.#answers];
    const idsWith = (kind: Answer['kind']) => answers.flatMap(([{ id }, answer]) => (answer.kind === kind ? id : []));

    await store.delete(idsWith('ack'));
    await store.abandon(idsWith('reject'));
    for (const [claimed, answer] of answers) {
      if (answer.kind === 'requeue') await store.requeue([claimed.id], answer.afterMs);
      this.#answers.delete(claimed);
      if (claimed.key !== null) this.#freedKeys.add(claimed.key);
    }
  }

  async #claim(): Promise<void> {
    const { store } = this.#parts;
    const room = this.#window - this.#open.size;
    // After an outage, a scan finds their replays again.
    if (this.#noticeLeftMs > 0) this.#freedKeys.clear();
    // A due scan gets half of the room, so that keys with long backlogs don't starve the others.
    const isScanDue = performance.now() >= this.#nextScanAt;
    const keys = [...this.#freedKeys].slice(0, isScanDue ? Math.floor(room / 2) : room);
    const { ids, hasMore } = await store.nextOf(keys);
    if (hasMore) this.#lingerUntil = performance.now() + lingerMs;
    keys.forEach(key => this.#freedKeys.delete(key));

    if (isScanDue) ids.push(...(await this.#scan(room - ids.length)));
    // An own claim can expire or be replayed again. All have the same token, so its late answer would end the new one.
    const own = new Set([...this.#open.values(), ...this.#answers.keys()].map(({ id }) => id));
    const claimed = await store.claim([...new Set(ids)].filter(id => !own.has(id)));
    claimed.forEach(each => this.#deliver(each));
  }

  async #scan(limit: number): Promise<string[]> {
    const { store, locks } = this.#parts;
    const startedAt = performance.now();
    const withOrdered = this.#noticeLeftMs === 0;
    const { ids, hasMore, hasOrdered } = await store.scan(limit, withOrdered);
    if (hasMore && ids.length === 0) this.#blockedMs += performance.now() - startedAt;
    if (hasMore && hasOrdered && withOrdered) this.#lingerUntil = performance.now() + lingerMs;
    if (hasOrdered && !withOrdered) {
      this.#hasPassed = true;
      await locks!.announce();
    }

    if (hasMore) this.#scanAt = 0;
    else this.#endScan();
    return ids;
  }

  /** After a pass through a long blocked backlog, it pauses for ten times as long, to spare the database. */
  #endScan(): void {
    const now = performance.now();
    const restMs = Math.min(10 * this.#blockedMs, longestPauseMs);
    this.#isWaiting = this.#hasPassed;
    this.#hasPassed = false;
    this.#blockedMs = 0;

    this.#scanAt = now + (this.#isWaiting ? Math.min(this.#noticeLeftMs, pollMs) : Math.max(restMs, pollMs));
    this.#earlyScanAt = now + Math.max(restMs, shortPollMs);
  }

  #deliver(claimed: Claimed): void {
    this.#open.set(claimed.id, claimed);
    switch (claimed.turn) {
      case 'next':
        return this.#parts.take(claimed.envelope, this.#handleOf(claimed));
      case 'done':
        return this.#answer(claimed, { kind: 'ack' });
      case 'blocked':
        // Without a delay, so that the other replay's consumer finds it due when it continues the key.
        return this.#answer(claimed, { kind: 'requeue', afterMs: 0 });
      case 'undecodable':
        this.#parts.status.rejected(claimed.id, claimed.error);
        return this.#answer(claimed, { kind: 'reject' });
    }
  }

  #handleOf(claimed: Claimed): DeliveryHandle {
    const open = this.#open;

    return {
      get isOpen() {
        return open.get(claimed.id) === claimed;
      },
      // Like retries, replays get at most half of the concurrency slots.
      isRedelivery: true,
      canDelay: true,
      isNearLimit: false,
      isLast: false,
      answer: answer => this.#answer(claimed, answer),
    };
  }

  #answer(claimed: Claimed, answer: Answer): void {
    if (this.#open.get(claimed.id) !== claimed) return;

    this.#open.delete(claimed.id);
    this.#answers.set(claimed, answer);
    if (this.#hasRoom) this.#wakeUp.notify();
  }

  /** Returns the unfinished replays, so that another process needn't wait for their claims to expire. */
  async #returnClaims(): Promise<void> {
    await this.#writeAnswers();
    await this.#parts.store.requeue([...this.#open.keys()], 0);
    await this.#parts.locks?.withdraw();
  }
}
