import type { JobKey } from '../../core/basics/job-key.ts';
import { dateOf } from '../../core/basics/clock.ts';
import type { StepStore } from '../../core/contracts/step-store.ts';
import type { BatchCounts, StepSnapshot, StoredStep } from '../../core/job/steps.ts';

/** Counts one batch at a time, so that a job with many batches doesn't take every connection of the pool. */
export async function listSteps(store: StepStore, key: JobKey, withValues: boolean): Promise<StepSnapshot[]> {
  const snapshots: StepSnapshot[] = [];
  for (const step of await store.history(key)) {
    const counts = step.kind === 'batch' ? Object.freeze(await store.batches.count(key.scope, step)) : null;
    snapshots.push(snapshotOf(step, counts, withValues));
  }

  return snapshots;
}

function snapshotOf(step: StoredStep, counts: BatchCounts | null, withValue: boolean): StepSnapshot {
  const { name, kind, state, deadline, total } = step;
  // The value of an open batch is the store's own bookkeeping, and isn't JSON.
  const valueText = kind === 'batch' && state === 'open' ? null : step.value;

  return Object.freeze({
    name,
    kind,
    state,
    counts,
    deadline: deadline === null ? null : dateOf(deadline),
    total,
    createdAt: dateOf(step.createdAt),
    updatedAt: dateOf(step.updatedAt),
    ...(withValue && { valueText }),
  });
}
