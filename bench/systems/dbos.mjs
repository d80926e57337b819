import { range } from '../measure/numbers.mjs';
import { purchase } from '../host/application.mjs';

// With this variable, DBOS ignores the address that it is given and connects to its cloud services.
delete process.env.DBOS__CLOUD;
const { DBOS } = await import('@dbos-inc/dbos-sdk');

/** Runs workflows only. They are called directly, which costs less than DBOS's queues. */
export async function open({ url, connections, orm }) {
  const workflow = DBOS.registerWorkflow(
    async ({ steps, isTransactional }) => {
      for (const n of range(steps)) {
        const step = async () => {
          if (isTransactional) await orm.em.fork().transactional(em => purchase(em, n));
          return n;
        };
        await DBOS.runStep(step, { name: `step:${n}` });
      }
    },
    { name: 'workflow' },
  );
  DBOS.setConfig({
    name: 'bench',
    systemDatabaseUrl: url,
    systemDatabasePoolSize: connections,
    enableOTLP: false,
    tracingEnabled: false,
    logLevel: 'error',
  });

  return {
    prepare: () => DBOS.launch(),

    async runWorkflows({ count, atOnce, ...shape }) {
      const queue = range(count).values();
      await Promise.all(
        range(atOnce).map(async () => {
          while (!queue.next().done) await workflow(shape);
        }),
      );
      return { done: count * shape.steps };
    },

    close: () => DBOS.shutdown(),
  };
}
