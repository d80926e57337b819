import { maxBatchBytes } from '../../core/job/batching.ts';

/** Messages with the same handler and group can share a transaction. */
export interface BatchMembership {
  /** Compared by identity. */
  readonly handler: { readonly size: number };
  readonly group: string;
  readonly bytes: number;
}

export interface Batch<Member> extends BatchMembership {
  readonly members: Member[];
  readonly createdAt: number;
  bytes: number;
}

/** While fewer batches than this run or wait for a slot, one that isn't full is ready at once. */
const eagerBatches = 2;
/** Otherwise each member after the first defers it by 1 ms, up to this limit. */
const longestDeferralMs = 50;

/**
 * Collects a consumer's ready messages into batches. A batch accepts members until it is full or starts.
 *
 * A backlog arrives in many small reads from the socket, and each would take a free slot as a tiny batch. A busy
 * consumer therefore defers a batch for as long as it grows quickly. A lone message is never deferred.
 */
export class BatchCollector<Member> {
  readonly #onReady: (batch: Batch<Member>) => void;
  readonly #onChange: () => void;
  /** The batches that accept members, by handler and group. */
  readonly #open = new Map<object, Map<string, Batch<Member>>>();
  /** The batches that haven't been passed to `onReady`, oldest first. */
  readonly #deferred = new Set<Batch<Member>>();
  #active = 0;
  #members = 0;
  #immediate: NodeJS.Immediate | undefined;
  #timer: NodeJS.Timeout | undefined;
  #isStopped = false;

  /**
   * @param onReady queues a batch for a slot. Call `close()` when it starts, and `end()` when it has run
   * @param onChange called after batches may have become ready outside `add()`
   */
  constructor(onReady: (batch: Batch<Member>) => void, onChange: () => void) {
    this.#onReady = onReady;
    this.#onChange = onChange;
  }

  /** How many batches run or wait for a slot. */
  get active(): number {
    return this.#active;
  }

  /** The number of members in all batches that haven't ended. */
  get members(): number {
    return this.#members;
  }

  add(member: Member, membership: BatchMembership): void {
    const batch = this.#batchFor(membership);
    batch.members.push(member);
    batch.bytes += membership.bytes;
    this.#members++;
    if (batch.members.length >= batch.handler.size) this.close(batch);
  }

  /** Accepts no more members for the batch, and makes it ready. */
  close(batch: Batch<Member>): void {
    const groups = this.#open.get(batch.handler)!;
    if (groups.get(batch.group) === batch) groups.delete(batch.group);
    this.#makeReady(batch);
  }

  end(batch: Batch<Member>): void {
    this.#active--;
    this.#members -= batch.members.length;
    this.#scheduleCheck();
  }

  stop(): void {
    this.#isStopped = true;
    clearImmediate(this.#immediate);
    clearTimeout(this.#timer);
  }

  #batchFor({ handler, group, bytes }: BatchMembership): Batch<Member> {
    const groups = this.#open.get(handler) ?? new Map<string, Batch<Member>>();
    const open = groups.get(group);
    if (open !== undefined) {
      if (open.bytes + bytes <= maxBatchBytes) return open;
      this.close(open);
    }

    const batch: Batch<Member> = { handler, group, members: [], bytes: 0, createdAt: performance.now() };
    this.#open.set(handler, groups.set(group, batch));
    this.#deferred.add(batch);
    this.#scheduleCheck();
    return batch;
  }

  /** An immediate runs after the event loop has read the deliveries that are already in the socket. */
  #scheduleCheck(): void {
    if (this.#deferred.size > 0 && !this.#isStopped) this.#immediate ??= setImmediate(() => this.#makeDueReady());
  }

  #makeDueReady(): void {
    this.#immediate = undefined;
    clearTimeout(this.#timer);
    const now = performance.now();
    let nextMs = Infinity;

    for (const batch of this.#deferred) {
      const dueMs = batch.createdAt + Math.min(batch.members.length - 1, longestDeferralMs) - now;
      if (this.#active < eagerBatches || dueMs <= 0) this.#makeReady(batch);
      else nextMs = Math.min(nextMs, dueMs);
    }
    if (this.#deferred.size > 0) this.#timer = setTimeout(() => this.#scheduleCheck(), Math.ceil(nextMs));
    this.#onChange();
  }

  #makeReady(batch: Batch<Member>): void {
    if (this.#deferred.delete(batch)) {
      this.#active++;
      this.#onReady(batch);
    }
  }
}
