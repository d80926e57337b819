import type { EntityManager } from '@mikro-orm/core';
import type { StepTransaction } from '../../core/contracts/step-environment.ts';
import { StepError } from '../../core/job/steps/step-error.ts';
import { detachDeleted } from './detach-deleted.ts';
import { discardUnflushed } from './discard-unflushed.ts';
import { hasUnflushed } from './has-unflushed.ts';

/**
 * By the handler's `em`: the forks of an iteration's first page, which loads what the handler caches, and of its latest
 * page. Keeping every page would make memory grow with the data.
 */
const earlierPages = new WeakMap<EntityManager, { readonly step: string; readonly forks: readonly EntityManager[] }>();

/**
 * Runs a transactional step on the handler's `em`, and a page on an empty fork of it. A page that changes an entity of
 * `em` or of `earlierPages` is rolled back, because its checkpoint would commit without that change.
 */
export async function runStepTransaction<Em extends EntityManager, T>(
  em: Em,
  step: StepTransaction<Em, T>,
  transaction: (from: Em, work: typeof step.work, checkpoint: typeof step.checkpoint) => Promise<T>,
): Promise<T> {
  const from = step.isPage ? forkForPage(em) : em;
  const earlier = earlierPages.get(em);
  // Earlier changes, and those of a parallel step, can't be told from the page's.
  const outside = step.isPage && !step.hasParallelStep() ? withEarlierPages(em) : [];
  const guarded = outside.filter(other => !hasUnflushed(other));
  const changedOutside = () => (step.hasParallelStep() ? [] : guarded.filter(hasUnflushed));
  let within: Em | undefined;
  const work = (own: Em) => step.work((within = own));

  try {
    const result = await transaction(from, work, (store, value) => {
      if (changedOutside().length > 0) throw outsideChangeError(step.name);
      return step.checkpoint(store, value);
    });
    if (step.isPage) {
      const forks = earlier?.step === step.name ? [earlier.forks[0]!, from] : [from];
      earlierPages.set(em, { step: step.name, forks });
      // Lazy loading through this page's entities must join a later page's transaction, which may hold the only connection.
      // Bound, because a closure would keep `earlier`, and through it every page.
      from.getContext = em.getContext.bind(em);
    }

    return result;
  } catch (error) {
    if (!step.isPage || (guarded.includes(em) && !step.hasParallelStep())) discardUnflushed(em);
    // Only the transaction's own entities: those that they refer to may have changes of the handler or a parallel step.
    if (within !== undefined) discardUnflushed(within, within.getUnitOfWork(false).getIdentityMap().values());
    throw error;
  }
}

/** A fork, because with the option `clear` MikroORM would still merge the transaction's entities into `em`. */
function forkForPage<Em extends EntityManager>(em: Em): Em {
  const fork = em.fork({ keepTransactionContext: true, cloneEventManager: true }) as Em;
  fork.getEventManager().registerSubscriber({
    afterFlush: ({ uow }) => withEarlierPages(em).forEach(other => detachDeleted(other, uow)),
  });

  return fork;
}

function withEarlierPages(em: EntityManager): EntityManager[] {
  return [em, ...(earlierPages.get(em)?.forks ?? [])];
}

function outsideChangeError(name: string): StepError {
  return new StepError(
    name,
    `A page of the step "${name}" was rolled back, because it changed an entity that was loaded outside it. Load the ` +
      'entities that a page changes in its callback, and assign copies of the objects and dates that later pages change.',
  );
}
