import { AsyncResource } from 'node:async_hooks';
import { syncBuiltinESMExports } from 'node:module';
import net from 'node:net';
import timers from 'node:timers';
import promises from 'node:timers/promises';

/**
 * Replaces the timers and clocks of this process. Time stands still while the process computes or waits for a reply, so a slow
 * machine can't expire a lease, and every default duration and internal constant applies unchanged.
 */
export class VirtualTime {
  /** Milliseconds since the epoch, on the clock of the test. */
  now: number;
  /** How far the wall clock of this process is ahead. The monotonic clock isn't affected. */
  offset = 0;
  readonly #pending = new Set<VirtualTimer>();

  constructor(now: number) {
    this.now = now;
  }

  install(): void {
    const set = (repeats: boolean) => {
      return (callback: (...args: unknown[]) => void, ms = 1, ...args: unknown[]) => {
        return new VirtualTimer(this, this.#pending, () => callback(...args), ms, repeats);
      };
    };
    const clear = (real: typeof clearTimeout) => (timer?: NodeJS.Timeout) => {
      return timer instanceof VirtualTimer ? this.#pending.delete(timer) : real(timer);
    };
    const functions = {
      setTimeout: set(false),
      setInterval: set(true),
      clearTimeout: clear(clearTimeout),
      clearInterval: clear(clearInterval),
    };
    const origin = this.now;

    Object.assign(globalThis, functions, { Date: dateOf(() => this.now + this.offset) });
    Object.assign(timers, functions);
    Object.assign(promises, { setTimeout: delay });
    performance.now = () => this.now - origin;
    AbortSignal.timeout = timeoutSignal;
    net.Socket.prototype.setTimeout = setSocketTimeout;
    syncBuiltinESMExports();
  }

  /** `Infinity` without a timer. */
  get nextDueAt(): number {
    return [...this.#pending].reduce((first, { dueAt }) => Math.min(first, dueAt), Infinity);
  }

  /** Fires the first timer that is due by `limit`. If there is none, moves to `limit` and returns false. */
  fireNext(limit: number): boolean {
    let first: VirtualTimer | undefined;
    for (const timer of this.#pending) {
      if (timer.dueAt <= limit && timer.dueAt < (first?.dueAt ?? Infinity)) first = timer;
    }

    this.now = Math.max(this.now, first?.dueAt ?? limit);
    first?.fire();
    return first !== undefined;
  }
}

class VirtualTimer {
  dueAt = 0;
  readonly fire: () => void;
  readonly refresh: () => this;

  constructor(time: VirtualTime, pending: Set<VirtualTimer>, callback: () => void, ms: number, repeats: boolean) {
    // A real timer runs in the asynchronous context in which it was set.
    const bound = AsyncResource.bind(callback);

    this.refresh = () => {
      this.dueAt = time.now + (ms >= 1 && ms < 2 ** 31 ? Math.trunc(ms) : 1);
      pending.add(this);
      return this;
    };
    this.fire = () => {
      pending.delete(this);
      if (repeats) this.refresh();
      bound();
    };
    this.refresh();
  }

  ref(): this {
    return this;
  }

  unref(): this {
    return this;
  }
}

function dateOf(now: () => number): DateConstructor {
  Date.now = now;

  return new Proxy(Date, {
    construct: (target, args, newTarget) =>
      Reflect.construct(target, args.length > 0 ? args : [now()], newTarget) as Date,
  });
}

function delay<T>(ms?: number, value?: T, { signal }: { signal?: AbortSignal } = {}): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    const abort = () => {
      clearTimeout(timer);
      reject(Object.assign(new Error('The operation was aborted', { cause: signal?.reason }), { name: 'AbortError' }));
    };
    const timer = setTimeout(() => {
      signal?.removeEventListener('abort', abort);
      resolve(value);
    }, ms);

    if (signal?.aborted) abort();
    signal?.addEventListener('abort', abort, { once: true });
  });
}

const socketTimers = new WeakMap<net.Socket, NodeJS.Timeout>();

/** Clients of brokers use it to limit a connect, so it needn't restart with traffic. */
function setSocketTimeout(this: net.Socket, ms: number, callback?: () => void): net.Socket {
  clearTimeout(socketTimers.get(this));
  if (ms > 0) {
    socketTimers.set(
      this,
      setTimeout(() => this.destroyed || this.emit('timeout'), ms),
    );
  }

  return callback === undefined || ms === 0 ? this : this.once('timeout', callback);
}

function timeoutSignal(ms: number): AbortSignal {
  const controller = new AbortController();
  setTimeout(() => controller.abort(new DOMException('The operation was aborted due to timeout', 'TimeoutError')), ms);

  return controller.signal;
}
