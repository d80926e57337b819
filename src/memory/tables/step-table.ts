import type { JobKey } from '../../core/basics/job-key.ts';
import type { StoredStep } from '../../core/job/steps.ts';
import type { Journal } from './journal.ts';
import { keyOf } from './keys.ts';
import { SetIndex } from './set-index.ts';
import { Table } from './table.ts';

export interface StepRow {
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
