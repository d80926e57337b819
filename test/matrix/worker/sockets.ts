import net from 'node:net';

// Taken before virtual time replaces them.
const { setTimeout: setRealTimeout, clearTimeout: clearRealTimeout } = globalThis;
/** After this long without a reply, the test is asked whether one can come. It never decides an outcome. */
const askAfterMs = 40;

/** Tracks the connections that this process opens, to know when it is idle. */
export class Sockets {
  /** The most that were open at once. */
  peak = 0;
  readonly #open = new Set<net.Socket>();
  /** Those that have sent something and received nothing since. */
  readonly #waiting = new Set<net.Socket>();
  #onChange = () => {};

  install(): void {
    before('connect', socket => {
      this.#open.add(socket);
      this.#waiting.add(socket);
      this.peak = Math.max(this.peak, [...this.#open].filter(each => !each.writableEnded).length);
    });
    before('write', socket => this.#open.has(socket) && this.#waiting.add(socket));
    before('push', socket => this.#waiting.delete(socket) && this.#onChange());
    before('destroy', socket => {
      this.#open.delete(socket);
      if (this.#waiting.delete(socket)) this.#onChange();
    });
  }

  /** The local ports of the connections that wait for a reply. */
  get waiting(): number[] {
    return [...this.#waiting].map(({ localPort }) => localPort ?? 0);
  }

  /** Resolves to true when nothing is left to do but to wait for timers and stalled connections, or to false if a reply is late. */
  async untilIdle(stalled: readonly number[]): Promise<boolean> {
    for (let quietTurns = 0; quietTurns < 2;) {
      await new Promise(resolve => setImmediate(resolve));
      const isWaiting = this.waiting.some(port => !stalled.includes(port));
      if (isWaiting && !(await this.#changes())) return false;

      quietTurns = isWaiting || hasPendingWork() ? 0 : quietTurns + 1;
    }

    return true;
  }

  #changes(): Promise<boolean> {
    return new Promise(resolve => {
      const timer = setRealTimeout(() => resolve(false), askAfterMs);
      this.#onChange = () => {
        clearRealTimeout(timer);
        resolve(true);
      };
    });
  }
}

function hasPendingWork(): boolean {
  return process.getActiveResourcesInfo().some(name => /^(Immediate|FSReq|CloseReq|GetAddrInfo)/.test(name));
}

function before(method: 'connect' | 'write' | 'push' | 'destroy', listener: (socket: net.Socket) => unknown): void {
  const original = Reflect.get(net.Socket.prototype, method) as (...args: unknown[]) => unknown;

  Reflect.set(net.Socket.prototype, method, function (this: net.Socket, ...args: unknown[]) {
    listener(this);
    return original.apply(this, args);
  });
}
