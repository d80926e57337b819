import type { HandlerResult, RunningJob } from '../../core/attempts/handler.ts';
import { throughMiddleware, type JobMiddleware, type MiddlewareJob } from '../../core/attempts/middleware.ts';
import { noResult, type Outcome } from '../../core/attempts/settlement.ts';
import { InvalidOptionError } from '../../core/basics/errors.ts';
import type { Logger } from '../../core/basics/logger.ts';
import type { Attempt } from '../../core/contracts/attempt.ts';
import type { ExecutorEnvironment, LazyEm } from '../../core/contracts/executor-environment.ts';
import type { JobStore } from '../../core/contracts/job-store.ts';
import { storesResults, type ResultEnvironment, type ResultStore } from '../../core/contracts/store.ts';
import { eventAttempt } from '../../core/events/events.ts';
import { checkedResultDefinition, hasResult, type AnyDefinition } from '../../core/job/definition.ts';
import { asOption, checkedId } from '../../core/job/option-checks.ts';
import { parsedResult } from '../../core/job/result.ts';
import type { HandlerList } from './handler-list.ts';

export interface ResultParts<Em> {
  readonly store: JobStore;
  readonly handlers: HandlerList<Em>;
  readonly environment: ExecutorEnvironment<Em> & Partial<ResultEnvironment<Em>>;
  readonly logger: Logger;
}

/** @throws InvalidOptionError if a definition has `result` and the store would drop it */
export function checkResultsAreStored<Em>({ store, handlers }: ResultParts<Em>): void {
  const withResult = handlers.definitions.find(definition => hasResult(handlers.of(definition).definition));
  if (withResult !== undefined) {
    resultStoreOf(store, withResult.name);
  }
}

/** Implements `job.resultOf()` for one attempt. */
export function resultReader<Em>(
  { store, environment }: ResultParts<Em>,
  { scope }: Attempt,
  lazy: LazyEm<Em>,
): RunningJob<unknown, Em>['resultOf'] {
  return (async (given: AnyDefinition, idOrIds: unknown) => {
    const definition = checkedResultDefinition(given);
    const isList = Array.isArray(idOrIds);
    const ids = Array.from(isList ? idOrIds : [idOrIds], id => asOption('id', id as string, checkedId));
    const outside = resultStoreOf(store, definition.name);

    // An open transaction may hold the only connection.
    const jobs = await ((await environment.resultStoreIn?.(lazy.em)) ?? outside).results(scope, ids);
    const byId = new Map(jobs.map(job => [job.id, job]));
    const results = ids.map(id => parsedResult(definition, { scope, id }, byId.get(id)));

    return isList ? results : results[0];
  }) as RunningJob<unknown, Em>['resultOf'];
}

/** Runs a handler inside the middleware, which neither sees nor replaces its result. */
export async function resultThroughMiddleware<Em>(
  middleware: ReadonlyArray<JobMiddleware<Em>>,
  job: MiddlewareJob<Em>,
  handler: () => HandlerResult | Promise<HandlerResult>,
): Promise<unknown> {
  let result: unknown = noResult;
  await throughMiddleware(middleware, job, async () => {
    result = await handler();
  });

  return result;
}

/** Warns, once per definition, if its handler returned a value that isn't stored. */
export function warnOfDropped<Em>({ handlers, logger }: ResultParts<Em>, attempt: Attempt, outcome: Outcome): void {
  if (outcome.kind !== 'returned' || (outcome.value ?? null) === null || typeof outcome.value === 'string') {
    return;
  }

  const { definition } = handlers.of(attempt);
  if (!hasResult(definition) && !handlers.withDroppedResults.has(definition)) {
    handlers.withDroppedResults.add(definition);
    logger.warn(
      { event: 'result_dropped', ...eventAttempt(attempt), type: typeof outcome.value },
      'a handler returned a value that is not stored, because its definition has no `result` option; add the option, ' +
        'or return nothing. This is logged once per definition',
    );
  }
}

function resultStoreOf(store: JobStore, name: string): ResultStore {
  if (!storesResults(store)) {
    throw new InvalidOptionError('result', 'be omitted with a custom store', name, {
      message: `The definition "${name}" has \`result\`, which a custom store doesn't support. Return a string instead.`,
    });
  }

  return store;
}
