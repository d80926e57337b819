import type { Assignments } from './assignments.ts';
import {
  committed,
  concurrencyLimit,
  inBackground,
  requestTimeoutMs,
  type ConsumerClient,
  type KafkaError,
  type Partition,
} from './client.ts';

interface CommitterParts {
  readonly client: ConsumerClient;
  readonly assignments: Assignments;
  /** What to ask the coordinator about while the member has no partition. */
  readonly anyPartition: Partition;
  readonly warn: (text: string) => void;
}

const commitEveryMs = 1000;
/** With a distant coordinator, commits are rarer, so that they occupy one of libuv's threads for at most this share. */
const maxBusyShare = 0.05;
/** A request stays queued after its timeout, and delays the heartbeats. So a slow coordinator soon gets more time. */
const missesOfSlow = 2;
const slowTimeoutMs = 16_000;

/**
 * Sends a member's commits, each only after the group's coordinator has answered another request. librdkafka retries an
 * unanswered commit for as long as the coordinator is unreachable, and can't close the client meanwhile.
 */
export class Committer {
  readonly #parts: CommitterParts;
  readonly #timer: NodeJS.Timeout;
  /** The requests run one at a time. Each occupies one of libuv's threads. */
  readonly #oneAtATime = concurrencyLimit(1);
  #running = 0;
  #misses = 0;
  #restsUntil = 0;
  #timeoutMs = requestTimeoutMs;
  #isUnanswered = false;
  #isQueued = false;
  #isStopped = false;

  constructor(parts: CommitterParts) {
    this.#parts = parts;
    // After a miss, `repeat()` tries again.
    const isDue = () => this.#misses === 0 && performance.now() >= this.#restsUntil && parts.assignments.hasUncommitted;
    this.#timer = setInterval(() => isDue() && this.#commitInBackground(false), commitEveryMs);
  }

  /** Whether a commit was sent, and the coordinator has answered nothing since. */
  get isUnanswered(): boolean {
    return this.#isUnanswered;
  }

  /**
   * Commits unchanged offsets too, because a failed commit is only logged. Call it while the member is in its group.
   *
   * @param isAlive whether the coordinator has just sent anything. `process.exit()` would wait out a silent one's timeout
   */
  repeat(isAlive: boolean): void {
    if (this.#parts.assignments.all.length === 0) return;

    if (this.#misses >= missesOfSlow && isAlive) {
      this.#timeoutMs = slowTimeoutMs;
      this.#parts.warn("Could not commit offsets: the group's coordinator didn't answer in time.");
    }
    this.#commitInBackground(true);
  }

  /** Resolves with whether the coordinator answers. Call it before the member gives up partitions. */
  commit(includesUnchanged = true): Promise<boolean> {
    const { client, assignments } = this.#parts;

    return this.#inTurn(async () => {
      const beganAt = performance.now();
      const isAnswered = await this.#ping();
      if (!isAnswered || assignments.all.length === 0 || client.assignmentLost()) return isAnswered;

      assignments.commit(includesUnchanged ? assignments.all : undefined);
      this.#isUnanswered = true;
      const isCommitted = await this.#ping();
      this.#restsUntil = beganAt + (performance.now() - beganAt) / maxBusyShare;
      return isCommitted;
    });
  }

  /** Resolves with whether the coordinator answers. It does so in order, so it has then answered all earlier requests. */
  ping(): Promise<boolean> {
    return this.#inTurn(() => this.#ping());
  }

  /** Ends the periodic commits. */
  stop(): void {
    this.#isStopped = true;
    this.#timeoutMs = Math.min(this.#timeoutMs, slowTimeoutMs / 2);
    clearInterval(this.#timer);
  }

  #commitInBackground(includesUnchanged: boolean): void {
    if (this.#running > 0 || this.#isQueued) return;

    this.#isQueued = true;
    void inBackground(async () => {
      this.#isQueued = false;
      if (!this.#isStopped) await this.commit(includesUnchanged);
    });
  }

  async #ping(): Promise<boolean> {
    const { client, assignments, anyPartition } = this.#parts;
    const { all } = assignments;
    const withoutId = all.filter(({ topicId }) => topicId === '');
    const asked = withoutId.length > 0 ? withoutId : [all[0] ?? anyPartition];
    const sentAt = performance.now();
    try {
      assignments.checkCommits(await committed(client, asked, this.#timeoutMs));
    } catch (error) {
      // A broker's error is an answer too. The client's own have negative codes.
      if (!((error as KafkaError).code > 0)) {
        this.#misses++;
        return false;
      }
    }
    if (performance.now() - sentAt < requestTimeoutMs / 2) this.#timeoutMs = requestTimeoutMs;
    this.#misses = 0;
    this.#isUnanswered = false;

    return true;
  }

  async #inTurn(request: () => Promise<boolean>): Promise<boolean> {
    this.#running++;
    const isAnswered = await this.#oneAtATime(request).catch(() => false);
    this.#running--;

    return isAnswered;
  }
}
