import type { AttemptRef } from '../../core/contracts/attempt.ts';
import type { Store } from '../../core/contracts/store.ts';
import { isStillStored } from '../../core/contracts/step-store.ts';
import { listedName, StepError, type Checkpoint } from '../../core/job/steps.ts';

export type CheckpointReader = Pick<Store, 'steps' | 'status'>;

/**
 * Detects that a failover has lost checkpoints of a running attempt. Each write requires the newest checkpoints, and
 * then replaces them here: a replica loses the latest commits first, so one that has the write also has those. Only
 * parallel steps, and steps that commit together, leave more than one.
 */
export class NewestCheckpoints {
  readonly #attempt: AttemptRef;
  readonly #byName = new Map<string, Checkpoint>();
  /** What each uncommitted write has required. */
  readonly #required = new WeakMap<Checkpoint, readonly Checkpoint[]>();

  constructor(attempt: AttemptRef) {
    this.#attempt = attempt;
  }

  get all(): readonly Checkpoint[] {
    return [...this.#byName.values()];
  }

  written(step: Checkpoint, after: readonly Checkpoint[]): void {
    this.#required.set(step, after);
  }

  committed(step: Checkpoint): void {
    // A failure has no writes, and the handler receives it only in a later attempt, from the database.
    if (step.isFailure) return;

    for (const earlier of this.#required.get(step) ?? []) {
      if (this.#byName.get(earlier.name) === earlier) this.#byName.delete(earlier.name);
    }
    this.#required.delete(step);
    this.#byName.set(step.name, step);
  }

  /** Returns the error for a lost checkpoint, if there is one. */
  async findLoss(store: CheckpointReader): Promise<StepError | undefined> {
    const { all } = this;
    if (all.length === 0) return undefined;

    const stored = await store.steps.history(this.#attempt, all.length === 1 ? all[0]!.name : undefined);
    const rows = new Map(stored.map(row => [row.name, row]));
    const lost = all.find(step => !isStillStored(step, rows.get(step.name)));
    // Once the attempt has ended, retention or an operator may delete its steps.
    if (lost === undefined || (await store.status([this.#attempt]))[0] !== 'active') return undefined;

    return new StepError(
      lost.name,
      `The database has lost the checkpoint of the step "${listedName(lost.name)}", as after a failover to an ` +
        'asynchronous replica. A retry repeats the lost steps.',
    );
  }
}
