import { once } from 'node:events';
import net from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import type { Restore } from '../contracts.ts';
import type { Traffic } from '../worker/protocol.ts';
import { BrokerClock } from './clock.ts';
import type { Link, Wire } from './wire.ts';

/** A batch of 500 small messages then takes about twice the relay's timeout, or more. */
const slowBytesPerSecond = 4096;

interface Connection<W> {
  readonly near: net.Socket;
  readonly far: net.Socket;
  readonly wire: W;
  /** What the client has sent and a slow network hasn't carried yet. */
  unsent: Buffer;
}

/**
 * Sits between the workers of one cell and a shared broker. It breaks the network, and knows when nothing is in
 * transit.
 */
export class BrokerProxy<W extends Wire = Wire> {
  readonly clock = new BrokerClock();
  hasHadOutage = false;
  readonly #server = net.createServer({ noDelay: true }, near => this.#accept(near));
  readonly #connections = new Set<Connection<W>>();
  readonly #targetPort: number;
  readonly #wireOf: (link: Link) => W;
  #state: 'up' | 'down' | 'silent' = 'up';
  /** The bytes that may still pass in this second. */
  #allowance = Infinity;

  constructor(targetPort: number, wireOf: (link: Link) => W) {
    this.#targetPort = targetPort;
    this.#wireOf = wireOf;
  }

  get port(): number {
    return (this.#server.address() as net.AddressInfo).port;
  }

  get wires(): W[] {
    return [...this.#connections].filter(({ near }) => !near.destroyed).map(({ wire }) => wire);
  }

  async listen(): Promise<void> {
    await once(this.#server.listen(0, '127.0.0.1'), 'listening');
  }

  begin(outage: 'down' | 'silent' | 'slow'): Restore {
    this.hasHadOutage = true;
    if (outage === 'slow') return this.#slowDown();

    this.#state = outage;
    if (outage === 'down') this.#cutAll();
    return () => {
      this.#cutAll();
      this.#state = 'up';
    };
  }

  /** Resolves when the server has answered every request, or after a second, so that the caller can give up. */
  async untilAnswered(): Promise<void> {
    for (let polls = 0; polls < 1000 && this.#isWaiting(); polls++) await delay(1);
  }

  /** Whether both sides have read all that was sent on these connections of a worker, and no reply is due. */
  isSettled(traffic: readonly Traffic[]): boolean {
    const isEven = ({ port, sent, received }: Traffic) =>
      [...this.#connections].some(({ near }) => {
        return !near.destroyed && near.remotePort === port && near.bytesRead === sent && near.bytesWritten === received;
      });

    return !this.#isWaiting() && traffic.every(isEven);
  }

  async stop(): Promise<void> {
    this.#cutAll();
    this.#connections.forEach(({ far }) => far.destroy());
    await once(this.#server.close(), 'close');
  }

  #isWaiting(): boolean {
    return [...this.#connections].some(({ wire }) => wire.isWaiting);
  }

  #accept(near: net.Socket): void {
    near.on('error', () => {});
    if (this.#state === 'down') {
      near.destroy();
      return;
    }

    const far = net.connect({ port: this.#targetPort, host: '127.0.0.1', noDelay: true }).on('error', () => {});
    const connection = { near, far, wire: this.#wireOf(this.#linkOf(near, far)), unsent: Buffer.alloc(0) };
    // The wire must see the last replies: they may be deliveries, which the broker then waits for.
    const closeIfAbandoned = () => near.destroyed && !connection.wire.isWaiting && far.end();
    this.#connections.add(connection);

    near.on('data', (data: Buffer) => {
      if (this.#state !== 'up') return;
      connection.unsent = Buffer.concat([connection.unsent, data]);
      this.#carry(connection);
    });
    far.on('data', (data: Buffer) => {
      connection.wire.fromServer(data);
      closeIfAbandoned();
    });
    near.on('close', closeIfAbandoned);
    far.on('close', () => {
      this.#connections.delete(connection);
      near.destroySoon();
    });
  }

  #linkOf(near: net.Socket, far: net.Socket): Link {
    return {
      toServer: data => void far.write(data),
      toClient: data => void (this.#state === 'up' && near.writable && near.write(data)),
      cut: () => void (this.#state === 'up' && near.destroy()),
      after: (ms, callback) => this.clock.after(ms, () => near.destroyed || callback()),
    };
  }

  #carry(connection: Connection<W>): void {
    const data = connection.unsent.subarray(0, Math.min(this.#allowance, connection.unsent.length));
    if (data.length === 0 || connection.near.destroyed) return;

    connection.unsent = connection.unsent.subarray(data.length);
    this.#allowance -= data.length;
    connection.wire.fromClient(data);
  }

  #slowDown(): Restore {
    let cancel = () => {};
    const allow = (bytes: number) => {
      this.#allowance = bytes;
      [...this.#connections].reverse().forEach(connection => this.#carry(connection));
    };
    const tick = () => {
      allow(slowBytesPerSecond);
      cancel = this.clock.after(1000, tick);
    };
    tick();

    return () => {
      cancel();
      allow(Infinity);
    };
  }

  #cutAll(): void {
    this.#connections.forEach(({ near }) => near.destroy());
  }
}
