import { JobsError } from '../../basics/errors.ts';

/** A handler has broken a rule for steps. The attempt fails and is retried, so a deployment can fix the handler. */
export class StepError extends JobsError {
  readonly code = 'STEP';
  /** The name of the step. */
  readonly step: string;

  constructor(step: string, message: string) {
    super(message);
    this.step = step;
  }
}
