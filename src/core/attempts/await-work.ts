import { permanentRefusal } from '../basics/handler-errors.ts';
import { isPlainObject } from '../job/dropped-fields.ts';
import { isStandIn } from '../job/lost-values.ts';

/** An attempt or a unit of work. Its signal is read only for an Observable, because an attempt creates it lazily. */
export interface Abortable {
  readonly signal: AbortSignal;
  /** Called when the signal has ended the wait for an Observable. Its source may go on, as with `from(promise)`. */
  abandonWork?(): void;
}

/**
 * Waits for the work that an application's callback has returned. Every callback's return value passes through here,
 * in the callback's async context and transaction, so that work which hasn't started never counts as done.
 *
 * A promise is awaited, as are the query builders of knex and MikroORM 6, which that executes. An Observable is
 * subscribed to, and resolves to its last value.
 *
 * @throws as a rejection, PermanentError for a query builder or iterator; the signal's reason if it ends a subscription
 */
export function awaitWork<T>(returned: T | PromiseLike<T>, owner: Abortable | undefined): Promise<T> {
  return awaitChecked(returned, owner, false);
}

/**
 * Like `awaitWork()`, but also refuses work in a plain object. Other callbacks may wrap it on purpose, so that their caller
 * awaits it after the commit.
 */
export function awaitHandler<T>(returned: T | PromiseLike<T>, owner: Abortable | undefined): Promise<T> {
  return awaitChecked(returned, owner, true);
}

function awaitChecked<T>(returned: T | PromiseLike<T>, owner: Abortable | undefined, isHandler: boolean): Promise<T> {
  return Promise.resolve(returned).then(value => {
    if (!isObject(value)) return value;
    if (isObservable(value)) return awaitChecked(lastValueOf(value, owner, isHandler) as Promise<T>, owner, isHandler);

    const refusal = refusalOf(value, isHandler);
    if (refusal !== undefined) throw permanentRefusal(`A handler or callback returned ${refusal}`);

    return value;
  });
}

/** Applies `awaitWork()` to each call of `work`. Leaves anything but a function to the caller's validation. */
export function awaitingWork<Work>(work: Work, owner: Abortable): Work {
  if (typeof work !== 'function') return work;

  return ((...args: unknown[]) => awaitWork(Reflect.apply(work, undefined, args), owner)) as Work;
}

interface Observable {
  subscribe(observer: { next(value: unknown): void; error(error: unknown): void; complete(): void }): {
    unsubscribe(): void;
  };
}

/** By the interop method of RxJS, whose key depends on whether a polyfill had defined `Symbol.observable`. */
function isObservable(value: object): value is Observable {
  const { observable } = Symbol as { readonly observable?: symbol };

  return (
    hasMethod(value, 'subscribe') &&
    (hasMethod(value, '@@observable') || (observable !== undefined && hasMethod(value, observable)))
  );
}

const droppedWork =
  'A handler or callback returned an Observable that emits work, which nothing awaits. Write `concatMap` instead of `map`. ' +
  'If the pipeline does await it, end that with `ignoreElements()`.';

async function lastValueOf(observable: Observable, owner: Abortable | undefined, isHandler: boolean): Promise<unknown> {
  const signal = owner?.signal;
  const { promise, resolve, reject } = Promise.withResolvers<unknown>();
  const abort = () => {
    owner!.abandonWork?.();
    reject(signal!.reason);
  };
  if (signal?.aborted) {
    abort();
    return promise;
  }

  let last: unknown;
  let [hasWork, isRepeated] = [false, false];
  const containsWork = (value: unknown) => isObject(value) && refusalOf(value, isHandler) !== undefined;
  let subscription: ReturnType<Observable['subscribe']> | undefined;

  signal?.addEventListener('abort', abort);
  try {
    subscription = observable.subscribe({
      next(value) {
        try {
          // Only the last value is awaited. `scan()` repeats a growing collection, so that is inspected first and last.
          if (hasWork || (isRepeated && value !== last && containsWork(last))) reject(permanentRefusal(droppedWork));
          isRepeated = value === last;
          hasWork = !isRepeated && containsWork(value);
        } catch (error) {
          // RxJS rethrows an observer's error from a timer, which would end the process.
          reject(error);
        }
        last = value;
      },
      error: reject,
      complete: () => resolve(last),
    });
    return await promise;
  } finally {
    signal?.removeEventListener('abort', abort);
    subscription?.unsubscribe();
  }
}

/** Also looks into collections, because `Promise.all()` returns Observables, builders and nested promises untouched. */
function refusalOf(value: object, entersObjects: boolean, depth = 3): string | undefined {
  let refusal = ownRefusalOf(value);
  for (const member of depth > 0 ? membersOf(value, entersObjects) : []) {
    // The walk continues after a refusal, so that every promise gets a rejection handler.
    const found = isObject(member) ? refusalOf(member, entersObjects, depth - 1) : undefined;
    if (found !== undefined) refusal ??= `${Array.isArray(value) ? 'an array' : 'an object'} with ${found}`;
  }

  return refusal;
}

function membersOf(value: object, entersObjects: boolean): Iterable<unknown> {
  if (isStandIn(value)) return [];
  if (value instanceof Map || value instanceof Set) return value.values();
  if (!Array.isArray(value) && !(entersObjects && isPlainObject(value))) return [];

  // A getter may throw or run the application's code, so only data properties are read.
  return Object.keys(value).map(key => Object.getOwnPropertyDescriptor(value, key)?.value as unknown);
}

function ownRefusalOf(value: object): string | undefined {
  if (hasMethod(value, 'then')) {
    // An unhandled rejection would end the process. Only a native promise gets a handler, because one would start a lazy builder.
    if (value instanceof Promise) value.catch(() => {});
    return 'a promise, which nothing awaits. Await it, as with `Promise.all(promises)`, and return only its result.';
  }
  if (isObservable(value)) return 'an Observable, to which nothing subscribes. Return `forkJoin(observables)`.';
  if (hasMethod(value, 'execute') && isUnexecutedBuilder(value)) {
    return 'a query builder instead of its result. Write `await builder.execute()`, and do not return the builder.';
  }
  if (hasMethod(value, 'next') && isLazyIterator(value)) {
    return (
      'a generator or iterator, whose code runs only when it is read. Write an `async` function without `*`, or read ' +
      'it with `await Array.fromAsync(iterator)`.'
    );
  }

  return undefined;
}

interface MikroOrmBuilder {
  readonly type?: string;
  readonly state?: { readonly finalized?: boolean };
  readonly connectionType?: string;
}

function isUnexecutedBuilder(value: object): boolean {
  // Kysely's builders are immutable, so they don't show whether they have run.
  if (hasMethod(value, 'toOperationNode')) return true;
  if (!hasMethod(value, 'getResultList')) return false;

  // `getQuery()` finalizes a builder too, but only `execute()` selects the connection of a write.
  const { type, state, connectionType } = value as MikroOrmBuilder;
  const isWrite = type === 'INSERT' || type === 'UPDATE' || type === 'DELETE' || type === 'TRUNCATE';
  return state?.finalized !== true || (isWrite && connectionType === undefined);
}

/** The iterator of a collection runs none of the application's code. */
function isLazyIterator(value: object): boolean {
  return (
    (hasMethod(value, Symbol.iterator) || hasMethod(value, Symbol.asyncIterator)) &&
    !/^\[object (Array|Map|Set) Iterator]$/.test(Object.prototype.toString.call(value))
  );
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null;
}

/** Asks with `in` first, because a strict proxy throws when a missing property is read. */
function hasMethod(value: object, key: PropertyKey): boolean {
  return key in value && typeof (value as Record<PropertyKey, unknown>)[key] === 'function';
}
