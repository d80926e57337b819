import { Logger, run, runMigrations } from 'graphile-worker';
import { consumeByHand, createMessageTables } from './by-hand.mjs';
import { bookPayment } from './payments.mjs';

const addJob = "select id from graphile_worker.add_job('receipt', ?::json)";

export function open({ orm, url, callers, onEffect }) {
  const options = { connectionString: url, logger: new Logger(() => () => {}) };
  const receipt = async ({ id }) => {
    await orm.em.fork().transactional(em => bookPayment(em, id));
    onEffect();
  };

  return {
    async prepare() {
      await createMessageTables(orm);
      await runMigrations(options);
    },
    consume: id => consumeByHand(orm, id, em => em.execute(addJob, [JSON.stringify({ id })])),
    startJobs: () => run({ ...options, concurrency: callers, noHandleSignals: true, taskList: { receipt } }),
  };
}
