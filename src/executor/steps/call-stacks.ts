export type Callee = (...args: never[]) => unknown;

/** Runs the handler or a branch, and marks its end in the async stacks of its steps. */
export async function asRootOfSteps<T>(work: () => T | Promise<T>): Promise<T> {
  return await work();
}

/** `unknown` also stands for a promise that nothing awaits. */
export type HowAwaited = 'directly' | 'inJoin' | 'unknown';

/**
 * How the handler, or a branch of `job.parallel()`, waits for a promise. V8's async stack follows a promise only if it
 * has one reaction.
 *
 * Call in a reaction, such as an async function that has awaited, whose result resolves that promise.
 */
export function howAwaited(): HowAwaited {
  const frames = framesAbove(howAwaited, 64);
  const root = frames.findIndex(frame => frame.getFunctionName() === asRootOfSteps.name);
  // `Promise.race()` has no frame.
  const isJoin = (frame: NodeJS.CallSite) => frame.getPromiseIndex() !== null && frame.getFunctionName() !== 'any';

  if (root < 0) return 'unknown';
  return frames.slice(0, root).some(isJoin) ? 'inJoin' : 'directly';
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
