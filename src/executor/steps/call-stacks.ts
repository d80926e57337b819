export type Callee = (...args: never[]) => unknown;

/** The code that waits for a step, as V8's async stack shows it. That follows a promise only if it has one reaction. */
export interface Waiters {
  /** Whether the handler, or the step's branch of `job.parallel()`, waits for it outside any join. */
  readonly isBlocking: boolean;
  /** Whether it runs in a branch of `Promise.all()`. */
  readonly isJoined: boolean;
  /** Whether nothing waits for that `Promise.all()`, as when it has rejected. */
  readonly isLeftOver: boolean;
}

/** Runs the handler or a branch, and marks its end in the async stacks of its steps. */
export async function asRootOfSteps<T>(work: () => T | Promise<T>): Promise<T> {
  return await work();
}

/** Call in an async function that has awaited, and whose promise resolves that of the step. */
export function currentWaiters(): Waiters {
  const frames = framesAbove(currentWaiters, 64);
  const root = frames.findIndex(frame => frame.getFunctionName() === asRootOfSteps.name);
  const own = root < 0 ? frames : frames.slice(0, root);
  // `Promise.race()` has no frame.
  const isJoin = (frame: NodeJS.CallSite) => frame.getPromiseIndex() !== null && frame.getFunctionName() !== 'any';

  return {
    isBlocking: root >= 0 && !own.some(isJoin),
    isJoined: own.some(frame => frame.isPromiseAll()),
    isLeftOver: root < 0 && frames.at(-1)?.isPromiseAll() === true,
  };
}

/** The frames are unformatted, because formatting is slow with source maps. */
export function framesAbove(callee: Callee, limit: number): NodeJS.CallSite[] {
  const { stackTraceLimit } = Error;
  const prepareStackTrace: unknown = Reflect.get(Error, 'prepareStackTrace');
  // With frozen intrinsics, the assignments fail.
  if (!Reflect.set(Error, 'prepareStackTrace', (_: unknown, frames: unknown) => frames)) return [];

  const trace: { stack?: unknown } = {};
  Reflect.set(Error, 'stackTraceLimit', limit);
  Error.captureStackTrace(trace, callee);
  const frames = Array.isArray(trace.stack) ? (trace.stack as NodeJS.CallSite[]) : [];
  Reflect.set(Error, 'prepareStackTrace', prepareStackTrace);
  Reflect.set(Error, 'stackTraceLimit', stackTraceLimit);

  return frames;
}
