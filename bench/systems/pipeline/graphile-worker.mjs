import { Logger, run, runMigrations } from 'graphile-worker';
import pg from 'pg';
import { consumeByHand, createMessageTables } from './by-hand.mjs';
import { bookPayment } from './payments.mjs';

const addJob = "select id from graphile_worker.add_job('receipt', ?::json)";

export function open({ orm, url, callers, onEffects }) {
  const logError = error => console.error('graphile-worker:', error.message);
  const pgPool = new pg.Pool({ connectionString: url, idleTimeoutMillis: 0 });
  pgPool.on('error', logError).on('connect', client => client.on('error', logError));
  const options = { pgPool, logger: new Logger(() => () => {}) };
  const receipt = async ({ id }) => {
    await orm.em.fork().transactional(em => bookPayment(em, id));
    onEffects(1);
  };

  return {
    async prepare() {
      await createMessageTables(orm);
      await runMigrations(options);
    },
    consume: id => consumeByHand(orm, [id], em => em.execute(addJob, [JSON.stringify({ id })])),
    async startJobs() {
      const runner = await run({ ...options, concurrency: callers, noHandleSignals: true, taskList: { receipt } });
      return () => runner.stop();
    },
    rowsPerMessage: ['inbox', 'outbox'],
    close: () => pgPool.end(),
  };
}
