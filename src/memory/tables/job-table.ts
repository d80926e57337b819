import { describeKey } from '../../core/basics/errors.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import { awaitsKey, dedupeHashOf } from '../../core/job/dedupe.ts';
import { isFinished, jobStates, type JobState } from '../../core/job/states.ts';
import { keyOf, SetIndex, Table, type Journal } from './table.ts';
import type { StoredJob } from './rows.ts';

/** The jobs table, with indexes by state, by held unique key, by awaited `dedupe` key and by parent. */
export class JobTable {
  readonly #rows: Table<StoredJob>;
  readonly #byState = new Map<JobState, Map<string, StoredJob>>(jobStates.map(state => [state, new Map()]));
  readonly #holders = new Map<string, string>();
  readonly #awaiting = new SetIndex();
  readonly #children = new SetIndex();

  /** @param onWritten called with the old and new row on every write; undefined if the row didn't or doesn't exist */
  constructor(journal: Journal, onWritten: (before: StoredJob | undefined, after: StoredJob | undefined) => void) {
    this.#rows = new Table(journal, (before, after) => {
      this.#index(before, after);
      onWritten(before, after);
    });
  }

  get(key: JobKey): StoredJob | undefined {
    return this.#rows.get(keyOf(key));
  }

  all(): StoredJob[] {
    return this.#rows.all();
  }

  inState(state: JobState): StoredJob[] {
    return [...this.#byState.get(state)!.values()];
  }

  /** The active job that holds a unique key. */
  holderOf(heldKey: string): StoredJob | undefined {
    const holder = this.#holders.get(heldKey);
    return holder === undefined ? undefined : this.#rows.get(holder);
  }

  /** @internal The mergeable jobs that await the `dedupe` key with this hash. */
  awaitingKey(hash: string): StoredJob[] {
    return this.#awaiting.get(hash).map(job => this.#rows.get(job)!);
  }

  childrenOf(parent: JobKey): StoredJob[] {
    return this.#children.get(keyOf(parent)).map(child => this.#rows.get(child)!);
  }

  insert(job: StoredJob): void {
    checkJob(job);
    this.#rows.put(keyOf(job), job);
  }

  /** Updates a job and increments its revision. `job` must have been read in the same `atomically()` call. */
  update(job: StoredJob, changes: Partial<StoredJob>): StoredJob {
    const changed = { ...job, ...changes, revision: job.revision + 1 };
    checkJob(changed);
    this.#rows.put(keyOf(job), changed);

    return changed;
  }

  /** Removes a parent from its children's dependencies, without incrementing their revisions. */
  release(parent: JobKey): void {
    for (const child of this.childrenOf(parent)) {
      this.waitFor(
        child,
        child.after.filter(id => id !== parent.id),
      );
    }
  }

  /** Replaces a job's dependencies, without incrementing its revision. */
  waitFor(child: StoredJob, parents: readonly string[]): void {
    this.#rows.put(keyOf(child), { ...child, after: Object.freeze([...parents]) });
  }

  delete(key: JobKey): void {
    this.#rows.delete(keyOf(key));
  }

  #index(before: StoredJob | undefined, after: StoredJob | undefined): void {
    if (before !== undefined) {
      const key = keyOf(before);
      this.#byState.get(before.state)!.delete(key);
      if (before.heldKey !== null) {
        this.#holders.delete(before.heldKey);
      }
      if (awaitsKey(before)) {
        this.#awaiting.delete(dedupeHashOf(before)!, key);
      }
      before.after.forEach(id => this.#children.delete(keyOf({ scope: before.scope, id }), key));
    }

    if (after !== undefined) {
      const key = keyOf(after);
      this.#byState.get(after.state)!.set(key, after);
      if (after.heldKey !== null) {
        this.#holders.set(after.heldKey, key);
      }
      if (awaitsKey(after)) {
        this.#awaiting.add(dedupeHashOf(after)!, key);
      }
      after.after.forEach(id => this.#children.add(keyOf({ scope: after.scope, id }), key));
    }
  }
}

const rules: Readonly<Record<string, (job: StoredJob) => boolean>> = {
  'a queued job has attempts left, no token and no cancel request': job =>
    job.state !== 'queued' ||
    (job.token === null && job.cancelRequestedAt === null && job.attemptCount < job.attemptLimit),
  'a running job has a token and an executor': job =>
    job.state !== 'running' || (job.token !== null && job.executorId !== null),
  'a job has `finishedAt` if and only if it has finished': job => isFinished(job.state) === (job.finishedAt !== null),
  'a finished job holds no unique key': job => job.finishedAt === null || job.heldKey === null,
  'a cancelled job has no result': job => job.state !== 'cancelled' || job.resultRef === null,
  'progress is from 0 to 100': job => job.progress >= 0 && job.progress <= 100,
};

/** The equivalent of the database's check constraints. @throws Error naming the violated rule */
function checkJob(job: StoredJob): void {
  const broken = Object.entries(rules).find(([, holds]) => !holds(job));
  if (broken !== undefined) {
    throw new Error(`Check failed for job ${describeKey(job)}: ${broken[0]}.`);
  }
}
