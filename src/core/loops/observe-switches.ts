import { createHook } from 'node:async_hooks';
import { promiseHooks } from 'node:v8';
import { AsyncVariable } from './async-context.ts';

/**
 * Runs `work`, and calls `onSwitch` whenever execution passes between it and related code that runs concurrently, and once
 * at each end. Whatever has changed since the previous call was changed by the side that has just stopped.
 *
 * V8's promise hook slows every promise of the process while it is set, so call this only if there is something to observe.
 *
 * @param isRelated whether the current async context can change what is observed. The others cause no call
 * @param onSwitch must not throw. It also learns whether it is `work` that has stopped
 */
export async function observeSwitches<T>(
  work: () => T | Promise<T>,
  isRelated: () => boolean,
  onSwitch: (wasInside: boolean) => void,
): Promise<T> {
  const inside = new AsyncVariable<true>();
  let wasInside = false;
  const enter = (isInside: boolean) => {
    if (isInside !== wasInside) onSwitch(wasInside);
    wasInside = isInside;
  };
  const before = () => {
    if (inside.get()) enter(true);
    else if (wasInside && isRelated()) enter(false);
  };
  const stop = promiseHooks.onBefore(before) as () => void;
  // For the callbacks of timers and I/O. It would miss the reactions of promises that exist already.
  const callbacks = createHook({ before, trackPromises: false }).enable();

  try {
    enter(true);
    const result = inside.run(true, async () => await work());
    enter(false);

    return await result;
  } finally {
    stop();
    callbacks.disable();
    enter(false);
  }
}
