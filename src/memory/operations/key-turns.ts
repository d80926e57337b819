import { unlimitedKey } from '../../core/job/limit.ts';
import { groupBy } from '../tables/group-by.ts';
import type { StoredJob } from '../tables/stored-job.ts';

/** Lets the keys of each lane (queue + name + version + priority) take turns, during one claim. */
export class KeyTurns {
  readonly #rounds: Map<string, Iterator<StoredJob, undefined>>;

  /**
   * @param due jobs of definitions with `limit`, in claim order
   * @param lastKeys the key that each lane served last; updated by `next()`
   * @param mayStart asked when a job's turn has come
   */
  constructor(due: readonly StoredJob[], lastKeys: Map<string, string>, mayStart: (job: StoredJob) => boolean) {
    const lanes = [...groupBy(due, laneOf)];
    this.#rounds = new Map(lanes.map(([lane, jobs]) => [lane, inTurns(lane, jobs, lastKeys, mayStart)]));
  }

  /** The job to start next in the lane of the given one; undefined if none may start. */
  next(job: StoredJob): StoredJob | undefined {
    return this.#rounds.get(laneOf(job))!.next().value;
  }
}

function* inTurns(
  lane: string,
  jobs: readonly StoredJob[],
  lastKeys: Map<string, string>,
  mayStart: (job: StoredJob) => boolean,
): Generator<StoredJob, undefined> {
  const byKey = groupBy(jobs, ({ limitKey = unlimitedKey }) => limitKey);
  const last = lastKeys.get(lane);
  const isServed = (key: string) => Number(last !== undefined && key <= last);
  const keys = [...byKey.keys()].sort((a, b) => isServed(a) - isServed(b) || (a < b ? -1 : 1));

  // The loop also visits the keys that it appends.
  for (const key of keys) {
    const job = byKey.get(key)!.shift();
    if (job !== undefined && mayStart(job)) {
      lastKeys.set(lane, key);
      keys.push(key);
      yield job;
    }
  }
}

function laneOf({ queue, name, version, priority }: StoredJob): string {
  return JSON.stringify([queue, name, version, priority]);
}
