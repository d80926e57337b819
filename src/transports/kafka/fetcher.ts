import { WakeUp } from '../../core/loops/waiting.ts';
import type { Intake } from '../source.ts';
import type { Assignment, Assignments } from './assignments.ts';
import { nameOf, type ConsumerClient, type KafkaError, type Partition, type RawRecord } from './client.ts';
import { errorCodes } from './error-codes.ts';
import type { KafkaRecord } from './record.ts';

interface FetcherParts {
  readonly client: ConsumerClient;
  readonly intake: Intake<KafkaRecord>;
  readonly assignments: Assignments;
  readonly warn: (text: string) => void;
}

/** The event under which the client's `queue_non_empty_cb` is emitted. */
export const queueNonEmpty = 'queue.nonEmpty';

/** A fatal error, and a client that is closed. librdkafka recovers from all others by itself. */
const fatalCodes = new Set([errorCodes.ERR__FATAL, errorCodes.ERR__STATE]);
const idlePollMs = 500;
/** `queue_non_empty_cb` is undocumented, so the fetcher polls often until it has been called once. */
const unsignalledPollMs = 20;
/**
 * A busy consumer takes one more record with each poll. Pausing instead would discard what librdkafka has fetched ahead,
 * and the partition that it fetches first would starve the others.
 */
const busyPollMs = 2000;
const stuckAfterMs = 2000;

/**
 * Takes from the client as many records as the consumer has room for. It never waits in the client, because that would
 * occupy one of libuv's four threads.
 */
export class Fetcher {
  readonly #parts: FetcherParts;
  readonly #wakeUp = new WakeUp();
  /** The ends of partitions that the running fetch has reached. */
  readonly #ends: Array<Partition & { readonly offset: number }> = [];
  #hasEvents = true;
  #isInterrupted = false;
  #pollMs = unsignalledPollMs;
  #fetchedAt = 0;

  constructor(parts: FetcherParts) {
    this.#parts = parts;
    const { client, intake } = parts;
    client.setDefaultConsumeTimeout(0);
    client.on('partition.eof', (end: Partition & { offset: number }) => this.#ends.push(end));
    client.on(queueNonEmpty, () => {
      this.#hasEvents = true;
      this.#pollMs = idlePollMs;
      this.#wakeUp.notify();
    });
    intake.onChange(() => this.#isReady && this.#wakeUp.notify());
  }

  get #isReady(): boolean {
    return this.#isInterrupted || (this.#hasEvents && this.#parts.intake.freeCapacity() > 0);
  }

  /** Ends the current or next wait. */
  interrupt(): void {
    this.#isInterrupted = true;
    this.#wakeUp.notify();
  }

  /** Resolves when a fetch is due. A busy consumer must still poll, or it would miss rebalances and lose its group. */
  async wait(signal: AbortSignal): Promise<void> {
    while (!this.#isReady && !signal.aborted) {
      const intervalMs = this.#parts.intake.freeCapacity() > 0 ? this.#pollMs : busyPollMs;
      const leftMs = this.#fetchedAt + intervalMs - performance.now();
      if (leftMs <= 0) break;

      this.#wakeUp.clear();
      await this.#wakeUp.wait(Math.min(leftMs, this.#pollMs), signal);
    }
    this.#isInterrupted = false;
  }

  /** @throws the client's error if it is fatal */
  async fetch(): Promise<void> {
    const { client, intake, assignments, warn } = this.#parts;
    const count = intake.freeCapacity();
    this.#pausePartitions(count > 0);
    this.#hasEvents = false;
    const [error, records] = await new Promise<[KafkaError | null, RawRecord[]]>(resolve =>
      client.consume(Math.max(count, 1), (error, records = []) => resolve([error, records])),
    );
    this.#fetchedAt = performance.now();
    if (error && fatalCodes.has(error.code)) throw error;
    if (error) warn(error.message);

    // The client signals only when its queue stops being empty.
    if (error || records.length > 0) this.#hasEvents = true;
    // An end comes before the records that were appended after it.
    const ends = this.#ends.splice(0).filter(end => !records.some(record => isAtOrAfter(record, end)));
    for (const record of records) assignments.receive(record);
    for (const end of ends) assignments.reachEnd(end);
  }

  /** A partition may hold as many waiting records as the consumer has room left, so a failing key leaves room for others. */
  #pausePartitions(hasCapacity: boolean): void {
    const { client, intake, assignments } = this.#parts;
    const { size, maxHeld } = intake.window;
    const { all } = assignments;
    const room = all.reduce((left, { load }) => left - load, maxHeld);
    let stuck: Assignment | undefined;

    for (const each of all) {
      const waiting = each.load - size;
      const isOverShare = waiting > 0 && waiting >= (each.isPaused ? room / 2 : room);
      const mustPause = isOverShare || room <= 0;
      if (mustPause && each.load > 0 && performance.now() - each.answeredAt > stuckAfterMs) stuck ??= each;
      if (each.isPaused === mustPause) continue;

      each.isPaused = !each.isPaused;
      client[each.isPaused ? 'pause' : 'resume']([{ topic: each.topic, partition: each.partition }]);
    }
    // While all slots are busy, it is just a backlog.
    if (stuck !== undefined && !hasCapacity) return;

    intake.setFull(stuck ? `too many records of partition ${nameOf(stuck)} wait for a retry or their key` : null);
  }
}

function isAtOrAfter(record: RawRecord, { topic, partition, offset }: Partition & { offset: number }): boolean {
  return record.offset >= offset && record.partition === partition && record.topic === topic;
}
