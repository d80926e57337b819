import { once } from 'node:events';
import net from 'node:net';

/** A TCP load balancer on loopback. It takes its ports in turn, and skips one that refuses the connection. */
export class LoadBalancer {
  /** How many connections it has accepted. */
  accepted = 0;
  /** While set, nothing is forwarded in either direction, and connections stay open. */
  isSilent = false;
  /** Sets `isSilent` when it is about to forward this text. */
  silentFrom: string | null = null;
  readonly #ports: readonly number[];
  readonly #clients = new Set<net.Socket>();
  readonly #server = net.createServer({ noDelay: true }, client => void this.#accept(client));

  private constructor(ports: readonly number[]) {
    this.#ports = ports;
  }

  static async start(urls: readonly string[]): Promise<LoadBalancer> {
    const balancer = new LoadBalancer(urls.map(url => Number(new URL(url).port)));
    await once(balancer.#server.listen(0, '127.0.0.1'), 'listening');

    return balancer;
  }

  get port(): number {
    return (this.#server.address() as net.AddressInfo).port;
  }

  /** How many connections of clients are open. */
  get open(): number {
    return this.#clients.size;
  }

  /** Closes all connections. */
  cut(): void {
    this.#clients.forEach(client => client.destroy());
  }

  async stop(): Promise<void> {
    this.cut();
    await new Promise(resolve => this.#server.close(resolve));
  }

  async #accept(client: net.Socket): Promise<void> {
    this.#clients.add(client);
    client.on('error', () => client.destroy()).on('close', () => this.#clients.delete(client));
    const server = await this.#connect(this.accepted++);

    if (server === null || client.destroyed) {
      client.destroy();
      server?.destroy();
      return;
    }
    this.#forward(client, server);
    this.#forward(server, client);
  }

  async #connect(turn: number): Promise<net.Socket | null> {
    for (const index of this.#ports.keys()) {
      const port = this.#ports[(turn + index) % this.#ports.length]!;
      const server = net.connect({ host: '127.0.0.1', port, noDelay: true }).on('error', () => server.destroy());
      const isConnected = await once(server, 'connect').then(
        () => true,
        () => false,
      );
      if (isConnected) return server;
    }

    return null;
  }

  #forward(from: net.Socket, to: net.Socket): void {
    from.on('data', (data: Buffer) => {
      this.isSilent ||= this.silentFrom !== null && data.includes(this.silentFrom);
      if (!this.isSilent) to.write(data);
    });
    from.on('close', () => to.end());
  }
}
