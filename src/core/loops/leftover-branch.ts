/**
 * Whether the calling code is an async branch of a `Promise.all()` whose result nothing awaits any longer. V8's async stack
 * trace is the only record of that, and has such frames only after the branch's first `await`.
 */
export function isLeftoverBranch(): boolean {
  return asyncFrames().at(-1)?.isPromiseAll() === true;
}

/** Takes unformatted frames, because formatting is slow with source maps. With frozen intrinsics, it finds none. */
function asyncFrames(): NodeJS.CallSite[] {
  const { stackTraceLimit } = Error;
  const prepareStackTrace: unknown = Reflect.get(Error, 'prepareStackTrace');
  if (!Reflect.set(Error, 'prepareStackTrace', (_: unknown, frames: unknown) => frames)) return [];

  const trace: { stack?: unknown } = {};
  Reflect.set(Error, 'stackTraceLimit', 200);
  Error.captureStackTrace(trace);
  const frames = Array.isArray(trace.stack) ? (trace.stack as NodeJS.CallSite[]) : [];
  Reflect.set(Error, 'prepareStackTrace', prepareStackTrace);
  Reflect.set(Error, 'stackTraceLimit', stackTraceLimit);

  return frames.filter(frame => frame.isAsync());
}
