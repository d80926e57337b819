import { Logger, run, runMigrations } from 'graphile-worker';
import { consumeByHand, createMessageTables, subscribeByHand } from './by-hand.mjs';
import { bookPayment } from './payments.mjs';

const addJob = "select id from graphile_worker.add_job('receipt', ?::json)";

/** graphile-worker shares the ORM's pool, so no connection idles while either waits. Its listener holds the extra one. */
export function ormOptions({ connections }) {
  return { driverOptions: { max: connections + 1 } };
}

export async function open({ orm, callers, onEffects }) {
  const pgPool = await orm.em.getConnection().getNativeClient();
  const consume = ([id]) => consumeByHand(orm, [id], em => em.execute(addJob, [JSON.stringify({ id })]));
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
    consume: id => consume([id]),
    subscribe: address => subscribeByHand(address, { callers }, consume),
    async startJobs() {
      const runner = await run({ ...options, concurrency: callers, noHandleSignals: true, taskList: { receipt } });
      return () => runner.stop();
    },
    rowsPerMessage: ['inbox', 'outbox'],
  };
}
