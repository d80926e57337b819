import type { JobKey } from '../../../src/core/basics/job-key.ts';
import type { JobDetails, JobSnapshot } from '../../../src/core/job/snapshot.ts';
import { isFinished, type JobState } from '../../../src/core/job/states.ts';
import type { Jobs } from '../../../src/index.ts';
import { labelOf } from '../../conformance/sequences/store-runner.ts';
import type { JobType } from './job-types.ts';

export const features = [
  'cancel', 'cron', 'dedupe', 'dependencies', 'keep', 'limits', 'onCancel', 'onFailure', 'repeatedSignals', 'retention',
  'scopes', 'steps',
] as const; // prettier-ignore

/** What the test knows of a job. It outlives the job's rows. */
export class Entry {
  readonly key: JobKey;
  /** Replaces the id, which differs between stores. */
  alias = '';
  type!: JobType;
  /** The job as it was first read. */
  first!: JobDetails;
  /** The job before and after the latest operation; null while it isn't stored. */
  before: JobSnapshot | null = null;
  job: JobSnapshot | null = null;
  /** The last known state. */
  state: JobState = 'awaiting';
  payload = '';
  deletedBy: 'merge' | 'keep' | 'purge' | 'retention' | null = null;
  parents: readonly Entry[] = [];
  readonly members = new Set<Entry>();
  isSuspended = false;
  /** Whether it has begun its steps and will continue them, so that it keeps an ordered key. */
  isBetweenSteps = false;
  /** The values that were answered with `sent`, and null for each wait that has timed out. */
  readonly signals: Array<number | null> = [];
  /** How many of them its handler has got. */
  signalsRead = 0;
  hasResult = false;
  stepRuns = 0;
  readonly features = new Set<(typeof features)[number]>();

  constructor({ scope, id }: JobKey) {
    this.key = { scope, id };
  }

  get isActive(): boolean {
    return this.job !== null && !isFinished(this.state);
  }

  get isNew(): boolean {
    return this.before === null && this.job !== null;
  }

  /** Whether its cancel job has been enqueued. */
  get isCompensated(): boolean {
    return this.state === 'cancelled' && this.type.onCancel !== null && this.job!.attemptCount > 0;
  }

  /** How it counts for its children and in a batch. */
  get outcome(): 'succeeded' | 'failed' | 'cancelled' | 'pending' {
    if (this.state === 'succeeded') return 'succeeded';
    if (this.deletedBy !== null) return 'cancelled';

    return this.state === 'failed' || this.state === 'cancelled' ? this.state : 'pending';
  }
}

/** Every job of a sequence. */
export class Ledger {
  /** The stored jobs, oldest first. */
  stored: readonly Entry[] = [];
  readonly types: readonly JobType[];
  readonly #entries = new Map<string, Entry>();
  #count = 0;

  constructor(types: readonly JobType[]) {
    this.types = types;
  }

  get all(): Entry[] {
    return [...this.#entries.values()];
  }

  of(key: JobKey): Entry {
    const entry = this.#entries.get(labelOf(key)) ?? new Entry(key);
    this.#entries.set(labelOf(key), entry);
    return entry;
  }

  childrenOf(parent: Entry): Entry[] {
    return this.stored.filter(({ parents }) => parents.includes(parent));
  }

  ownersOf(member: Entry): Entry[] {
    return this.stored.filter(({ members }) => members.has(member));
  }

  async read(store: Jobs['store']): Promise<void> {
    const jobs = (await store.list({}, { after: null, limit: 1000 })).map(({ job }) => job).reverse();
    this.all.forEach(entry => Object.assign(entry, { before: entry.job, job: null }));
    this.stored = jobs.map(job => Object.assign(this.of(job), { job, state: job.state }));
    for (const entry of this.stored) {
      const hasBegun = entry.stepRuns > 0 && ['queued', 'interrupted'].includes(entry.state);
      const last = hasBegun ? (await store.attempts(entry.key)).at(-1) : undefined;
      entry.isBetweenSteps =
        last !== undefined && (entry.job!.failureReason !== null || ['snoozed', 'interrupted'].includes(last.state));
    }

    for (const entry of this.stored.filter(({ isNew }) => isNew)) {
      entry.first = (await store.details(entry.key))!;
      entry.alias = `${entry.key.scope}/${entry.first.name}-${++this.#count}`;
      entry.type = this.types.find(({ definition }) => definition.name === entry.first.name)!;
      entry.payload = JSON.parse(entry.first.payload);
    }
  }

  /** The jobs that the latest operation has changed, in a form that is equal for all stores. */
  changes(): string[] {
    return this.all
      .filter(({ before, job }) => summaryOf(before) !== summaryOf(job))
      .map(({ alias, job, deletedBy }) => `${alias}: ${summaryOf(job) ?? `deleted by ${deletedBy}`}`)
      .sort();
  }
}

function summaryOf(job: JobSnapshot | null): string | null {
  if (job === null) return null;

  const attempts = `${job.failureCount}/${job.attemptCount}/${job.attemptLimit}`;
  const time = (job.finishedAt ?? job.nextRunAt).toISOString();
  return [job.state, job.failureReason, attempts, time, job.limitKey, job.dedupe?.while].filter(Boolean).join(' ');
}
