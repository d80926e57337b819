/**
 * Whether a `Promise.all()` waits for the calling code, even one that has rejected. All its branches share one async
 * context, so only V8's async stack trace can tell. The trace ends at a callback, and at a promise with two consumers.
 */
export function isInPromiseAll(): boolean {
  const settings = {
    stackTraceLimit: Infinity,
    prepareStackTrace: (_: Error, sites: NodeJS.CallSite[]) => sites.some(site => site.isPromiseAll()),
  };
  const previous = Object.keys(settings).map(key => [key, Reflect.get(Error, key) as unknown] as const);

  try {
    for (const [key, value] of Object.entries(settings)) Reflect.set(Error, key, value);
    return (new Error().stack as unknown) === true;
  } finally {
    for (const [key, value] of previous) Reflect.set(Error, key, value);
  }
}
