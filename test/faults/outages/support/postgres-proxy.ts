import { once } from 'node:events';
import net from 'node:net';
import { postgresUrl } from '../../../support/orm.ts';

const readyOutsideTransaction = 'Z\0\0\0\x05I';

type Pair = readonly [near: net.Socket, far: net.Socket | null];

/** A proxy between a process and PostgreSQL, or MySQL for a `mysql:` URL, that simulates network and server outages. */
export class PostgresProxy {
  /** The number of connection attempts, successful or not. */
  asked = 0;
  /**
   * Called for each reply that ends a transaction, including an implicit one. If true, the connection is cut instead.
   */
  losesCommitReply = () => false;
  /** Called for each reply of PostgreSQL that ends a transaction. If true, the connection is cut right behind it. */
  cutsAfterCommitReply = () => false;
  /** Called with each chunk that a client sends. */
  onRequest: (data: Buffer) => void = () => {};
  /** Called with each chunk that a client sends. Forgets its connection, and loses either the chunk or the answer. */
  forgetsAt: (data: Buffer, connection: object) => 'request' | 'answer' | null = () => null;
  /** Where new connections lead. */
  target: URL;
  readonly #server: net.Server;
  readonly #pairs = new Set<Pair>();
  readonly #forgotten = new WeakSet<object>();
  #state: 'there' | 'gone' | 'silent' = 'there';

  private constructor(target: URL) {
    this.target = target;
    this.#server = net.createServer({ noDelay: true }, near => this.#accept(near));
  }

  static async start(url = postgresUrl()): Promise<PostgresProxy> {
    const proxy = new PostgresProxy(new URL(url));
    proxy.#server.listen(0, '127.0.0.1');
    await once(proxy.#server, 'listening');

    return proxy;
  }

  get port(): number {
    return (this.#server.address() as net.AddressInfo).port;
  }

  get state(): 'there' | 'gone' | 'silent' {
    return this.#state;
  }

  /** The `client_port` that the server sees for the connection from this port. */
  serverSidePortOf(clientPort: number): number | undefined {
    return this.#pairFrom(clientPort)?.[1]?.localPort;
  }

  hasForgotten(clientPort: number): boolean {
    const pair = this.#pairFrom(clientPort);
    return pair !== undefined && this.#forgotten.has(pair);
  }

  /** Cuts every connection, including new ones. */
  goAway(): void {
    this.#state = 'gone';
    this.#cutAll();
  }

  /** Silently drops all traffic in both directions. */
  fallSilent(): void {
    this.#state = 'silent';
  }

  /**
   * Silently drops the traffic of existing connections, like a firewall that expired them. Neither side learns that the
   * other has closed. New connections work.
   */
  forget(): void {
    this.#pairs.forEach(pair => this.#forget(pair));
  }

  /** Data sent meanwhile is lost with its connection. */
  comeBack(): void {
    this.#cutAll();
    this.#state = 'there';
  }

  async stop(): Promise<void> {
    this.goAway();
    this.#server.close();
    await once(this.#server, 'close');
  }

  #accept(near: net.Socket): void {
    this.asked++;
    near.on('error', () => {});
    if (this.#state === 'gone') {
      near.destroy();
      return;
    }
    if (this.#state === 'silent') {
      this.#pairs.add([near, null]);
      return;
    }

    const { protocol, hostname, port } = this.target;
    const isCommitReply = protocol === 'mysql:' ? isMysqlCommitReply : isPostgresCommitReply;
    const far = net.connect({ port: Number(port), host: hostname, noDelay: true });
    const pair = [near, far] as const;
    this.#pairs.add(pair);
    far.on('error', () => {});
    near.on('data', (data: Buffer) => this.onRequest(data));
    near.on('data', (data: Buffer) => {
      if (this.#state !== 'there') return;
      const lost = this.forgetsAt(data, pair);
      if (lost === 'request') return this.#forget(pair);
      // The rest of a long request may follow in other chunks.
      if (lost === 'answer') far.removeAllListeners('data').once('data', () => this.#forget(pair));
      far.write(data);
    });
    far.on('data', (data: Buffer) => {
      if (this.#state !== 'there' || near.writableEnded) return;
      const idleAt = data.indexOf(readyOutsideTransaction, 0, 'latin1');
      if (isCommitReply(data) && this.losesCommitReply()) far.destroy();
      else if (idleAt >= 0 && this.cutsAfterCommitReply()) near.end(data.subarray(0, idleAt + 6));
      else near.write(data);
    });
    for (const socket of pair) {
      socket.on('close', () => {
        if (this.#forgotten.has(pair)) return;
        near.destroy();
        far.destroy();
        this.#pairs.delete(pair);
      });
    }
  }

  /** A forgotten pair outlives its client, whose port a later connection may get. */
  #pairFrom(clientPort: number): Pair | undefined {
    return [...this.#pairs].reverse().find(([near]) => near.remotePort === clientPort);
  }

  #forget(pair: Pair): void {
    this.#forgotten.add(pair);
    pair.forEach(socket => socket && Object.assign(socket.removeAllListeners('data'), { allowHalfOpen: true }));
  }

  #cutAll(): void {
    for (const [near, far] of this.#pairs) {
      near.destroy();
      far?.destroy();
    }
    this.#pairs.clear();
  }
}

/** Ends with ReadyForQuery outside a transaction, and isn't the reply to the login. */
function isPostgresCommitReply(data: Buffer): boolean {
  return data.subarray(-6).toString('latin1') === readyOutsideTransaction && data.toString('latin1', 0, 1) !== 'R';
}

/** An OK packet outside a transaction. The reply to the login has a higher sequence number. */
function isMysqlCommitReply(data: Buffer): boolean {
  if (data.length < 11 || data.readUIntLE(0, 3) !== data.length - 4 || data[3] !== 1 || data[4] !== 0) return false;

  // The status flags follow two length-encoded integers: the affected rows and the insert id.
  const after = (offset: number) => offset + ({ 252: 3, 253: 4, 254: 9 }[data[offset]!] ?? 1);
  return (data[after(after(5))]! & 1) === 0;
}
