import { BrokerProxy } from '../../faults/matrix/brokers/proxy.ts';
import { framer, type Link, type Wire } from '../../faults/matrix/brokers/wire.ts';

export const apiKeys = { fetch: 1, metadata: 3, offsetCommit: 8, offsetFetch: 9, apiVersions: 18 };
/** The highest versions of the requests without topic ids. */
const versionsWithoutIds = new Map([
  [apiKeys.metadata, 9],
  [apiKeys.fetch, 11],
]);

interface KafkaWire extends Wire {
  /** Whether the connection stays open, but carries nothing. */
  isDropped: boolean;
}

/** A proxy that follows Kafka's protocol, and names itself as the broker. */
export class KafkaProxy extends BrokerProxy<KafkaWire> {
  /** Makes new connections look like those to a broker before Kafka 2.8. */
  hidesTopicIds = false;
  /** Called before a request is passed on. */
  onRequest: (apiKey: number) => void = () => {};
  /** How long the replies to each kind of request take. */
  readonly delaysMs = new Map<number, number>();
  /** The speed at which each connection carries the replies to fetches. */
  fetchBytesPerSecond = Infinity;
  fetchedBytes = 0;
  readonly #brokerPort: number;

  static async start(brokerPort: number): Promise<KafkaProxy> {
    const proxy: KafkaProxy = new KafkaProxy(brokerPort, link => proxy.#wireOf(link));
    await proxy.listen();

    return proxy;
  }

  private constructor(brokerPort: number, wireOf: (link: Link) => KafkaWire) {
    super(brokerPort, wireOf);
    this.#brokerPort = brokerPort;
  }

  get connection(): { 'bootstrap.servers': string } {
    return { 'bootstrap.servers': `127.0.0.1:${this.port}` };
  }

  /** As a load balancer does that has lost its state. New connections work. */
  dropConnections(): void {
    for (const wire of this.wires) wire.isDropped = true;
  }

  #wireOf(link: Link): KafkaWire {
    const asked: number[] = [];
    let lastReply = Promise.resolve();
    const wire: KafkaWire = {
      isWaiting: false,
      isDropped: false,
      fromClient: framer(lengthOf, request => {
        asked.push(request.readInt16BE(4));
        this.onRequest(asked.at(-1)!);
        if (!wire.isDropped) link.toServer(request);
      }),
      fromServer: framer(lengthOf, reply => {
        const apiKey = asked.shift()!;
        const bytes = apiKey === apiKeys.fetch ? reply.length : 0;
        const delayMs = (this.delaysMs.get(apiKey) ?? 0) + (1000 * bytes) / this.fetchBytesPerSecond;
        this.fetchedBytes += bytes;
        this.#edit(apiKey, reply);
        lastReply = lastReply
          .then(() => delayMs && new Promise(resolve => setTimeout(resolve, delayMs)))
          .then(() => void (wire.isDropped || link.toClient(reply)));
      }),
    };

    return wire;
  }

  #edit(apiKey: number, reply: Buffer): void {
    const [ofBroker, ofProxy] = [addressOf(this.#brokerPort), addressOf(this.port)];
    for (let at; (at = reply.indexOf(ofBroker)) >= 0;) ofProxy.copy(reply, at);
    if (apiKey !== apiKeys.apiVersions || !this.hidesTopicIds) return;

    // Each entry has a key, the lowest and the highest version, and no tags.
    for (let left = reply[10]! - 1, at = 11; left > 0; left--, at += 7) {
      const highest = versionsWithoutIds.get(reply.readInt16BE(at));
      if (highest !== undefined) reply.writeInt16BE(highest, at + 4);
    }
  }
}

function lengthOf(data: Buffer): number {
  return data.length < 4 ? Infinity : 4 + data.readInt32BE();
}

function addressOf(port: number): Buffer {
  return Buffer.concat([Buffer.from('127.0.0.1'), Buffer.from([0, 0, port >> 8, port & 0xff])]);
}
