import type { Partition, RawRecord } from './client.ts';

/** A record, or the end that its partition had at this point. */
export type Entry = RawRecord | (Partition & { readonly offset: number });

/** The partitions of a member share this much, up to a limit for each. */
const sharedBytes = 32 * 2 ** 20;
const maxShareBytes = 8 * 2 ** 20;
/** Partitions whose last record exceeded their share take turns to fill this much. */
const oversizedBytes = 24 * 2 ** 20;
/** A record's size is unknown before it arrives. From the first total on, the partitions pause until the second. */
const overflowBytes = 64 * 2 ** 20;
const relievedBytes = 52 * 2 ** 20;
/** Those that were fetched longest ago keep running, because after a pause the client asks for the same ones first. */
const sparedCount = 4;
/** About what the objects of an entry take on the heap. */
const overheadBytes = 320;
const maxPollCount = 500;

/** What was fetched of one assigned partition, and not yet handed to the consumer. */
export class PartitionBuffer {
  readonly entries: Entry[] = [];
  bytes = 0;
  /** The size of the last entry that it received. */
  lastBytes = 0;
  /** The offset at which the client continues, or 0 before the first fetch. */
  next = 0;
  /** Whether the client has paused the partition, and when that last changed. */
  isPaused = false;
  toggledAt = -Infinity;
  /** The sequence numbers of the last entry that it received, and of the last record that it handed over. */
  lastAdded = 0;
  lastTaken = 0;
}

/** Decides which partition hands over the next record, and which ones pause. */
export class Buffers {
  #added = 0;
  #taken = 0;
  #recentBytes = 2 ** 16;
  #isOverflowing = false;

  /** How many records to ask the client for, so that a buffer exceeds its share by about a half at most. */
  pollCount(partitions: number): number {
    return Math.min(Math.ceil(shareOf(partitions) / 2 / this.#recentBytes), maxPollCount);
  }

  add(buffer: PartitionBuffer, entry: Entry): void {
    const { entries } = buffer;
    // After a step back, the log was truncated or replaced, and the later entries no longer exist.
    while (entry.offset < buffer.next && entries.length > 0 && entries.at(-1)!.offset >= entry.offset) {
      buffer.bytes -= bytesOf(entries.pop()!);
    }

    const bytes = (buffer.lastBytes = bytesOf(entry));
    entries.push(entry);
    buffer.bytes += bytes;
    buffer.next = entry.offset + Number(isRecord(entry));
    buffer.lastAdded = ++this.#added;
    this.#recentBytes = Math.max(bytes, 0.9 * this.#recentBytes);
  }

  /**
   * Chooses alternately the partition that has waited longest, so that none starves, and the running one with the fewest
   * entries, so that a short burst passes the backlogs.
   */
  choose(ready: readonly PartitionBuffer[]): PartitionBuffer {
    const isByWait = this.#taken % 2 === 0;
    const rankOf = (it: PartitionBuffer) => (isByWait ? it.lastTaken : it.entries.length * (it.isPaused ? 1e6 : 1));

    return ready.reduce((best, each) => (rankOf(each) < rankOf(best) ? each : best));
  }

  take(buffer: PartitionBuffer): Entry {
    const entry = buffer.entries.shift()!;
    buffer.bytes -= bytesOf(entry);
    if (isRecord(entry)) buffer.lastTaken = ++this.#taken;

    return entry;
  }

  /** Returns the partitions that must pause or resume. */
  dueToggles<T extends { readonly buffer: PartitionBuffer; readonly isOverShare?: boolean }>(all: readonly T[]): T[] {
    const share = shareOf(all.length);
    const total = all.reduce((sum, { buffer }) => sum + buffer.bytes, 0);
    this.#isOverflowing = total >= (this.#isOverflowing ? relievedBytes : overflowBytes);
    // The buffer of a partition with a failing key doesn't drain, so the others must not wait for its room.
    const oversized = all.flatMap(it => (it.buffer.lastBytes > share && !it.isOverShare ? it.buffer : []));
    let room = oversized.reduce((left, it) => left - (it.bytes || (it.isPaused ? 0 : it.lastBytes)), oversizedBytes);
    let spared = 0;
    const isDue = ({ isPaused, bytes, lastBytes }: PartitionBuffer): boolean => {
      if (!isPaused) return (this.#isOverflowing && ++spared > sparedCount) || bytes >= share;

      // A pause discards the partition's running fetch, so it lasts until most of the buffer is free.
      if (bytes >= share / 4 || this.#isOverflowing) return false;
      return lastBytes <= share || (room -= lastBytes) > -lastBytes;
    };

    return [...all].sort((a, b) => a.buffer.lastAdded - b.buffer.lastAdded).filter(({ buffer }) => isDue(buffer));
  }
}

export function isRecord(entry: Entry): entry is RawRecord {
  return 'value' in entry;
}

function shareOf(partitions: number): number {
  return Math.min(sharedBytes / partitions, maxShareBytes);
}

function bytesOf(entry: Entry): number {
  if (!isRecord(entry)) return overheadBytes;

  const { key, value, headers = [] } = entry;
  const ofHeaders = headers.reduce((sum, each) => sum + overheadBytes + (Object.values(each)[0]?.length ?? 0), 0);
  return overheadBytes + (key?.length ?? 0) + (value?.length ?? 0) + ofHeaders;
}
