import { awaitWork, type Abortable } from './await-work.ts';
import { InvalidOptionError, JobsError } from '../basics/errors.ts';
import type { HandlerResult, RegisteredHandler, RunningJob } from './handler.ts';

/** The job that middleware receives: the running job without `progress`, `log`, `transactional`, `once` and `resultOf`. */
export type MiddlewareJob<Em> = Omit<
  RunningJob<unknown, Em>,
  'progress' | 'log' | 'transactional' | 'once' | 'resultOf'
>;

/**
 * Wraps the handlers of an executor, for example to set a context, measure or log. Call `next()` once to run the
 * handler, and return its result; returning another string replaces the job's `resultRef`. If the definition has
 * `result`, `next()` resolves to undefined and the middleware's return value is ignored. An error that middleware
 * throws counts as the handler's. For a job with steps, `next()` rejects with a `SnoozeError` when the job is suspended,
 * and an error that middleware swallows still ends the attempt.
 *
 * Without a call to `next()` the handler doesn't run, and the middleware's outcome is the attempt's. If `next()` isn't
 * awaited, the executor still waits for the handler, and an error of the handler still fails the attempt.
 *
 * If middleware catches the handler's error and returns, the attempt succeeds, unless a step or `job.transactional()`
 * failed. If the payload fails its schema, neither middleware nor the handler is called.
 */
export type JobMiddleware<Em> = {
  // Declared as a method so that `Em` is compared bivariantly, as it is for handlers.
  call(job: MiddlewareJob<Em>, next: () => Promise<HandlerResult>): Promise<HandlerResult>;
}['call'];

/** Middleware called `next()` twice, or after it had returned. The handler didn't run again. */
export class MiddlewareError extends JobsError {
  readonly code = 'MIDDLEWARE';
}

/** A registered symbol, so that the ESM and CommonJS copies of this package share it. */
const carriedKey = Symbol.for('mikro-orm-jobs.handler.middleware');

/** The middleware for the jobs of each queue. Null stands for all other queues. */
type MiddlewareByQueue<Em> = ReadonlyMap<string | null, ReadonlyArray<JobMiddleware<Em>>>;

/** Returns a copy of the handler that every executor and drain runs inside this middleware. */
export function withMiddleware<Em>(
  handler: RegisteredHandler<Em>,
  byQueue: MiddlewareByQueue<Em>,
): RegisteredHandler<Em> {
  return Object.freeze({ ...handler, [carriedKey]: byQueue });
}

/**
 * The middleware of an executor or drain: what a job's handler carries, and then the rest of `given`. If `given` has
 * all of that already, it keeps its order.
 *
 * @throws InvalidOptionError
 */
export function middlewareFor<Em>(
  handlers: ReadonlyArray<{ readonly definition: Named; readonly [carriedKey]?: MiddlewareByQueue<Em> }>,
  given: ReadonlyArray<JobMiddleware<Em>> = [],
): ReadonlyArray<JobMiddleware<Em>> {
  const own = checkedMiddleware(given);
  const chains = new Map<string, ReadonlyArray<JobMiddleware<Em>>>();
  for (const { definition, [carriedKey]: byQueue = [] } of handlers) {
    for (const [queue, carried] of byQueue) {
      const isInOwn = checkedMiddleware(carried).every(each => own.includes(each));
      chains.set(keyOf(definition, queue), isInOwn ? own : [...new Set([...carried, ...own])]);
    }
  }
  if (chains.values().every(chain => chain === own)) return own;

  const length = Math.max(own.length, ...chains.values().map(chain => chain.length));
  return Array.from({ length }, (_, at): JobMiddleware<Em> => (job, next) => {
    const middleware = (chains.get(keyOf(job, job.queue)) ?? chains.get(keyOf(job, null)) ?? own)[at];
    return middleware === undefined ? next() : middleware(job, next);
  });
}

type Named = Pick<RunningJob<unknown, unknown>, 'name' | 'version'>;

function keyOf({ name, version }: Named, queue: string | null): string {
  return JSON.stringify([name, version, queue]);
}

function checkedMiddleware<Em>(middleware: ReadonlyArray<JobMiddleware<Em>>): ReadonlyArray<JobMiddleware<Em>> {
  if (!Array.isArray(middleware) || middleware.some(each => typeof each !== 'function')) {
    throw new InvalidOptionError('middleware', 'be an array of functions', middleware);
  }

  return [...(middleware as ReadonlyArray<JobMiddleware<Em>>)];
}

/** Runs a handler inside the middleware, the first of which is the outermost. */
export async function throughMiddleware<Em>(
  [outermost, ...rest]: ReadonlyArray<JobMiddleware<Em>>,
  job: MiddlewareJob<Em>,
  handler: () => HandlerResult | Promise<HandlerResult>,
  attempt?: Abortable,
): Promise<HandlerResult> {
  if (outermost === undefined) {
    return handler();
  }

  const nextCall = new NextCall(() => throughMiddleware(rest, job, handler, attempt));
  try {
    const result = await awaitWork(
      outermost(job, () => nextCall.next()),
      attempt,
    );
    const own = await nextCall.result();
    return result ?? own;
  } finally {
    await nextCall.close();
  }
}

/** The rest of the chain behind a middleware's `next()`. It runs at most once, and never outlives the middleware. */
class NextCall {
  readonly #run: () => Promise<HandlerResult>;
  #running: Promise<HandlerResult> | null = null;
  #hasEnded = false;
  #isClosed = false;
  #value: HandlerResult = undefined;
  #misuse: MiddlewareError | null = null;

  constructor(run: () => Promise<HandlerResult>) {
    this.#run = run;
  }

  next(): Promise<HandlerResult> {
    if (this.#running === null && !this.#isClosed) {
      this.#running = withoutUnhandledRejection(this.#runOnce());
      return this.#running;
    }

    const what = this.#isClosed ? 'after its middleware had ended' : 'twice';
    this.#misuse = new MiddlewareError(`\`next()\` was called ${what}; the handler runs once.`);
    return withoutUnhandledRejection(Promise.reject(this.#misuse));
  }

  /**
   * Returns the handler's result. If the handler has already ended, its error isn't rethrown, because the middleware
   * may have caught it. If it is still running, it is awaited and its error is thrown.
   */
  async result(): Promise<HandlerResult> {
    if (this.#misuse !== null) {
      throw this.#misuse;
    }

    return this.#hasEnded || this.#running === null ? this.#value : this.#running;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#running?.catch(() => {});
  }

  async #runOnce(): Promise<HandlerResult> {
    try {
      return (this.#value = await this.#run());
    } finally {
      this.#hasEnded = true;
    }
  }
}

/** Marks a promise as handled, so that middleware that doesn't await `next()` can't end the process. */
export function withoutUnhandledRejection<T>(promise: Promise<T>): Promise<T> {
  promise.catch(() => {});
  return promise;
}
