import type { EntityManager } from '@mikro-orm/core';
import type { RegisteredHandler } from '../core/attempts/handler.ts';
import { runnerIn, type HasProviders } from './jobs-runner.ts';

/**
 * Returns the handlers of an application or testing module, for `testJobs(module.get(Jobs)).drain({ handlers })`. They
 * run inside the middleware of the module's executor, or of the one that serves a job's queue.
 *
 * @throws InvalidOptionError if a definition has two handlers, or `JobsModule` isn't imported
 */
export function handlersOf(
  module: HasProviders,
  contextName?: string,
): ReadonlyArray<RegisteredHandler<EntityManager>> {
  return runnerIn(module, contextName).handlersWithMiddleware;
}
