import type { JobKey } from '../../core/basics/job-key.ts';
import type { JobState } from '../../core/job/states.ts';
import { endedMemberStates, type StoredStep } from '../../core/job/steps.ts';
import { keyOf, SetIndex, Table, type Journal } from './table.ts';

interface StepRow {
  readonly job: JobKey;
  readonly step: StoredStep;
}

/** The steps of jobs, with indexes by job and by batch id. */
export class StepTable {
  readonly #rows: Table<StepRow>;
  readonly #names = new SetIndex();
  readonly #batches = new Map<string, StepRow>();

  constructor(journal: Journal) {
    this.#rows = new Table(journal, (before, after) => this.#index(before, after));
  }

  get(job: JobKey, name: string): StoredStep | undefined {
    return this.#rows.get(stepKeyOf(job, name))?.step;
  }

  /** Oldest first. */
  of(job: JobKey): StoredStep[] {
    return this.#names
      .get(keyOf(job))
      .map(name => this.get(job, name)!)
      .sort((a, b) => a.createdAt - b.createdAt);
  }

  /** The step of a batch, and its owner. */
  ofBatch(batchId: string): StepRow | undefined {
    return this.#batches.get(batchId);
  }

  put({ scope, id }: JobKey, step: StoredStep): void {
    this.#rows.put(stepKeyOf({ scope, id }, step.name), { job: { scope, id }, step: Object.freeze(step) });
  }

  delete(job: JobKey, name: string): void {
    this.#rows.delete(stepKeyOf(job, name));
  }

  #index(before: StepRow | undefined, after: StepRow | undefined): void {
    if (before !== undefined) {
      this.#names.delete(keyOf(before.job), before.step.name);
      if (before.step.batchId !== null) {
        this.#batches.delete(before.step.batchId);
      }
    }

    if (after !== undefined) {
      this.#names.add(keyOf(after.job), after.step.name);
      if (after.step.batchId !== null) {
        this.#batches.set(after.step.batchId, after);
      }
    }
  }
}

function stepKeyOf(job: JobKey, name: string): string {
  return `${name.length}:${name}${keyOf(job)}`;
}

interface Membership extends JobKey {
  readonly batchId: string;
}

/** The members of batches. It indexes the pending ones, so that the end of a member doesn't read its whole batch. */
export class MemberTable {
  readonly #rows: Table<Membership>;
  readonly #stateOf: (job: JobKey) => JobState | undefined;
  readonly #members = new SetIndex();
  readonly #pending = new SetIndex();
  readonly #batches = new SetIndex();

  /** @param stateOf returns undefined for a job that doesn't exist */
  constructor(journal: Journal, stateOf: (job: JobKey) => JobState | undefined) {
    this.#rows = new Table(journal, (before, after) => this.#index(before, after));
    this.#stateOf = stateOf;
  }

  /** The ids of a batch's members. */
  of(scope: string, batchId: string): string[] {
    return this.#members.get(keyOf({ scope, id: batchId }));
  }

  /** The ids of the batches that a job is a member of. */
  batchesOf(job: JobKey): string[] {
    return this.#batches.get(keyOf(job));
  }

  hasPending(scope: string, batchId: string): boolean {
    return this.#pending.has(keyOf({ scope, id: batchId }));
  }

  /** @returns false if it is a member already */
  add(batchId: string, { scope, id }: JobKey): boolean {
    const key = membershipKeyOf(batchId, { scope, id });
    if (this.#rows.get(key) !== undefined) {
      return false;
    }

    this.#rows.put(key, { scope, id, batchId });
    return true;
  }

  delete(batchId: string, job: JobKey): void {
    this.#rows.delete(membershipKeyOf(batchId, job));
  }

  /** Call after every write to a job. */
  reindex(job: JobKey): void {
    for (const batchId of this.batchesOf(job)) {
      const batch = keyOf({ scope: job.scope, id: batchId });
      if (endedMemberStates.includes(this.#stateOf(job) ?? 'cancelled')) {
        this.#pending.delete(batch, job.id);
      } else {
        this.#pending.add(batch, job.id);
      }
    }
  }

  #index(before: Membership | undefined, after: Membership | undefined): void {
    if (before !== undefined) {
      const batch = keyOf({ scope: before.scope, id: before.batchId });
      this.#members.delete(batch, before.id);
      this.#pending.delete(batch, before.id);
      this.#batches.delete(keyOf(before), before.batchId);
    }

    if (after !== undefined) {
      this.#members.add(keyOf({ scope: after.scope, id: after.batchId }), after.id);
      this.#batches.add(keyOf(after), after.batchId);
      this.reindex(after);
    }
  }
}

function membershipKeyOf(batchId: string, job: JobKey): string {
  return `${batchId.length}:${batchId}${keyOf(job)}`;
}
