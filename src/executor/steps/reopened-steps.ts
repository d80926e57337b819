import { failureOf } from '../../core/job/step-failures.ts';
import { isReceived } from './final-failures.ts';
import { withoutInterruptions } from './interrupted-steps.ts';
import type { AttemptParts } from './step-transactions.ts';

type Parts = Pick<AttemptParts, 'run' | 'sequence' | 'checkpoints'>;
type NameTest = (name: string) => boolean;

/**
 * Call if the error fails the job. Gives failed steps new attempts for an operator's retry, unless the handler may have
 * compensated for them.
 *
 * @param isCalled whether this attempt has called the step with this name
 */
export async function reopenFailedSteps(error: unknown, isCalled: NameTest, parts: Parts): Promise<void> {
  const { finalFailures } = parts.sequence;
  const causes = finalFailures.causing(error);
  const isUnhandled =
    causes.length > 0
      ? causes.some(({ isCompensated }) => !isCompensated)
      : hasEndedAtFailure(parts) && !(await hasGoneFurther(isCalled, parts));
  if (!isUnhandled) return;

  for (const { step } of finalFailures.uncompensated) {
    const value = JSON.stringify({ ...failureOf(step), used: 0 });
    await parts.checkpoints.write({ ...step, state: 'open', value }, 'done');
  }
}

/** Whether the handler has only translated a failure, or a parallel step has ended the job before it was thrown. */
function hasEndedAtFailure({ sequence }: Parts): boolean {
  const { uncompensated } = sequence.finalFailures;
  const received = uncompensated.filter(isReceived);
  const last = received.length === 0 && sequence.failedCall !== undefined ? uncompensated : received;

  return last.length > 0 && !last.some(({ isFollowed }) => isFollowed);
}

/** An earlier attempt may have stored a compensation that this one has failed to reach. */
async function hasGoneFurther(isCalled: NameTest, { run, checkpoints }: Parts): Promise<boolean> {
  const stored = withoutInterruptions(await checkpoints.persistently(steps => steps.history(run.ref)));
  return stored.some(({ name, kind, state }) => state !== 'sent' && kind !== 'batch' && !isCalled(name));
}
