import kafkajs, { type Consumer, type Kafka, type KafkaMessage, type Message } from 'kafkajs';
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import net from 'node:net';
import { createInterface } from 'node:readline';
import { pipeline } from 'node:stream';

export const errorCodes = {
  none: 0,
  unknownTopic: 3,
  tooLarge: 10,
  invalidTopic: 17,
  rebalancing: 27,
  unauthorizedTopic: 29,
};
const apiKeys = { produce: 0, joinGroup: 11, heartbeat: 12, leaveGroup: 13, syncGroup: 14 };
const brokerId = 1;

/** The Kafka cluster of one test: librdkafka's mock, behind a proxy that adds the size limit that the mock lacks. */
export class MockCluster {
  address!: string;
  kafka!: Kafka;
  maxProduceBytes = Infinity;
  readonly #mock = spawn(process.env.LIBRDKAFKA_PYTHON!, ['mock-cluster.py']);
  readonly #answers = createInterface(this.#mock.stdout)[Symbol.asyncIterator]();
  readonly #proxy = net.createServer({ noDelay: true });
  readonly #readers: Consumer[] = [];
  #silence = Promise.resolve();

  async start(): Promise<this> {
    this.#mock.stderr.on('data', text => console.error(String(text)));
    const mockPort = Number((await this.#answer()).split(':')[1]);
    this.#proxy.on('connection', client => {
      const broker = net.connect({ host: '127.0.0.1', port: mockPort, noDelay: true });
      pipeline(client, this.#forward.bind(this), broker, client, () => client.destroy());
    });
    await once(this.#proxy.listen(0, '127.0.0.1'), 'listening');
    const { port } = this.#proxy.address() as net.AddressInfo;
    await this.#call('broker_set_host_port', brokerId, '127.0.0.1', port);

    // JavaScript clients can't read the mock's replies to later versions of these requests.
    await this.#call('set_apiversion', apiKeys.joinGroup, 0, 5);
    await this.#call('set_apiversion', apiKeys.leaveGroup, 0, 1);
    await this.#call('set_apiversion', apiKeys.syncGroup, 0, 3);
    await this.#call('group_initial_rebalance_delay_ms', 100);

    this.address = `127.0.0.1:${port}`;
    const logLevel = kafkajs.logLevel.NOTHING;
    this.kafka = new kafkajs.Kafka({ brokers: [this.address], connectionTimeout: 10_000, logLevel });
    return this;
  }

  async stop(): Promise<void> {
    await Promise.all(this.#readers.map(reader => reader.disconnect()));
    this.#proxy.close();
    this.#mock.stdin.end();
    await once(this.#mock, 'close');
  }

  /** The mock creates any topic on its first use, so a missing one needs an error too. It applies only to metadata requests. */
  async setTopicError(topic: string, code: number): Promise<void> {
    await this.#call('topic_set_error', topic, code);
  }

  /** Answers the next heartbeat as a broker does when another consumer joins. */
  async announceRebalance(): Promise<void> {
    await this.#call('push_request_errors', apiKeys.heartbeat, 1, errorCodes.rebalancing);
  }

  async duringOutage(work: () => Promise<void>): Promise<void> {
    await this.#call('broker_set_down', brokerId);
    await work();
    await this.#call('broker_set_up', brokerId);
  }

  /** Holds back all requests, and leaves their connections open. */
  async duringSilence(work: () => Promise<void>): Promise<void> {
    await (this.#silence = work());
  }

  async send(topic: string, messages: Message[]): Promise<void> {
    const producer = this.kafka.producer();
    await producer.connect();
    await producer.send({ topic, messages });
    await producer.disconnect();
  }

  /** Returns an array that fills with the topic's records. */
  async read(topic: string): Promise<KafkaMessage[]> {
    const records: KafkaMessage[] = [];
    const reader = this.kafka.consumer({ groupId: randomUUID(), maxWaitTimeInMs: 200 });
    this.#readers.push(reader);
    await reader.connect();
    await reader.subscribe({ topic, fromBeginning: true });
    await reader.run({ eachMessage: async ({ message }) => void records.push(message) });
    return records;
  }

  /** A request begins with its length in four bytes, and its API key in two. */
  async *#forward(chunks: AsyncIterable<Buffer>): AsyncIterable<Buffer> {
    let rest = Buffer.alloc(0);

    for await (const chunk of chunks) {
      rest = Buffer.concat([rest, chunk]);
      while (rest.length >= 4 && rest.length >= 4 + rest.readInt32BE()) {
        const request = rest.subarray(0, 4 + rest.readInt32BE());
        rest = rest.subarray(request.length);
        if (request.readInt16BE(4) === apiKeys.produce && request.length > this.maxProduceBytes) {
          await this.#call('push_request_errors', apiKeys.produce, 1, errorCodes.tooLarge);
        }
        await this.#silence;
        yield request;
      }
    }
  }

  async #call(name: string, ...values: Array<string | number>): Promise<void> {
    this.#mock.stdin.write(`${JSON.stringify([name, ...values])}\n`);
    await this.#answer();
  }

  async #answer(): Promise<string> {
    const { done, value } = await this.#answers.next();
    assert.ok(!done, 'The mock cluster has exited.');
    return value;
  }
}
