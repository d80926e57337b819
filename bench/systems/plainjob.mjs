import { setImmediate as nextTurn } from 'node:timers/promises';
import Database from 'better-sqlite3';
import { better, defineQueue, defineWorker } from 'plainjob';

const logger = { debug() {}, info() {}, warn() {}, error: console.error };

/** plainjob has one worker per job type, which runs one job at a time. */
export async function open({ file }) {
  const database = new Database(file);
  const queue = defineQueue({ connection: better(database), logger });
  // It sets NORMAL, under which a power failure can undo a commit.
  database.pragma('synchronous = full');
  const count = where => database.prepare(`select count(*) from plainjob_jobs where ${where}`).pluck().get();
  let workers = [];
  let loops = [];

  return {
    prepare() {},
    submitMany(list) {
      for (const [kind, jobs] of Map.groupBy(list, job => job.kind)) {
        queue.addMany(
          `kind${kind}`,
          jobs.map(job => job.data),
        );
      }
    },

    work(run, served) {
      let handled = 0;
      const handle = async ({ data }) => {
        await run(JSON.parse(data));
        // A busy worker never yields to the event loop, so the process wouldn't answer the rig.
        if (++handled % 50 === 0) await nextTurn();
      };
      workers = served.map(kind => defineWorker(`kind${kind}`, handle, { queue, logger }));
      loops = workers.map(worker => worker.start());
    },

    unfinished: () => count('status < 2'),
    remaining: () => ({ jobs: count('true') }),

    async close() {
      // `stop()` doesn't wait for the running job.
      await Promise.all([...workers.map(worker => worker.stop()), ...loops]);
      queue.close();
    },
  };
}
