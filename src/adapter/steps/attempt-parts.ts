import type { EntityManager } from '@mikro-orm/core';
import type { Logger } from '../../core/basics/logger.ts';
import type { StepAttempt, Transact } from '../../core/contracts/step-environment.ts';

/** What an environment gives to the `ForkedSteps` of one attempt. */
export interface AttemptParts<Em> {
  /** The handler's EntityManager, with an event manager of its own. */
  readonly em: Em;
  /** The global EntityManagers of the other ORMs that handlers may use. */
  readonly context: readonly EntityManager[];
  readonly attempt: StepAttempt;
  readonly transact: Transact<Em>;
  /** Runs `work` in a new request context, with an empty fork of each of these. */
  readonly inForks: <T>(em: Em, others: readonly EntityManager[], work: () => Promise<T>) => Promise<T>;
  /** Whether a step's transaction holds the connection that all other steps need. */
  readonly hasOneConnection: boolean;
  readonly logger: Logger;
}

/** The current EntityManager of each ORM. Middleware may have entered a context with other filters or another schema. */
export function currentEms({ em, context }: Pick<AttemptParts<EntityManager>, 'em' | 'context'>): EntityManager[] {
  return [em, ...context].map(each => each.getContext(false));
}
