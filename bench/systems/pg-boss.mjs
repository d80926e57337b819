import { fromKysely, PgBoss } from 'pg-boss';
import { range } from '../measure/numbers.mjs';

/** pg-boss has queues but no definitions, so the definitions of a queue share its workers. */
export async function open({ url, queues, connections, options: { notify = false, ...options } }) {
  const boss = new PgBoss({
    connectionString: url,
    max: connections,
    useListenNotify: notify,
    schedule: false,
    supervise: false,
  });
  boss.on('error', error => console.error('pg-boss:', error.message)).on('warning', () => {});
  await boss.start();
  const queueOf = kind => `queue${kind % queues}`;
  const count = async where =>
    (await boss.getDb().executeSql(`select count(*)::int from pgboss.job where ${where}`)).rows[0].count;

  return {
    async prepare() {
      const retries = { retryLimit: 9, retryDelay: 2, retryBackoff: true };
      for (const queue of range(queues)) await boss.createQueue(queueOf(queue), { notify, ...retries });
    },
    submit: ({ kind, data, ...job }) => boss.send(queueOf(kind), data, job),
    async submitMany(list) {
      for (const [queue, jobs] of Map.groupBy(list, ({ kind }) => queueOf(kind))) {
        await boss.insert(queue, options.groupConcurrency ? jobs.map(inGroup) : jobs);
      }
    },
    stage: (em, { kind, data, ...job }) =>
      boss.send(queueOf(kind), data, { ...job, db: fromKysely(em.getTransactionContext()) }),

    async work(run, served) {
      if (options.batchSize === 1 || options.groupConcurrency) return workWithoutSleeping(run);

      const names = new Set(served.map(queueOf));
      // The queues share the slots. A batch of one would turn `burstWhenBatchFull` off.
      const batchSize = Math.max(2, Math.ceil(options.batchSize / names.size));
      for (const name of names) await boss.work(name, { ...options, batchSize }, (jobs, tx) => runAll(run, jobs, tx));
    },

    unfinished: () => count(`state < 'completed'`),
    remaining: async () => ({ jobs: await count('true') }),
    close: () => boss.stop({ timeout: 5000 }),
  };

  /** A worker sleeps after a single job, and after a batch that isn't full, unless it is notified. */
  async function workWithoutSleeping(run) {
    const start = async () => {
      const id = await boss.work(queueOf(0), { ...options, localConcurrency: 1 }, async (jobs, tx) => {
        await runAll(run, jobs, tx);
        boss.notifyWorker(id);
      });
    };
    await Promise.all(range(options.localConcurrency ?? 1).map(start));
  }
}

function inGroup(job) {
  return { ...job, group: { id: job.data.key } };
}

async function runAll(run, jobs, tx) {
  await Promise.all(jobs.map(({ data }) => run(data, sql => tx.executeSql(sql))));
}
