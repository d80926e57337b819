import { jetstreamManager } from '@nats-io/jetstream';
import { connect as connectToNats, nanos } from '@nats-io/transport-node';
import { connect as connectToRabbitmq } from 'amqplib';
import { NatsServer } from '../brokers/support/nats-server.ts';
import { RabbitmqServer } from '../brokers/support/rabbitmq-server.ts';
import { destination } from './app/shop.ts';
import { pause } from './pause.ts';

const uptimeMs = 45_000;

/** A broker with the soak's queue, which can be killed repeatedly and restarts with its data. */
export class RestartableBroker {
  restarts = 0;
  readonly #server: NatsServer | RabbitmqServer;

  private constructor(server: NatsServer | RabbitmqServer) {
    this.#server = server;
  }

  static async start(name: string): Promise<RestartableBroker> {
    if (name === 'nats') return new RestartableBroker(await startNats());
    if (name === 'rabbitmq') return new RestartableBroker(await startRabbitmq());
    throw new Error(`\`--broker\` must be nats, rabbitmq or none, got ${name}`);
  }

  get url(): string {
    return this.#server.url;
  }

  async restartUntil(over: AbortSignal): Promise<void> {
    for (;;) {
      await pause(uptimeMs, over);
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

function missing(program: string): never {
  throw new Error(`${program} is not installed. Install it, or pass \`--broker none\`.`);
}
