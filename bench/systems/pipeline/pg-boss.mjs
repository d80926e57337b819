import { fromKysely, PgBoss } from 'pg-boss';
import { chunksOf } from '../../host/in-parallel.mjs';
import { consumeByHand, createMessageTables, subscribeByHand, subscribeWithKafkaJs } from './by-hand.mjs';
import { bookPayment, bookPayments } from './payments.mjs';

export async function open({ orm, url, callers, size, onEffects }) {
  // Only the loop that fetches uses this pool, so a second connection would be idle.
  const pool = { connectionString: url, max: 1, idleTimeoutMillis: 0 };
  const boss = await new PgBoss({ ...pool, schedule: false, supervise: false }).start();
  const within = em => ({ db: fromKysely(em.getTransactionContext()) });
  const send = (em, [id]) => boss.send('receipt', { id }, { id, ...within(em) });
  const insert = (em, ids) => boss.insert('receipt', ids.map(jobOf), within(em));
  const consume = ids => consumeByHand(orm, ids, size ? insert : send).then(() => enqueued.resolve());
  const running = new Set();
  let enqueued = Promise.withResolvers();

  return {
    async prepare() {
      await createMessageTables(orm);
      await boss.createQueue('receipt');
    },
    consume: id => consume([id]),
    consumeBatch: consume,
    subscribe: address => subscribeByHand(address, { callers, size }, consume),
    subscribeToKafka: (address, onRecord) => subscribeWithKafkaJs(address, { callers, size, onRecord }, consume),

    startJobs() {
      const stopping = new AbortController();
      const loop = fetchJobs(stopping.signal);

      return () => {
        stopping.abort();
        enqueued.resolve();
        return loop;
      };
    },

    rowsPerMessage: ['inbox', 'outbox', `pgboss.job where state = 'completed'`],
    close: () => boss.stop(),
  };

  /** The consumer wakes this loop directly, so pg-boss pays for neither a polling interval nor a notification. */
  async function fetchJobs(signal) {
    while (!signal.aborted) {
      enqueued = Promise.withResolvers();
      const batchSize = (callers - running.size) * (size ?? 1);
      const jobs = await boss.fetch('receipt', { batchSize });
      await (size ? startBatches(jobs) : Promise.all(jobs.map(runJob)));
      if (jobs.length < batchSize) await enqueued.promise;
    }
  }

  /** Resolves when a slot is free, so that one fetch refills all free slots, as a claim of our executor does. */
  async function startBatches(jobs) {
    for (const batch of chunksOf(jobs, size)) {
      const done = runBatch(batch).then(() => running.delete(done));
      running.add(done);
    }
    if (running.size === callers) await Promise.race(running);
  }

  async function runJob(job) {
    await orm.em.fork().transactional(async em => {
      await bookPayment(em, job.data.id);
      await boss.complete('receipt', job.id, null, within(em));
    });
    onEffects(1);
  }

  async function runBatch(jobs) {
    const [jobIds, paymentIds] = [jobs.map(job => job.id), jobs.map(job => job.data.id)];
    await orm.em.fork().transactional(async em => {
      await bookPayments(em, paymentIds);
      await boss.complete('receipt', jobIds, null, within(em));
    });
    onEffects(jobs.length);
  }
}

function jobOf(id) {
  return { id, data: { id } };
}
