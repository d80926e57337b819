import type { Logger } from '../../core/basics/logger.ts';
import type { StepAttempt, Transact } from '../../core/contracts/step-environment.ts';

/** What an environment gives to the `StepMode` of one attempt. */
export interface ModeParts<Em> {
  /** The handler's EntityManager, with an event manager of its own. */
  readonly em: Em;
  readonly attempt: StepAttempt;
  readonly transact: Transact<Em>;
  /** Whether a step's transaction holds the connection that all other steps need. */
  readonly hasOneConnection: boolean;
  readonly logger: Logger;
}
