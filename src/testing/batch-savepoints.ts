import type { CompleteEnvironment } from '../core/contracts/executor-contract.ts';
import { unlessAborted } from '../core/loops/waiting.ts';

/** Takes the place of `job.em`, which the callback of a batch handler doesn't receive. */
interface Handle {
  readonly abandoned: AbortSignal;
  savepoint?: Promise<unknown>;
}

/**
 * Adapts the environment of a test's transaction to a batch. It opens a savepoint for each handler, but those of a
 * batch run at the same time, and savepoints can't overlap. Their callbacks take turns, so each of those gets one.
 */
export function withSavepointPerCallback(environment: CompleteEnvironment<unknown>): CompleteEnvironment<unknown> {
  const runLazily: typeof environment.runLazily = (work, abandoned = new AbortController().signal) => {
    const handle: Handle = { abandoned };
    return work({ em: handle, isMade: false }).finally(() => Promise.allSettled([Promise.resolve(handle.savepoint)]));
  };

  return {
    ...environment,
    runLazily,
    runAs: (_, work, abandoned) => runLazily(work, abandoned),
    transactional(given, work, settle, cut) {
      const handle = given as Handle;
      const { abandoned } = handle;

      return (handle.savepoint = environment.runLazily(async ({ em }) => {
        const result = await unlessAborted(environment.transactional(em, work, settle, cut), abandoned);
        abandoned.throwIfAborted();
        return result!;
      }, abandoned));
    },
  };
}
