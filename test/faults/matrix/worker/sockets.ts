import net from 'node:net';
import { isDeepStrictEqual } from 'node:util';
import type { Quiet, Traffic } from './protocol.ts';

// Taken before virtual time replaces them.
const { setTimeout: setRealTimeout, clearTimeout: clearRealTimeout } = globalThis;
/** After this long without a reply, the test is asked whether one can come. It never decides an outcome. */
const askAfterMs = 40;

/** Tracks the connections that this process opens, to know when it is idle. */
export class Sockets {
  /** The most that were open at once, to the database and to the broker. */
  peak = 0;
  peakToBroker = 0;
  /** A broker sends unasked and leaves acknowledgements unanswered, so only its proxy can tell when these are idle. */
  readonly #toBroker = new Set<net.Socket>();
  readonly #open = new Set<net.Socket>();
  /** Those that have sent something and received nothing since. */
  readonly #unanswered = new Set<net.Socket>();
  readonly #expectsReply = new WeakMap<net.Socket, () => boolean>();
  /** The local ports that have received data since the last report. The test may wrongly list them as stalled. */
  readonly #resumed = new Set<number | undefined>();
  #onChange = () => {};

  install(brokerPort: number): void {
    before('connect', (socket, args) => {
      if (portOf(args) === brokerPort) {
        this.#toBroker.add(socket);
        this.peakToBroker = Math.max(this.peakToBroker, this.#toBroker.size);
        return;
      }
      this.#open.add(socket);
      this.#unanswered.add(socket);
      this.peak = Math.max(this.peak, [...this.#open].filter(each => !each.writableEnded).length);
    });
    before('write', socket => this.#open.has(socket) && this.#unanswered.add(socket));
    before('push', socket => {
      this.#unanswered.delete(socket);
      this.#resumed.add(socket.localPort);
      if (this.#open.has(socket)) this.#onChange();
    });
    before('destroy', socket => {
      this.#unanswered.delete(socket);
      this.#toBroker.delete(socket);
      if (this.#open.delete(socket)) this.#onChange();
    });
  }

  /** A reply may arrive in several chunks, or behind a notification, so only the driver knows when it is complete. */
  follow(socket: net.Socket, expectsReply: () => boolean): void {
    this.#expectsReply.set(socket, expectsReply);
  }

  /** Returns the state from which the test decides which connections are quiet. */
  report(): { waiting: number[]; traffic: Traffic[] } {
    this.#resumed.clear();

    return { waiting: this.#waiting, traffic: this.#traffic };
  }

  /** The local ports of the connections that wait for a reply. */
  get #waiting(): number[] {
    return [...this.#open]
      .filter(socket => this.#unanswered.has(socket) || this.#expectsReply.get(socket)?.())
      .map(({ localPort }) => localPort ?? 0);
  }

  get #traffic(): Traffic[] {
    return [...this.#toBroker].map(({ localPort = 0, bytesWritten, bytesRead, writableEnded }) => {
      // A connection that is closing matches no state of the proxy, so time waits for its end.
      return { port: writableEnded ? 0 : localPort, sent: bytesWritten, received: bytesRead };
    });
  }

  /**
   * Resolves to true when nothing is left to do but to wait for timers and quiet connections, or to false if a reply is late or
   * there was traffic with the broker.
   */
  async untilIdle({ stalled, settled }: Quiet): Promise<boolean> {
    for (let quietTurns = 0; quietTurns < 2;) {
      await new Promise(resolve => setImmediate(resolve));
      const isWaiting = this.#waiting.some(port => !stalled.includes(port) || this.#resumed.has(port));
      if (isWaiting && !(await this.#changes())) return false;

      quietTurns = isWaiting || hasPendingWork() ? 0 : quietTurns + 1;
    }

    return isDeepStrictEqual(this.#traffic, settled);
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

/** `connect()` takes a port, options, or an array of its own arguments. */
function portOf(args: unknown[]): number {
  const [first] = args.flat() as [number | { readonly port?: number | string }];

  return Number(typeof first === 'object' ? first.port : first);
}

function before(
  method: 'connect' | 'write' | 'push' | 'destroy',
  listener: (socket: net.Socket, args: unknown[]) => unknown,
): void {
  const original = Reflect.get(net.Socket.prototype, method) as (...args: unknown[]) => unknown;

  Reflect.set(net.Socket.prototype, method, function (this: net.Socket, ...args: unknown[]) {
    listener(this, args);
    return original.apply(this, args);
  });
}
