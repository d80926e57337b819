import type { EntityManager } from '@mikro-orm/core';
import { InvalidOptionError } from '../core/basics/errors.ts';
import type { RegisteredHandler, RunningJob } from '../core/attempts/handler.ts';
import type { AnyDefinition } from '../core/job/definition.ts';
import { declaredBy, withSchedule } from '../core/recurring/recurring-options.ts';
import type { Jobs } from '../jobs.ts';
import type { DiscoveredMethod } from './discover-methods.ts';
import type { JobMethodMetadata } from './method-metadata.ts';

type AnyJob = RunningJob<unknown, EntityManager>;

/**
 * Creates a handler for each `@HandleJob` method, and rejects two methods for one definition.
 *
 * @param definitions the definitions that must have a handler
 * @throws InvalidOptionError
 */
export function jobHandlers(
  jobs: Jobs,
  methods: ReadonlyArray<DiscoveredMethod<JobMethodMetadata>>,
  definitions: readonly AnyDefinition[],
): Array<RegisteredHandler<EntityManager>> {
  const methodNames = new Map<string, string>();
  for (const { name: methodName, metadata } of methods) {
    const definition = nameOf(metadata.definition);
    const other = methodNames.get(definition);
    if (other !== undefined) {
      const both = `${definition} on ${other} and ${methodName}`;
      throw new InvalidOptionError(
        '@HandleJob',
        'decorate only one method per definition, in a class that only one module provides',
        both,
      );
    }
    methodNames.set(definition, methodName);
  }

  const missing = definitions.map(nameOf).filter(name => !methodNames.has(name));
  if (missing.length > 0) {
    throw new InvalidOptionError('definitions', 'each have a `@HandleJob` method', missing.join(', '));
  }

  const handlers = methods.map(method => {
    return withSchedule(jobs.handler(method.metadata.definition, handlerFunction(method)), method.metadata.schedule);
  });
  // Also fails the startup of a process without executors.
  declaredBy(handlers);

  return handlers;
}

function handlerFunction({ metadata, call }: DiscoveredMethod<JobMethodMetadata>): (job: AnyJob) => unknown {
  return metadata.isTransactional
    ? job => job.transactional(async em => (await call(job, withEm(job, em))) as object)
    : job => call(job, job);
}

/** Copies the job with the transaction's EntityManager. Spreading would needlessly evaluate the lazy `em` getter. */
function withEm(job: AnyJob, em: EntityManager): AnyJob {
  const properties = { ...Object.getOwnPropertyDescriptors(job), em: { value: em, enumerable: true } };
  return Object.freeze(Object.defineProperties({}, properties)) as AnyJob;
}

function nameOf({ name, version }: AnyDefinition): string {
  return `${name}@${version}`;
}
