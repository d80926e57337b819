import { dateOf, type Micros } from '../basics/clock.ts';
import { maxErrorBytes } from '../basics/error-text.ts';
import { JobsError } from '../basics/errors.ts';
import { withFreesKey } from '../basics/handler-errors.ts';
import { byteLength, cutToBytes } from '../basics/text.ts';
import { listedName, type Checkpoint } from './steps.ts';

/**
 * A step with its own `maxAttempts` has failed for good. Every later attempt of the job gets the same error, so a
 * handler can catch it and compensate. If it doesn't, the job fails with the reason `permanent_error`.
 */
export class StepFailedError extends JobsError {
  readonly code = 'STEP_FAILED';
  /** The name of the step. The message omits its suffix, which may be personal data. */
  readonly step: string;
  /** How often the step ran. */
  readonly attempts: number;
  /** The stored copy of its last error. It has the `name`, `message` and `code` of the original, but not its class. */
  declare readonly cause: Error & { readonly code?: string | number };

  constructor(step: string, attempts: number, cause: Error) {
    super(`The step "${listedName(step)}" failed: ${cause.message}`, { cause });
    this.step = step;
    this.attempts = attempts;
  }
}

/** The value of a checkpoint with `isFailure`. */
export interface StepFailure {
  readonly name: string;
  readonly message: string;
  readonly code?: string | number;
  /** The error with its stack trace and causes. */
  readonly text: string;
  /** How many of the step's `maxAttempts` are used. */
  readonly used: number;
  /** Set if the callback threw its own `PermanentError`. */
  readonly freesKey?: true | undefined;
  /** Set if the step hasn't failed, but was interrupted (see `asInterruptedFailure`). */
  readonly isInterrupted?: true;
  /** When the retry that was interrupted became due. The row's own `deadline` would show the step as waiting. */
  readonly dueAt?: Micros | undefined;
  /** The JSON that the callback returned in an attempt that was interrupted. */
  readonly returned?: string | undefined;
}

export function failureOf({ value }: Checkpoint): StepFailure {
  return JSON.parse(value!) as StepFailure;
}

/** The stored failure of a step, if it has one. */
export function failureIn(step: Checkpoint | undefined): StepFailure | undefined {
  return step?.isFailure ? failureOf(step) : undefined;
}

/**
 * Encodes an interrupted step with its own `maxAttempts` as a failure that uses none of them. That keeps their count.
 */
export function asInterruptedFailure(step: Checkpoint, earlier: Checkpoint | undefined): Checkpoint {
  const message = 'The step was interrupted.';
  const used = failureIn(earlier)?.used ?? 0;
  const failure: StepFailure = { name: 'Error', message, text: message, used, isInterrupted: true };
  const [dueAt, returned] = [earlier?.deadline ?? undefined, step.value ?? undefined];

  return { ...step, isFailure: true, value: JSON.stringify({ ...failure, dueAt, returned }) };
}

export function stepFailedError(step: Checkpoint): StepFailedError {
  const { name, message, code, text, freesKey = false } = failureOf(step);
  const cause = Object.assign(new Error(message), { name, stack: text }, code === undefined ? {} : { code });

  return withFreesKey(new StepFailedError(step.name, step.total, cause), freesKey);
}

/** How the progress message of a job begins that waits because it doesn't fit the deployed code. Other releases read it. */
export const unknownWorkflowNote = 'Waiting for a release that knows this workflow.';
export const rejectedSignalNote = 'A signal was rejected.';

/** A step that has failed its job's attempt. */
export interface FailedStep {
  readonly name: string;
  /** The handler's method, such as `step` or `iterate`. */
  readonly method: string;
  readonly startedAt: Micros;
}

type StepWithError = FailedStep & { readonly error: string };

const maxFramesBytes = maxErrorBytes / 2;
const maxSummaryBytes = 300;

/**
 * Appends the steps to an attempt's error, as its last stack frames. They get no rows.
 *
 * @param later parallel steps that have failed too. As many as fit are kept, each with the first line of its error
 */
export function withFailedSteps(error: string, first: FailedStep, later: readonly StepWithError[]): string {
  let frames = frameOf(first);
  for (const step of later) {
    const frame = `${frameOf(step)} threw ${cutToBytes(step.error.split('\n', 1)[0]!, maxSummaryBytes)}`;
    if (byteLength(frames + frame) > maxFramesBytes) break;
    frames += frame;
  }

  return cutToBytes(error, maxErrorBytes - byteLength(frames)) + frames;
}

function frameOf({ name, method, startedAt }: FailedStep): string {
  return `\n    at job.${method}(${JSON.stringify(name)}) since ${dateOf(startedAt).toISOString()}`;
}

/** The inverse of `withFailedSteps`; empty if the error names no step. */
export function failedStepsOf(error: string): StepWithError[] {
  const lines = error.split('\n');
  const steps: StepWithError[] = [];

  while (lines.length > 1) {
    const step = parseFrame(lines.pop()!);
    if (step === null) break;

    steps.unshift({ ...step, error: step.error ?? lines.join('\n') });
    if (step.error === undefined) return steps;
  }
  return [];
}

function parseFrame(line: string): (FailedStep & { readonly error: string | undefined }) | null {
  const [, method, name, time, error] =
    /^ {4}at job\.(\w+)\(("(?:[^"\\]|\\.)*")\) since (\S+)(?: threw (.*))?$/s.exec(line) ?? [];
  const startedAt = Date.parse(time ?? '') * 1000;

  try {
    return startedAt >= 0 ? { name: JSON.parse(name!) as string, method: method!, startedAt, error } : null;
  } catch {
    // The handler's own text only resembles a frame.
    return null;
  }
}
