import { RequestContext, type EntityManager } from '@mikro-orm/core';
import { LazyForks } from './lazy-forks.ts';

/**
 * Runs `work` in the current request context, extended with a fork of each EntityManager in `context` whose ORM has
 * none there yet.
 */
export function withContext<T>(context: readonly EntityManager[], work: () => T): T {
  const missing = context.filter(({ config, name }) => config.get('context')(name)?.global ?? true);
  if (missing.length === 0) {
    return work();
  }

  const forks = new LazyForks(missing);
  RequestContext.currentRequestContext()?.map.forEach((em, name) => forks.set(name, em));

  return forks.run(work);
}
