import type { JobStore } from '../../core/contracts/job-store.ts';
import type { MergingStore } from '../../core/contracts/store.ts';
import { finishCancel, type MemberStores } from '../../core/workflows/cancel-members.ts';
import type { TaskProgress } from './maintenance.ts';

/**
 * `resolveAwaiting` runs once in this many iterations of the maintenance loop (30 s apart by default), as it is only
 * needed after a crash. If it ran more often, an idle executor would send more than one statement every three seconds.
 */
export const turnsPerSweep = 8;
const pageSize = 1000;

/**
 * Sweeps all jobs that await their dependencies, to resolve (queue or cancel) those that a crash left waiting.
 * Normally, the process that commits or finishes a job resolves them.
 */
export async function resolveAwaiting(store: Pick<JobStore, 'resolve'>): Promise<void> {
  let moved;
  do {
    moved = await store.resolve({ limit: pageSize });
  } while (moved.queued + moved.cancelled >= pageSize);
}

/**
 * Cancels the batch members that a crash has left behind their cancelled owners. Normally, the cancelling call does. A
 * run continues where the last one stopped, because reading the cancelled members again could take all its time.
 */
export class MemberSweep {
  readonly #stores: MemberStores;
  #pass: AsyncGenerator<void> | null = null;

  constructor(stores: MemberStores) {
    this.#stores = stores;
  }

  /** @throws at the end of a pass, the first error of an owner */
  async run(mayContinue: () => boolean): Promise<TaskProgress> {
    const pass = this.#pass ?? this.#newPass();
    this.#pass = null;
    while (!(await pass.next()).done) {
      if (!mayContinue()) {
        this.#pass = pass;
        return 'backlog';
      }
    }

    return 'done';
  }

  async *#newPass(): AsyncGenerator<void> {
    const errors: unknown[] = [];
    for (const owner of await this.#stores.jobs.steps.batches.markedOwners(pageSize)) {
      try {
        yield* finishCancel(this.#stores, owner, { waitsBriefly: true });
      } catch (error) {
        errors.push(error);
      }
    }
    if (errors.length > 0) {
      throw errors[0];
    }
  }
}

/** Runs a whole pass. */
export async function sweepMembers(stores: MemberStores): Promise<void> {
  await new MemberSweep(stores).run(() => true);
}

/**
 * Merges the `dedupe` keys whose merge was lost. A pass over the keys may take several runs, and each continues where
 * the last one stopped, so that keys that are locked or keep failing hold up no others.
 */
export class MergeSweep {
  readonly #store: MergingStore;
  /** The position of the current pass; null if there is none. */
  #after: string | null = null;
  #errors: readonly unknown[] = [];

  constructor(store: MergingStore) {
    this.#store = store;
  }

  /** Starts a pass with the next run, unless one is under way. */
  request(): void {
    this.#after ??= '';
  }

  /** @throws at the end of a pass, the first error of a key */
  async run(mayContinue: () => boolean): Promise<TaskProgress> {
    while (this.#after !== null) {
      if (!mayContinue()) {
        return 'backlog';
      }

      const { next, errors } = await this.#store.mergePage(this.#after);
      this.#after = next;
      this.#errors = this.#errors.length > 0 ? this.#errors : errors;
    }

    const errors = this.#errors;
    this.#errors = [];
    if (errors.length > 0) {
      throw errors[0];
    }

    return 'done';
  }
}

/** Runs a whole pass. @throws the first error of a key */
export async function sweepMerges(store: MergingStore): Promise<void> {
  const sweep = new MergeSweep(store);
  sweep.request();
  await sweep.run(() => true);
}
