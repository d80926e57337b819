import { sleep, withTimeout } from '../../core/loops/waiting.ts';
import { replayTiming } from '../../core/messages/replay-timing.ts';
import type { AnnouncementAccess, DeadLetterAccess, Envelope, KeyLocking } from '../../unit-of-work/broker-call.ts';
import type { ConsumerStatus } from './consumer-status.ts';

interface KeyLocksParts {
  readonly store: Pick<DeadLetterAccess, 'leaseMs' | 'noticeMs'>;
  readonly announcements: AnnouncementAccess;
  readonly status: ConsumerStatus;
  readonly stopping: AbortSignal;
}

/** The times in this file are those of the process's monotonic clock. */
interface Announcement {
  readonly id: string;
  readonly noticeEndsAt: number;
  renewedAt: number;
}

/** The tries of one key that have found it locked, one after the other. */
interface Wait {
  readonly since: number;
  lastAt: number;
  isReported?: true;
}

const { pollMs, trustMs, commitByMs, freshMs } = replayTiming;
const pollTimeoutMs = 60_000;
/** Longer than a try's wait for a lock on MySQL. A message without a try for this long has left this process. */
const forgetWaitMs = 70_000;

/**
 * Keeps a replay apart from the live messages of its key. They may run in different processes, so both lock the key in
 * their transactions.
 *
 * The lock costs two statements, so live messages take it only while a replay can run. A replica announces its ordered
 * replays in the database, and starts them after a notice, in which the polls of all other replicas find the
 * announcement. A try that began without the lock and outlasts the notice is rolled back, and runs again with the lock.
 */
export class KeyLocks {
  readonly #parts: KeyLocksParts;
  /** The tries without a lock. Each poll that finds no announcement extends their time, unless it has passed. */
  readonly #unlocked = new Set<{ commitBy: number }>();
  /** A callback that delays the polls itself would otherwise be rolled back forever. */
  readonly #rolledBack = new WeakSet<Envelope['message']>();
  readonly #waits = new Map<string, Wait>();
  /** The names of the messages whose transactions can't have a lock. They run without one until the replays end. */
  readonly #namesWithoutLock = new Set<string>();
  #own: Announcement | undefined;
  /** When the last poll began that found no announcement. */
  #quietAt = -Infinity;
  #isAnnounced = false;
  #hasWarnedOfEntities = false;

  constructor(parts: KeyLocksParts) {
    this.#parts = parts;
  }

  /** How long until ordered replays may start: 0 if they may, and Infinity without a valid announcement. */
  get noticeLeftMs(): number {
    const now = performance.now();
    const own = this.#own;

    return own !== undefined && now < own.renewedAt + freshMs ? Math.max(own.noticeEndsAt - now, 0) : Infinity;
  }

  get #isQuiet(): boolean {
    return !this.#isAnnounced && this.#own === undefined && performance.now() < this.#quietAt + trustMs;
  }

  /** Polls, and renews this replica's announcement, until `ended` is aborted. Never rejects. */
  async run(ended: AbortSignal): Promise<void> {
    const step = () => this.poll().then(() => this.#renew());
    await sleep(pollMs, ended);

    while (!ended.aborted) {
      const beganAt = performance.now();
      // After a failure, live messages lock and replays wait. `Replays` logs the outage.
      await withTimeout(pollTimeoutMs, 'The database did not answer.', step).catch(() => {});
      await sleep(Math.max(beganAt + pollMs - performance.now(), 0), ended);
    }
  }

  async poll(): Promise<void> {
    const { announcements, store } = this.#parts;
    const beganAt = performance.now();
    const isAnnounced = await announcements.exist(beganAt, freshMs + store.leaseMs);
    // The answer to a poll that has timed out is outdated.
    if (performance.now() - beganAt >= pollTimeoutMs) return;

    this.#isAnnounced = isAnnounced;
    for (const [key, { lastAt }] of this.#waits) {
      if (!isAnnounced || beganAt > lastAt + forgetWaitMs) this.#endWait(key);
    }
    if (!isAnnounced) {
      // After a longer gap, an announcement may have come and gone.
      for (const each of this.#unlocked) if (performance.now() < each.commitBy) each.commitBy = beganAt + commitByMs;
      this.#quietAt = beganAt;
      this.#namesWithoutLock.clear();
      this.#hasWarnedOfEntities = false;
    }
  }

  /** Begins the notice, unless this replica has an announcement. */
  async announce(): Promise<void> {
    if (this.#own !== undefined) return;

    const renewedAt = performance.now();
    const id = await this.#parts.announcements.add();
    this.#own = { id, renewedAt, noticeEndsAt: performance.now() + this.#parts.store.noticeMs };
  }

  /** Call it only while no ordered replay runs here. If it fails, the announcement expires. */
  async withdraw(): Promise<void> {
    const own = this.#own;
    this.#own = undefined;
    if (own !== undefined) await this.#parts.announcements.delete(own.id);
  }

  /** Runs a try of live messages, whose transaction locks their keys if a replay can run. */
  async aroundLive<T>(members: readonly Envelope[], attempt: (locking?: KeyLocking) => Promise<T>): Promise<T> {
    const keyed = members.filter(({ key }) => key !== null);
    if (keyed.length === 0) return attempt();

    const unlocked = { commitBy: Infinity };
    const locking = this.#lockingOf(keyed, () => true);
    const onBegin: KeyLocking['onBegin'] = async transaction => {
      const mustLock = !this.#isQuiet || keyed.some(({ message }) => this.#rolledBack.has(message));
      if (mustLock) return locking.onBegin(transaction);

      unlocked.commitBy = this.#quietAt + commitByMs;
      this.#unlocked.add(unlocked);
      return true;
    };
    const mayCommit = () => {
      if (performance.now() < unlocked.commitBy) return true;

      for (const { message } of keyed) this.#rolledBack.add(message);
      this.#parts.status.outlastedNotice(keyed[0]!.message.id, this.#isAnnounced);
      return false;
    };

    try {
      return await attempt({ ...locking, onBegin, mayCommit });
    } finally {
      this.#unlocked.delete(unlocked);
    }
  }

  /** The announcement may have expired while the replay waited for a slot or for the lock. */
  forReplay(replay: Envelope): KeyLocking | undefined {
    return replay.key === null ? undefined : this.#lockingOf([replay], () => this.noticeLeftMs === 0);
  }

  #lockingOf(members: readonly Envelope[], mayStart: () => boolean): KeyLocking {
    const { status, stopping } = this.#parts;
    const names = () => members.map(({ message }) => message.name);
    let isLocking = false;

    return {
      onBegin: async transaction => {
        isLocking = !names().some(name => this.#namesWithoutLock.has(name));
        const keys = members.map(({ key }) => key!);
        const isFree = !isLocking || (await this.#watchWait(members, transaction.lock(keys)));
        // A reload could not repeat those reads: their filters, schema or role may have changed since.
        if (isLocking && !this.#hasWarnedOfEntities && transaction.hasLoadedEntities()) {
          this.#hasWarnedOfEntities = true;
          status.loadedBeforeLock();
        }

        return isFree && mayStart() && !stopping.aborted;
      },
      onRefused: error => {
        for (const name of isLocking ? names() : []) {
          if (!this.#namesWithoutLock.has(name)) status.lockRefused(name, error);
          this.#namesWithoutLock.add(name);
        }
        return isLocking;
      },
    };
  }

  /** Reports a key that stays locked for longer than a lease. A batch doesn't learn which one, and is split. */
  async #watchWait(members: readonly Envelope[], locking: Promise<boolean>): Promise<boolean> {
    const since = performance.now();
    const isLocked = await locking;
    if (isLocked) for (const { key } of members) this.#endWait(key!);
    else if (members.length === 1) this.#extendWait(members[0]!, since);

    return isLocked;
  }

  #extendWait({ message, key }: Envelope, since: number): void {
    const { status, store } = this.#parts;
    const wait = this.#waits.get(key!) ?? { since, lastAt: since };
    this.#waits.set(key!, wait);
    wait.lastAt = performance.now();
    if (wait.isReported || wait.lastAt - wait.since < store.leaseMs) return;

    wait.isReported = true;
    status.keyLocked(wait, message.id);
  }

  #endWait(key: string): void {
    const wait = this.#waits.get(key);
    this.#waits.delete(key);
    if (wait?.isReported) this.#parts.status.blocked(wait, null);
  }

  async #renew(): Promise<void> {
    const own = this.#own;
    if (own === undefined) return;

    const beganAt = performance.now();
    if (await this.#parts.announcements.renew(own.id)) own.renewedAt = beganAt;
    else if (this.#own === own) this.#own = undefined;
  }
}
