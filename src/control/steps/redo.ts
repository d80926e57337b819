import { describeKey, InvalidOptionError, shown } from '../../core/basics/errors.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import type { Store } from '../../core/contracts/store.ts';
import { isFinished } from '../../core/job/states.ts';
import { checkedStepName, isRedone, maxSteps } from '../../core/job/steps.ts';

/**
 * Validates the `redo` option of `resurrect()`. A name that matches no step is refused: with a typo, the job would skip
 * the step that the operator meant to repeat.
 *
 * @throws InvalidOptionError
 */
export async function checkedRedo(
  store: Store,
  key: JobKey,
  given: readonly string[] = [],
): Promise<{ readonly redo?: readonly string[] }> {
  const redo = checkedNames(given);
  if (redo.length === 0) {
    return {};
  }

  const steps = await store.steps.history(key);
  const unknown = redo.find(name => !steps.some(step => isRedone(step.name, [name])));
  if (unknown !== undefined && (await canBeResurrected(store, key))) {
    const message = `Job ${describeKey(key)} has no stored step ${shown(unknown)} to redo. \`steps()\` lists those that it has.`;
    throw new InvalidOptionError('redo', 'name stored steps of the job', unknown, { message });
  }

  return { redo };
}

function checkedNames(names: unknown): string[] {
  if (!Array.isArray(names) || names.length > maxSteps) {
    throw new InvalidOptionError('redo', `be an array of at most ${maxSteps.toLocaleString('en')} step names`, names);
  }

  return [...new Set(Array.from(names, name => checkedStepName('redo', name)))];
}

/** For any other job, the result of `resurrect()` says why nothing has changed. */
async function canBeResurrected(store: Store, key: JobKey): Promise<boolean> {
  const job = await store.get(key);
  return job !== null && isFinished(job.state) && job.state !== 'succeeded';
}
