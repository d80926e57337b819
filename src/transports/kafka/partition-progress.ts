import { noTopicId } from './topics.ts';

/** Which log an offset belongs to. A topic that is deleted and created again gets a new id. */
export interface LogId {
  readonly cluster: string;
  /** Empty if it is unknown. */
  readonly topic: string;
}

export interface Commit {
  readonly offset: number;
  readonly metadata: string;
}

/** What a commit says: every record before `end` is finished, except the `unfinished` ones, which ascend. */
export interface Committed {
  readonly log: LogId;
  readonly unfinished: readonly number[];
  readonly end: number;
}

/** The offsets are in base 36, each as the distance from the one before it. The last is the end. */
const metadataPattern = /^mikro-orm-jobs:1:([^:]*):([^:]*):([0-9a-z]+(?:,[0-9a-z]+)*)$/;
/** Kafka's default `offset.metadata.max.bytes` is 4,096. */
const maxMetadataChars = 4000;

/** Returns null for a commit of another client, or of a tool that has changed the offset and kept the metadata. */
export function parseCommit({ offset, metadata = '' }: Partial<Commit>): Committed | null {
  const [, cluster, topic, steps] = metadataPattern.exec(metadata) ?? [];
  if (steps === undefined) return null;

  let sum = 0;
  const offsets = steps.split(',').map(step => (sum += parseInt(step, 36)));
  if (offsets[0] !== offset || !Number.isSafeInteger(sum)) return null;

  // Version 1.4.0 commits the zero UUID for a topic without an id.
  const log = { cluster: cluster!, topic: topic === noTopicId ? '' : topic! };

  return { log, unfinished: offsets.slice(0, -1), end: sum };
}

/**
 * Which records of one assigned partition are unfinished. Kafka commits one offset per partition, so the finished
 * records behind the first unfinished one go into the commit's metadata, and the next owner skips them.
 */
export class PartitionProgress<Item> {
  /** The unfinished records that were read, by ascending offset. */
  readonly open = new Map<number, Item>();
  #next: number | null = null;
  /** The previous owner's unfinished records that are not read yet, descending. */
  #unread: number[];
  /** Up to here, the previous owner has finished all other records. */
  #skipTo: number;
  readonly #start: number;

  constructor(committed: Committed | null) {
    this.#unread = committed?.unfinished.toReversed() ?? [];
    this.#skipTo = committed?.end ?? 0;
    this.#start = committed?.unfinished[0] ?? this.#skipTo;
  }

  /** The offset of the next record, or null before the first fetch. */
  get next(): number | null {
    return this.#next;
  }

  /** Whether Kafka has moved the position back to `offset`, as it does when a log was truncated. */
  isBehind(offset: number): boolean {
    return offset < (this.#next ?? this.#start);
  }

  /**
   * Moves to the offset of the next record. Offsets have gaps, from compaction and transactions. After a move back,
   * the later offsets may belong to other records, so they are neither open nor finished.
   */
  moveTo(offset: number): void {
    if (this.isBehind(offset)) {
      this.forgetCommitted();
      for (const each of this.open.keys()) if (each >= offset) this.open.delete(each);
    }
    while (this.#unread.at(-1)! < offset) this.#unread.pop();
    this.#next = offset;
  }

  /** Skips no more records. A log that ends before the previous owner's position was truncated, and reuses offsets. */
  forgetCommitted(): void {
    this.#unread = [];
    this.#skipTo = 0;
  }

  /** Moves past a record, and returns whether it is unfinished. If so, add it to `open` before the next commit. */
  read(offset: number): boolean {
    this.moveTo(offset);
    const isUnfinished = offset >= this.#skipTo || this.#unread.at(-1) === offset;
    this.moveTo(offset + 1);

    return isUnfinished;
  }

  /** Returns null while the position is unknown. */
  commit({ cluster, topic }: LogId): Commit | null {
    if (this.#next === null) return null;

    const offsets = [...this.open.keys(), ...this.#unread.toReversed(), Math.max(this.#next, this.#skipTo)];
    let metadata = `mikro-orm-jobs:1:${cluster}:${topic}:${offsets[0]!.toString(36)}`;
    // Cutting the list makes its last entry the end, so the records from there on are only read again.
    for (let index = 1; index < offsets.length && metadata.length < maxMetadataChars; index++) {
      metadata += `,${(offsets[index]! - offsets[index - 1]!).toString(36)}`;
    }

    return { offset: offsets[0]!, metadata };
  }
}
