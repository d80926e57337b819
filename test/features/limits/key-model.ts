import type { Micros } from '../../../src/core/basics/clock.ts';
import type { Limit } from '../../../src/core/job/limit.ts';
import type { JobSnapshot } from '../../../src/core/job/snapshot.ts';
import { labelOf } from '../../conformance/sequences/store-runner.ts';

/** The rules of a key, written without the stores' code. */
export class KeyModel<Job extends JobSnapshot> {
  /** Newest first. */
  jobs: readonly Job[] = [];
  #starts: Array<{ key: string | undefined; label: string; attempt: number; at: Micros }> = [];
  readonly #limitOf: (job: Job) => Limit;
  readonly #isBetweenSteps: (job: Job) => boolean;

  constructor(limitOf: (job: Job) => Limit, isBetweenSteps: (job: Job) => boolean = () => false) {
    this.#limitOf = limitOf;
    this.#isBetweenSteps = isBetweenSteps;
  }

  mayStart(job: Job, now: Micros): boolean {
    if (job.limitKey === undefined) return true;

    const { concurrency, rate, ordered } = this.#limitOf(job);
    const ofKey = this.jobs.filter(({ limitKey }) => limitKey === job.limitKey);
    const starts = this.#starts.filter(({ key, at }) => key === job.limitKey && at > now - (rate?.perMs ?? 0) * 1000);
    const newest = this.#starts.findLast(({ key }) => key === job.limitKey);
    const holder = ofKey.find(each => labelOf(each) === newest?.label && this.#isBetweenSteps(each));
    const first = holder ?? ofKey.findLast(({ state }) => !['succeeded', 'failed', 'cancelled'].includes(state));

    return (
      ofKey.filter(({ state }) => state === 'running').length < (concurrency ?? Infinity) &&
      starts.length < (rate?.max ?? Infinity) &&
      (!ordered || first === job)
    );
  }

  /** @returns whether the start was allowed */
  start(label: string, now: Micros): boolean {
    const job = this.jobs.find(each => labelOf(each) === label)!;
    const isAllowed = this.mayStart(job, now);
    this.#starts.push({ key: job.limitKey, label, attempt: job.attemptCount + 1, at: now });
    this.jobs = this.jobs.map(each => (each === job ? { ...job, state: 'running' } : each));

    return isAllowed;
  }

  /** Forgets the starts that were released, and those of purged jobs. */
  update(jobs: readonly Job[]): void {
    this.jobs = jobs;
    this.#starts = this.#starts.filter(({ label, attempt }) => {
      return jobs.some(job => labelOf(job) === label && job.attemptCount >= attempt);
    });
  }
}
