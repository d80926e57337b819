import { jetstream, jetstreamManager } from '@nats-io/jetstream';
import { connect as connectToNats } from '@nats-io/transport-node';
import { connect as connectToRabbitmq } from 'amqplib';
import { NatsServer } from '../../test/brokers/support/nats-server.ts';
import { RabbitmqServer } from '../../test/brokers/support/rabbitmq-server.ts';

/** The message name is the default destination, so the queue and the subject have that name. */
const name = 'bench';

/** `open(library, logger)` empties the queue and returns the library's transport and its consumer options. */
export async function startBrokers() {
  const natsServer = await NatsServer.start(NatsServer.find() ?? missing('nats-server'));
  const rabbitmqServer = await RabbitmqServer.start(RabbitmqServer.find() ?? missing('rabbitmq-server'));

  return {
    brokers: [
      { title: 'RabbitMQ quorum queue', open: (library, logger) => openRabbitmq(library, rabbitmqServer.url, logger) },
      { title: 'NATS JetStream', open: (library, logger) => openNats(library, natsServer.url, logger) },
    ],
    stop: () => Promise.all([natsServer.stop(), rabbitmqServer.stop()]),
  };
}

async function openRabbitmq({ rabbitmq }, url, logger) {
  const connection = await connectToRabbitmq(url);
  const channel = await connection.createChannel();
  await channel.deleteQueue(name);
  await channel.assertQueue(name, { durable: true, arguments: { 'x-queue-type': 'quorum' } });
  await connection.close();

  return { transport: rabbitmq({ url, logger }), source: { queue: name } };
}

async function openNats({ nats }, servers, logger) {
  const stream = await openStream(servers);
  await stream.close();

  return { transport: nats({ connection: { servers }, logger }), source: { stream: name, durable: name } };
}

/** Creates an empty NATS stream with a durable consumer. */
export async function openStream(servers) {
  const connection = await connectToNats({ servers });
  const manager = await jetstreamManager(connection);
  if ((await manager.streams.names().next()).includes(name)) await manager.streams.delete(name);
  await manager.streams.add({ name, subjects: [name] });
  await manager.consumers.add(name, { durable_name: name, ack_policy: 'explicit' });
  const client = jetstream(connection);

  return {
    address: { servers, stream: name, durable: name },
    publish: message => client.publish(name, JSON.stringify(message), { msgID: message.id }),
    close: () => connection.close(),
  };
}

function missing(program) {
  throw new Error(`${program} is not installed`);
}
