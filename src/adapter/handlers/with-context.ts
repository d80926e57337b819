import { RequestContext, type EntityManager } from '@mikro-orm/core';
import { ForksOnDemand } from './forks-on-demand.ts';

/** Runs `work` in the request context that it is in, with those of these ORMs that are missing there. */
export function withContext<T>(context: readonly EntityManager[], work: () => T): T {
  const missing = context.filter(({ config, name }) => config.get('context')(name)?.global ?? true);
  if (missing.length === 0) {
    return work();
  }

  const forks = new ForksOnDemand(missing);
  RequestContext.currentRequestContext()?.map.forEach((em, name) => forks.set(name, em));

  return forks.run(work);
}
