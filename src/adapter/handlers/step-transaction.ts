import type { EntityManager } from '@mikro-orm/core';
import type { StepTransaction } from '../../core/contracts/step-environment.ts';
import { StepError } from '../../core/job/steps/step-error.ts';
import { discardUnflushed } from './discard-unflushed.ts';
import { hasUnflushed } from './has-unflushed.ts';

/**
 * Runs a transactional step on the handler's `em`, and a page on an empty fork of it. A page that changes an entity of
 * `em` is rolled back, because its checkpoint would commit without that change.
 */
export async function runStepTransaction<Em extends EntityManager, T>(
  em: Em,
  step: StepTransaction<Em, T>,
  transaction: (from: Em, checkpoint: typeof step.checkpoint) => Promise<T>,
): Promise<T> {
  // Not the option `clear`: MikroORM would still merge the transaction's entities into `em`.
  const from = step.isPage ? (em.fork({ keepTransactionContext: true }) as Em) : em;
  // Earlier changes, and those of a parallel step, can't be told from the page's.
  const isGuarded = step.isPage && !step.hasParallelStep() && !hasUnflushed(em);
  const hasChangedOutside = () => isGuarded && !step.hasParallelStep() && hasUnflushed(em);

  try {
    return await transaction(from, (store, value) => {
      if (hasChangedOutside()) throw outsideChangeError(step.name);
      return step.checkpoint(store, value);
    });
  } catch (error) {
    if (!step.isPage || hasChangedOutside()) discardUnflushed(em);
    throw error;
  }
}

function outsideChangeError(name: string): StepError {
  return new StepError(
    name,
    `A page of the step "${name}" was rolled back, because it changed an entity that was loaded outside it. Load the ` +
      'entities that a page changes in its callback.',
  );
}
