type Values<T> = AsyncGenerator<T, void, undefined>;

interface Observer<T> {
  next?(value: T): void;
  error?(error: unknown): void;
  complete?(): void;
}

/**
 * Gives a generator a signal that is aborted as soon as its reader leaves. A plain generator queues `return()` behind a
 * pending `next()`, which may never settle.
 */
export function stoppable<T>(generate: (stopped: AbortSignal) => Values<T>): Values<T> {
  const stop = new AbortController();
  const values = generate(stop.signal);
  const [end, fail] = [values.return.bind(values), values.throw.bind(values)];

  values.return = value => (stop.abort(), end(value));
  values.throw = error => (stop.abort(), fail(error));

  // RxJS 7's `from()` notices an unsubscription only at an iterator's next value, but prefers this protocol. Its key
  // depends on whether a polyfill has defined the symbol before RxJS was loaded.
  const asObservable = () => ({ subscribe: (observer: Observer<T>) => subscribe(values, observer) });
  const { observable = '@@observable' } = Symbol as { readonly observable?: symbol };

  return Object.assign(values, { '@@observable': asObservable, [observable]: asObservable });
}

function subscribe<T>(values: Values<T>, observer: Observer<T>): { unsubscribe(): void } {
  const forward = async () => {
    for await (const value of values) observer.next?.(value);
  };
  forward().then(
    () => observer.complete?.(),
    (error: unknown) => observer.error?.(error),
  );

  return { unsubscribe: () => void values.return() };
}
