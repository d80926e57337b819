export type Callee = (...args: never[]) => unknown;

/** Runs the handler or a branch, and marks its end in the async stacks of its steps. */
export async function asRootOfSteps<T>(work: () => T | Promise<T>): Promise<T> {
  return await work();
}

/**
 * Whether the handler, or the step's branch of `job.parallel()`, waits for a step outside any join. V8's async stack
 * follows a promise only if it has one reaction.
 *
 * Call in an async function that has awaited, and whose promise resolves that of the step.
 */
export function isBlockingStep(): boolean {
  const frames = framesAbove(isBlockingStep, 64);
  const root = frames.findIndex(frame => frame.getFunctionName() === asRootOfSteps.name);
  // `Promise.race()` has no frame.
  const isJoin = (frame: NodeJS.CallSite) => frame.getPromiseIndex() !== null && frame.getFunctionName() !== 'any';

  return root >= 0 && !frames.slice(0, root).some(isJoin);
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
