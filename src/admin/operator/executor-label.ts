import type { AttemptSnapshot } from '../../index.ts';

/** The name and host of an attempt's executor, or its id if they aren't known. The default name is the host. */
export function executorLabel({ executor, executorId }: AttemptSnapshot): string {
  if (executor === undefined) {
    return executorId;
  }

  return executor.name === executor.host ? executor.name : `${executor.name} on ${executor.host}`;
}
