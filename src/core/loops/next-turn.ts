import { setImmediate } from 'node:timers/promises';

// Captured at load time, so that fake timers in an application's tests don't block this library's calls.
const nextTick = process.nextTick.bind(process);

/** Resolves in the next turn of the event loop. */
export const nextTurn = setImmediate;

/** Resolves once the pending microtasks have run. */
export async function flushMicrotasks(): Promise<void> {
  await Promise.resolve();
  // If fake timers were installed before this module loaded (Jest's `enableGlobally`), only `nextTurn()` resolves.
  await Promise.race([new Promise<void>(resolve => nextTick(resolve)), nextTurn()]);
}
