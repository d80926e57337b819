import { Logger, makeWorkerUtils, run as runWorker } from 'graphile-worker';
import { CompiledQuery } from 'kysely';
import pg from 'pg';

process.env.NO_LOG_SUCCESS = '1';
const logger = new Logger(() => () => {});
const addJob = 'select id from graphile_worker.add_job($1, $2::json, job_key => $3)';

export async function open({ url, connections, options }) {
  const logError = error => console.error('graphile-worker:', error.message);
  const pgPool = new pg.Pool({ connectionString: url, max: connections });
  pgPool.on('error', logError).on('connect', client => client.on('error', logError));
  const utils = await makeWorkerUtils({ pgPool, logger });
  const count = async () =>
    (await pgPool.query('select count(*)::int from graphile_worker._private_jobs')).rows[0].count;
  let runner;

  return {
    prepare: () => utils.migrate(),
    submit: ({ kind, data, id }) => utils.addJob(`kind${kind}`, data, { jobKey: id }),
    submitMany: list =>
      utils.addJobs(
        list.map(({ kind, data, priority, id }) => ({
          identifier: `kind${kind}`,
          payload: data,
          priority: priority && -priority,
          jobKey: id,
        })),
      ),
    // Its SQL function is the documented way into an open transaction.
    stage: (em, { kind, data, id = null }) =>
      em.getTransactionContext().executeQuery(CompiledQuery.raw(addJob, [`kind${kind}`, JSON.stringify(data), id])),

    async work(run, served) {
      const taskList = Object.fromEntries(served.map(kind => [`kind${kind}`, data => run(data)]));
      runner = await runWorker({ pgPool, logger, taskList, noHandleSignals: true, preset: { worker: options } });
    },

    unfinished: count,
    remaining: async () => ({ jobs: await count() }),

    async close() {
      await runner?.stop();
      await utils.release();
      await pgPool.end();
    },
  };
}
