import type { JobKey } from '../../../core/basics/job-key.ts';
import type { Redo } from '../../../core/contracts/step-store.ts';
import { isRedone } from '../../../core/job/steps/step.ts';
import { hashedKey } from '../../sql/job-row.ts';
import type { Run } from '../../sql/statement.ts';
import { isForgotten, readStepNames, reopenBatches } from '../../sql/steps.ts';
import type { StoreDeps } from '../store-deps.ts';

/** Implements `Redo`. Call it in the transaction that has requeued the job. */
export async function redoSteps(
  { session: { tables }, dialect, creationClock }: StoreDeps,
  run: Run,
  key: JobKey,
  { redo }: Redo,
): Promise<void> {
  if (redo === undefined) {
    return;
  }

  const job = hashedKey(key);
  const steps = await run(readStepNames(tables, job, run.currentRead));
  const names = steps.map(row => row.name as string).filter(name => isRedone(name, redo));

  if (names.length > 0) {
    await run(dialect.steps.delete(tables, isForgotten(tables, job, names)));
    await run(reopenBatches(tables, job, names, creationClock.next()));
  }
}
