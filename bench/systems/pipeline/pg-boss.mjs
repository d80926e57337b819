import { fromKysely, PgBoss } from 'pg-boss';
import { range } from '../../measure/numbers.mjs';
import { consumeByHand, createMessageTables } from './by-hand.mjs';
import { bookPayment } from './payments.mjs';

/** `callers` defaults to the concurrency of our consumers and executors. */
export async function open({ orm, url, callers = 10, onEffect }) {
  const boss = await new PgBoss({ connectionString: url, max: 4, schedule: false, supervise: false }).start();
  const within = em => ({ db: fromKysely(em.getTransactionContext()) });
  const consume = id => consumeByHand(orm, id, em => boss.send('receipt', { id }, { id, ...within(em) }));
  let enqueued;

  return {
    async prepare() {
      await createMessageTables(orm);
      await boss.createQueue('receipt');
    },
    consume,
    startJobs: () => void fetchJobs(),

    async subscribe({ servers, stream, durable }) {
      const { connect } = await import('@nats-io/transport-node');
      const { jetstream } = await import('@nats-io/jetstream');
      const connection = await connect({ servers, noAsyncTraces: true });
      const messages = await (await jetstream(connection).consumers.get(stream, durable)).consume();
      const deliveries = messages[Symbol.asyncIterator]();
      const loops = range(callers).map(() => handleDeliveries(deliveries));

      return async () => {
        await Promise.all([messages.close(), ...loops]);
        await connection.drain();
      };
    },

    close: () => boss.stop(),
  };

  async function handleDeliveries(deliveries) {
    for await (const delivery of deliveries) {
      await consume(delivery.json().id);
      enqueued.resolve();
      delivery.ack();
    }
  }

  /** The consumer wakes this loop directly, so pg-boss pays for neither a polling interval nor a notification. */
  async function fetchJobs() {
    while (true) {
      enqueued = Promise.withResolvers();
      const batch = await boss.fetch('receipt', { batchSize: callers });
      await Promise.all(batch.map(runJob));
      if (batch.length < callers) await enqueued.promise;
    }
  }

  async function runJob(job) {
    await orm.em.fork().transactional(async em => {
      await bookPayment(em, job.data.id);
      await boss.complete('receipt', job.id, null, within(em));
    });
    onEffect();
  }
}
