import type { EntityManager } from '@mikro-orm/core';
import { runnerOf, type Run, type Statement } from '../sql/statement.ts';

/** The logger context that keeps a statement out of the ORM's query log. The slow query log ignores it. */
export const unlogged = Object.freeze({ enabled: false });

/**
 * Whether a call is left out of the query log. With `debug: true`, the polls of executors and relays would bury the
 * application's queries. An application that asks for the `query` namespace by name gets every statement. Calls of
 * `jobs.store`, and the polls of `watch()` and the shared ones of `wait()`, are hidden too. The slow query log and
 * `onQuery` aren't affected. With `true`, an idle executor logs only its checks at the start and the pruning of
 * idempotency keys.
 *
 * @param onAcquired given for the application's calls, because only they have a connection timeout
 */
export function isHiddenCall(em: EntityManager, onAcquired: (() => void) | undefined): boolean {
  const { debugMode = em.config.get('debug') } = em.config.getLogger() as { readonly debugMode?: unknown };
  return debugMode === true && onAcquired === undefined;
}

/** Sets `isHidden` on each statement, if it is true. */
export function hiding(run: Run, isHidden: boolean): Run {
  return isHidden ? runnerOf(statement => run({ ...statement, isHidden })) : run;
}

/**
 * Sends a statement with the context `unlogged`. That context hides failures too, so they are logged here. That entry
 * omits the statement's values.
 */
export async function sendHidden<T>(
  em: EntityManager,
  { sql, params }: Statement,
  send: (loggerContext: object) => Promise<T>,
): Promise<T> {
  try {
    return await send(unlogged);
  } catch (error) {
    em.config.getLogger().logQuery({ query: sql, params: [...params], level: 'error' });
    throw error;
  }
}
