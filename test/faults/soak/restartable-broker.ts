import { jetstreamManager } from '@nats-io/jetstream';
import { connect as connectToNats, nanos } from '@nats-io/transport-node';
import { connect as connectToRabbitmq } from 'amqplib';
import { NatsServer } from '../../brokers/support/nats-server.ts';
import { RabbitmqServer } from '../../brokers/support/rabbitmq-server.ts';
import { KafkaPeer } from '../../kafka/support/kafka-peer.ts';
import { KafkaCluster } from '../../kafka/support/kafka-server.ts';
import { destination } from './app/shop.ts';
import { pause } from './pause.ts';

const uptimeMs = 45_000;
/** Its restart takes many seconds, in which no kill can strike a callback. */
const kafkaUptimeMs = 120_000;
const kafkaPartitions = 12;

type Server = Pick<NatsServer, 'url' | 'start' | 'crash' | 'stop'>;

/** A broker with the soak's queue, which can be killed repeatedly and restarts with its data. */
export class RestartableBroker {
  restarts = 0;
  readonly #server: Server;
  readonly #uptimeMs: number;

  private constructor(server: Server, ms = uptimeMs) {
    this.#server = server;
    this.#uptimeMs = ms;
  }

  static async start(name: string): Promise<RestartableBroker> {
    if (name === 'nats') return new RestartableBroker(await startNats());
    if (name === 'rabbitmq') return new RestartableBroker(await startRabbitmq());
    if (name === 'kafka') return new RestartableBroker(await startKafka(), kafkaUptimeMs);
    throw new Error(`\`--broker\` must be nats, rabbitmq, kafka or none, got ${name}`);
  }

  get url(): string {
    return this.#server.url;
  }

  async restartUntil(over: AbortSignal): Promise<void> {
    for (;;) {
      await pause(this.#uptimeMs, over);
      if (over.aborted) return;
      await this.#server.crash();
      await this.#server.start();
      this.restarts++;
    }
  }

  stop(): Promise<void> {
    return this.#server.stop();
  }
}

async function startNats(): Promise<NatsServer> {
  const server = await NatsServer.start(NatsServer.find() ?? missing('nats-server'));
  const connection = await connectToNats({ servers: server.url });
  const manager = await jetstreamManager(connection);
  // A killed server can lose the consumer's position and replay the stream, so messages expire before their receipts.
  await manager.streams.add({ name: destination, subjects: [destination], max_age: nanos(360_000) });
  await manager.consumers.add(destination, {
    durable_name: destination,
    ack_policy: 'explicit',
    ack_wait: nanos(8000),
  });
  await connection.close();

  return server;
}

async function startRabbitmq(): Promise<RabbitmqServer> {
  const server = await RabbitmqServer.start(RabbitmqServer.find() ?? missing('rabbitmq-server'));
  const connection = await connectToRabbitmq(server.url);
  const channel = await connection.createChannel();
  // Each kill redelivers the messages that wait for an inbox lease, which would exceed the default limit of 20.
  await channel.assertQueue(destination, {
    durable: true,
    arguments: { 'x-queue-type': 'quorum', 'x-delivery-limit': 1000 },
  });
  await connection.close();

  return server;
}

async function startKafka(): Promise<Server> {
  const cluster = await KafkaCluster.start({ settings: () => ({ 'group.min.session.timeout.ms': 1000 }) });
  const peer = await KafkaPeer.connect(cluster.brokers);
  await peer.createTopic(destination, kafkaPartitions);
  await peer.close();
  const node = cluster.nodes[0]!.process;

  return {
    url: `kafka://${cluster.brokers[0]}`,
    start: () => node.start(),
    crash: () => node.crash(),
    stop: () => cluster.stop(),
  };
}

function missing(program: string): never {
  throw new Error(`${program} is not installed. Install it, or pass \`--broker none\`.`);
}
