import { AsyncLocalStorage } from 'node:async_hooks';

/**
 * Runs a function in the async context in which this module was loaded, outside any request or transaction. An
 * executor's background work outlives the code that started, woke or stopped it, and must not inherit its context.
 */
export const runDetached = AsyncLocalStorage.snapshot();
