import { AsyncVariable } from './async-context.ts';

const priority = new AsyncVariable<{ isActive: boolean } | null>();

/**
 * Lets the connection requests of `work` pass a backlog in the pool. Use it for statements that a lease or the flow of
 * messages depends on, and only if their number is bounded.
 */
export async function withPriority<T>(work: () => Promise<T>): Promise<T> {
  const scope = { isActive: true };
  try {
    return await priority.run(scope, work);
  } finally {
    // Sockets and timers that `work` has created keep its async context.
    scope.isActive = false;
  }
}

/** Runs the application's code inside `withPriority()`. */
export function withoutPriority<T>(work: () => T): T {
  return priority.run(null, work);
}

export function hasPriority(): boolean {
  return priority.get()?.isActive === true;
}
