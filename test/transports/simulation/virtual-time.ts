import { setImmediate as realImmediate } from 'node:timers';

/** Each run begins after the last, because the library numbers a process's arrivals by a time that never goes back. */
let latestWallTime = Date.UTC(2030, 0, 1);
/** Far more than any scenario needs, so that only a busy loop reaches it. */
const maxTimers = 300_000;

export class Timer {
  readonly dueAt: number;
  readonly owner: object | null;
  callback: (() => void) | null;
  keepsAlive = false;

  constructor(dueAt: number, owner: object | null, callback: () => void) {
    this.dueAt = dueAt;
    this.owner = owner;
    this.callback = callback;
  }

  cancel(): void {
    this.callback = null;
  }

  unref(): this {
    this.keepsAlive = false;
    return this;
  }
}

/**
 * Replaces the global timers and clocks, and runs one timer at a time with all promises that it settles. Unlike Jest's
 * fake timers, it knows which simulated process has set each timer: that is the owner of the timer that is running.
 */
export class VirtualTime {
  /** In ms since the start. */
  now = 0;
  readonly #epoch = (Math.ceil(latestWallTime / 1000) + 1) * 1000;
  /** The next one is last. */
  readonly #timers: Timer[] = [];
  #owner: object | null = null;

  after(ms: number, callback: () => void, owner = this.#owner): Timer {
    const timer = new Timer(this.now + ms, owner, callback);
    this.#timers.splice(this.#timers.findLastIndex(({ dueAt }) => dueAt > timer.dueAt) + 1, 0, timer);
    return timer;
  }

  sleep(ms: number, owner = this.#owner): Promise<void> {
    return new Promise(resolve => this.after(ms, resolve, owner));
  }

  /** Whether a global timer of this owner would keep a real process from exiting. */
  keepsAlive(owner: object): boolean {
    return this.#timers.some(timer => timer.owner === owner && timer.keepsAlive && timer.callback !== null);
  }

  /** Advances the time until `script` has ended, or `check` throws after a timer. */
  async run(script: () => Promise<void>, check: () => void = () => {}): Promise<void> {
    const restore = this.#replaceGlobals();
    try {
      let hasEnded = false;
      const result = script().finally(() => (hasEnded = true));
      result.catch(() => {});

      for (let count = 0; count < maxTimers; count++) {
        await settlePromises();
        check();
        if (hasEnded) return await result;
        this.#runNext();
      }
      throw new Error(`More than ${maxTimers} timers have run, as in a busy loop.`);
    } finally {
      restore();
    }
  }

  #runNext(): void {
    while (this.#timers.at(-1)?.callback === null) this.#timers.pop();
    const timer = this.#timers.pop();
    if (timer === undefined) throw new Error('The script waits, but no timer is left.');

    this.now = timer.dueAt;
    latestWallTime = this.#epoch + this.now;
    this.#owner = timer.owner;
    timer.callback!();
  }

  #replaceGlobals(): () => void {
    const real = { setTimeout, clearTimeout, setImmediate, clearImmediate, Date, performance };
    const set = (ms: number, callback: () => void) => Object.assign(this.after(ms, callback), { keepsAlive: true });
    const clear = (timer?: Timer) => timer?.cancel();
    const wallTime = () => this.#epoch + this.now;

    Object.assign(globalThis, {
      setTimeout: (callback: (value: unknown) => void, ms: number, value: unknown) =>
        set(ms >= 1 && ms < 2 ** 31 ? Math.trunc(ms) : 1, () => callback(value)),
      setImmediate: (callback: () => void) => set(0, callback),
      clearTimeout: clear,
      clearImmediate: clear,
      performance: { now: () => this.now },
      Date: class extends real.Date {
        static override now = wallTime;

        constructor(ms = wallTime()) {
          super(ms);
        }
      },
    });
    return () => void Object.assign(globalThis, real);
  }
}

/** The library's `nextTurn()` ignores replaced timers. A loop that resumed after the next timer would get that one's owner. */
async function settlePromises(): Promise<void> {
  do await new Promise(resolve => realImmediate(resolve));
  while (process.getActiveResourcesInfo().includes('Immediate'));
}
