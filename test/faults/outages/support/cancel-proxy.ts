import { once } from 'node:events';
import net from 'node:net';

const cancelRequest = Buffer.from([0, 0, 0, 16, 4, 210, 22, 46]);
const backendKeyData = 'K\0\0\0\x0c';

/** A proxy in front of PostgreSQL or MySQL that can delay the requests that cancel a statement. It sees none under TLS. */
export class CancelProxy {
  /** How many such requests have arrived. */
  requests = 0;
  /** A request is passed on when this resolves. */
  delay: Promise<void> | undefined;
  /** Whether PostgreSQL's logins lose the message with the cancel key. */
  hidesKeys = false;
  /** Where new connections lead. Null resets them. */
  target: URL | null;
  readonly #url: string;
  readonly #server = net.createServer({ noDelay: true }, near => this.#accept(near));
  readonly #sockets = new Set<net.Socket>();

  private constructor(url: string) {
    this.#url = url;
    this.target = new URL(url);
  }

  static async start(url: string): Promise<CancelProxy> {
    const proxy = new CancelProxy(url);
    await once(proxy.#server.listen(0, '127.0.0.1'), 'listening');

    return proxy;
  }

  /** The server's address through the proxy. */
  get url(): string {
    return Object.assign(new URL(this.#url), { port: (this.#server.address() as net.AddressInfo).port }).href;
  }

  async stop(): Promise<void> {
    this.#sockets.forEach(socket => socket.destroy());
    await once(this.#server.close(), 'close');
  }

  #accept(near: net.Socket): void {
    if (this.target === null) {
      near.resetAndDestroy();
      return;
    }

    const far = net.connect({ port: Number(this.target.port), host: this.target.hostname, noDelay: true });
    for (const socket of [near, far]) this.#sockets.add(socket.on('error', () => {}));
    near.on('close', () => far.destroy());
    far.on('close', () => near.end());
    near.on('data', (data: Buffer) => {
      const isRequest = data.includes(cancelRequest) || data.includes('kill query');
      if (isRequest) this.requests++;
      if (isRequest && this.delay) void this.delay.then(() => far.write(data));
      else far.write(data);
    });
    far.on('data', (data: Buffer) => {
      const at = this.hidesKeys ? data.indexOf(backendKeyData, 0, 'latin1') : -1;
      near.write(at < 0 ? data : Buffer.concat([data.subarray(0, at), data.subarray(at + 13)]));
    });
  }
}
