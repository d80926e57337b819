// The consumer, inbox and outbox that the user of another job queue writes by hand.
import { chunksOf } from '../../host/in-parallel.mjs';
import { insertPayment } from './payments.mjs';

export async function createMessageTables({ em }) {
  await em.execute('create table inbox (id varchar(255) primary key)');
  await em.execute(
    'create table outbox (id varchar(255) primary key, name varchar(255) not null, content text not null)',
  );
}

/** Consumes all `ids` in one transaction, with one statement per table. `enqueue` gets those that aren't duplicates. */
export function consumeByHand(orm, ids, enqueue) {
  return orm.em.fork().transactional(async em => {
    const insertReceipts = `insert into inbox values ${ids.map(() => '(?)').join()} on conflict do nothing returning id`;
    const newIds = (await em.execute(insertReceipts, ids)).map(({ id }) => id);
    if (newIds.length === 0) return;

    for (const id of newIds) insertPayment(em, id);
    await enqueue(em, newIds);
    await em.execute(
      `insert into outbox (id, name, content) values ${newIds.map(() => '(?, ?, ?)').join()}`,
      newIds.flatMap(id => [id, 'payment.booked', JSON.stringify({ id })]),
    );
  });
}

/** A NATS consumer that passes the ids that are ready, up to `size`, to `consume`. Returns the function that stops it. */
export async function subscribeByHand({ servers, stream, durable }, { callers, size = 1 }, consume) {
  const { connect } = await import('@nats-io/transport-node');
  const { jetstream } = await import('@nats-io/jetstream');
  const connection = await connect({ servers, noAsyncTraces: true });
  const consumer = await jetstream(connection).consumers.get(stream, durable);
  const ready = [];
  const running = new Set();
  const messages = await consumer.consume({
    max_messages: Math.max(100, callers * size),
    callback: delivery => void (ready.push(delivery) === 1 && setImmediate(dispatch)),
  });

  return async () => {
    await Promise.all([messages.close(), ...running]);
    await connection.drain();
  };

  function dispatch() {
    while (ready.length > 0 && running.size < callers) {
      const deliveries = ready.splice(0, size);
      const handled = consume(deliveries.map(delivery => delivery.json().id)).then(() => {
        for (const delivery of deliveries) delivery.ack();
        running.delete(handled);
        dispatch();
      });
      running.add(handled);
    }
  }
}

/** A KafkaJS consumer that works on all partitions at once, and on each in order. Returns the function that stops it. */
export async function subscribeWithKafkaJs({ brokers, topic }, { callers, size, onRecord }, consume) {
  const { Kafka, logLevel } = (await import('kafkajs')).default;
  // Stopping waits for the running fetch. Our consumer has the same limit.
  const options = { groupId: topic, maxWaitTimeInMs: 100 };
  const consumer = new Kafka({ brokers, logLevel: logLevel.NOTHING }).consumer(options);
  const idOf = ({ value }) => (onRecord(), JSON.parse(value).id);
  const eachMessage = ({ message }) => consume([idOf(message)]);
  const eachBatch = async ({ batch }) => {
    for (const messages of chunksOf(batch.messages, size)) await consume(messages.map(idOf));
  };

  await consumer.subscribe({ topic, fromBeginning: true });
  await consumer.run({ partitionsConsumedConcurrently: callers, ...(size ? { eachBatch } : { eachMessage }) });
  return () => consumer.disconnect();
}
