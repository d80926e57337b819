import { createPostgresBackend, Queue, runMigrations, Worker } from 'bullmq';
import pg from 'pg';

/** One queue on the PostgreSQL backend, or on Redis if there is a `redisPort`. It can't join the caller's transaction. */
export async function open({ url, redisPort, role, connections, options }) {
  const [connection, backend] =
    redisPort === undefined
      ? [{ connectionString: url, max: connections }, createPostgresBackend]
      : [{ host: '127.0.0.1', port: redisPort }, undefined];
  const jobOf = ({ kind, data, id }) => ({ name: `kind${kind}`, data, opts: { jobId: id } });
  let queue;
  let worker;
  if (role === 'producer') {
    // A queue needs its tables when it connects.
    if (redisPort === undefined) await migrate(url);
    queue = new Queue('bench', { connection }, backend);
  }

  return {
    prepare: async () => void (await queue.waitUntilReady()),
    submit: ({ kind, data, id }) => queue.add(`kind${kind}`, data, { jobId: id }),
    submitMany: list => queue.addBulk(list.map(jobOf)),

    async work(run) {
      worker = new Worker('bench', ({ data }) => run(data), { connection, ...options }, backend);
      worker.on('error', error => console.error('bullmq:', error.message));
    },

    unfinished: () => queue.getJobCountByTypes('waiting', 'active', 'delayed', 'prioritized'),
    remaining: async () => ({ jobs: await queue.getCompletedCount() }),

    async close() {
      await worker?.close();
      await queue?.close();
    },
  };
}

async function migrate(url) {
  const client = new pg.Client({ connectionString: url });
  await client.connect();
  await runMigrations(client).finally(() => client.end());
}
