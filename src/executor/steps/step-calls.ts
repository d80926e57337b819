import { AmbientTransactionError, AttemptSettledError } from '../../core/basics/errors.ts';
import type { FailedStep } from '../../core/job/step-failures.ts';
import { listedName, permanentStepError, StepError } from '../../core/job/steps.ts';
import type { SteppedAttempt } from './step-parts.ts';
import type { Observers } from './step-promise.ts';

/** One call of a step method. */
export interface StepCall extends FailedStep {
  readonly is: 'work' | 'transaction' | 'wait';
  readonly observers: Observers;
}

/** A call that the rules in this file may refuse. */
export type Call = StepCall | typeof completion | typeof parallel;

export const completion = { is: 'completion', method: 'transactional', name: undefined } as const;
export const parallel = { is: 'parallel', method: 'parallel', name: undefined } as const;

export function refuseNesting(call: Call, enclosing: StepCall | undefined, run: SteppedAttempt): void {
  if (run.isCompleting || (enclosing?.is === 'transaction' && call.is !== 'wait')) {
    throw new AmbientTransactionError(`job.${call.method}()`, 'Call it before or after the transaction.');
  }
  if (enclosing !== undefined) {
    throw new StepError(
      call.name ?? enclosing.name,
      `${methodOf(call)} was called inside the step ${nameOf(enclosing)}. Steps can't be nested: call it before or after.`,
    );
  }
}

export function refuseEnded(call: Call, hasHandlerEnded: boolean, run: SteppedAttempt): void {
  if (run.wasAborted('lost')) {
    throw run.lose();
  }
  if (run.isOver || hasHandlerEnded) {
    const { scope, id, attempt } = run.attempt;
    const why = run.isAbandoned ? 'was abandoned after its timeout' : 'had ended';
    throw new AttemptSettledError({ scope, id }, attempt, methodOf(call), why);
  }
}

export function lateCallError(call: Call): StepError {
  const message = `${methodOf(call)} was called after the handler had returned. Await every step in the handler.`;
  return new StepError(String(call.name ?? ''), message);
}

/** A completion would skip the handler's compensation, and a wait would postpone it. */
export function branchCallError(call: Call): StepError {
  return permanentStepError(
    String(call.name ?? ''),
    `${methodOf(call)} was called in a branch of \`Promise.all()\` after a step had failed. Call it after the branches have ended.`,
  );
}

/** Refuses these calls even if no other step is running, because that depends on timing, and differs in a replay. */
export function refuseDuringParallel(call: Call): void {
  if (call.is === 'wait' || call.is === 'completion') {
    throw new StepError(
      String(call.name ?? ''),
      `${methodOf(call)} can't run in or beside a branch of \`job.parallel()\`. Await \`job.parallel()\` first.`,
    );
  }
}

/** @param other the first call in flight. A wait is alone, so it is that call if there is one */
export function refuseOverlap(call: Call, other: StepCall | undefined): void {
  if (other === undefined || call.is === 'parallel') {
    return;
  }

  if (call.is === 'completion') {
    const message = `${methodOf(call)} was called while the step ${nameOf(other)} was running. Await it first.`;
    throw new StepError(other.name, message);
  }
  if (call.is === 'wait' || other.is === 'wait') {
    throw new StepError(
      call.name,
      `${nameOf(call)} began while ${nameOf(other)} was running, but a wait can't run beside a step or another wait. ` +
        'Await one after the other; to wait for one of several outcomes, send one signal with different values.',
    );
  }
}

/** Adds a line to the error, which keeps its class and first line: handlers and dead-letter groups depend on those. */
export function explainRefusal({ name }: Call, failed: StepCall | undefined, error: unknown): void {
  const message = (error as Partial<Error> | undefined)?.message;
  const advice = 'To catch its failure and continue, give that step the option `maxAttempts`.';
  const isCatchable = failed?.method === 'step' || failed?.method === 'transactionalStep';
  if (name !== undefined && isCatchable && typeof message === 'string' && !message.endsWith(advice)) {
    const reason = `The step "${name}" did not run, because this error of "${failed.name}" fails the attempt.`;
    Reflect.set(error as Error, 'message', `${message}\n${reason} ${advice}`);
  }
}

function methodOf({ method }: Call): string {
  return `\`job.${method}()\``;
}

/** The name hasn't been validated yet. */
function nameOf({ name }: { readonly name: unknown }): string {
  return `"${listedName(String(name))}"`;
}
