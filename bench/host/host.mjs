// An application's process, which enqueues or runs jobs as the rig commands. See ../rig/host-process.mjs.
import { setTimeout as sleep } from 'node:timers/promises';
import { range } from '../measure/numbers.mjs';
import { ownCpu, startMemory } from '../measure/processes.mjs';
import { dependencyTree, jobFactory, random } from './job-factory.mjs';

/** The machine's monotonic clock in ms, which is comparable between processes. */
const now = () => Number(process.hrtime.bigint()) / 1e6;
/** Start times are recorded for latency measurements only, which have fewer jobs than this. */
const maxRecordedStarts = 1000;

/** One for each executor, with its own pool and listener. */
const instances = [];
let shape;
let application;
let tally;
/** While it is set, handlers wait for it before they begin. */
let gate;
let readMemory = () => ({});

const commands = {
  /** Imports the modules, so that this overlaps with the preparation of the database. */
  async load({ adapter, hasApplication }) {
    await import(`../systems/${adapter}.mjs`);
    if (hasApplication) application = await import('./application.mjs');
  },

  async open({ count = 1, ...options }) {
    shape = options;
    const { open, ormOptions } = await import(`../systems/${shape.adapter ?? shape.system}.mjs`);
    while (instances.length < count) {
      const orm = await application?.openApplication(shape, await ormOptions?.(shape));
      instances.push({ orm, system: await open({ ...shape, orm }) });
    }
    commands.reset();
  },

  /** Calls a method of the system's adapter. */
  call: ({ method, args = [] }) => instances[0].system[method](...args),

  /** Runs a whole workload of the system's adapter, which returns how many units of work it has done. */
  async run({ method, ...options }) {
    const result = await instances[0].system[method](options);
    tally.done += result.done;
    return result;
  },

  async add({ count, batch = 5000, ...overrides }) {
    const create = jobFactory({ ...shape, ...overrides });
    for (let first = 0; first < count; first += batch) {
      await instances[0].system.submitMany(range(Math.min(batch, count - first)).map(n => create(first + n)));
    }
    tally.done += count;
  },

  async addTree({ groups }) {
    await instances[0].system.submitMany(dependencyTree(groups));
  },

  /** Enqueues one job per call, or per transaction with a business row, until `count` or `limitMs` is reached. */
  async produce({ method, count, callers = 1, limitMs = Infinity, ...overrides }) {
    const [{ orm, system }] = instances;
    const create = jobFactory({ ...shape, ...overrides });
    const stage = n =>
      orm.em.fork().transactional(async em => {
        application.purchase(em, n);
        await system.stage(em, create(n));
      });
    const request = method === 'stage' ? stage : n => system.submit(create(n));
    const deadline = now() + limitMs;
    let next = 0;

    await Promise.all(
      range(callers).map(async () => {
        while (next < count && now() < deadline) await request(next++);
      }),
    );
    tally.done += next;
  },

  /** Stages each job in its own transaction. Returns when each transaction's callback ended, by job number. */
  async trickle({ count, first = 0, gapMs = 0, ...overrides }) {
    const [{ orm, system }] = instances;
    const create = jobFactory({ ...shape, ...overrides });
    const commits = {};

    for (let n = first; n < first + count; n++) {
      const staged = orm.em.fork().transactional(async em => {
        await system.stage(em, create(n));
        commits[n] = now();
      });
      await Promise.all([staged, gapMs > 0 && sleep(gapMs * (0.5 + random()))]);
    }
    tally.done += count;
    return commits;
  },

  async work({ kinds = range(shape.kinds), ...behavior }) {
    readMemory = startMemory();
    await Promise.all(instances.map(({ orm, system }, index) => system.work(handler(orm, index, behavior), kinds)));
  },

  reset() {
    tally = { done: 0, busyMs: 0, starts: {}, runs: [], byExecutor: instances.map(() => 0), cpu: ownCpu() };
  },
  hold() {
    gate = Promise.withResolvers();
  },
  resume() {
    gate.resolve();
    gate = undefined;
  },
  done: () => tally.done,
  report: () => ({ ...tally, cpu: ownCpu() - tally.cpu, ...readMemory() }),

  async close() {
    await Promise.all(instances.splice(0).map(({ orm, system }) => system.close().then(() => orm?.close())));
  },
};

/** `inJobTransaction` runs SQL in the transaction that also completes the job, if the system has one. */
function handler(orm, index, { sleepMs, writes, fails, recordsRuns, leadIn }) {
  return async ({ n, key }, inJobTransaction) => {
    if (gate) await gate.promise;
    const started = now();
    tally.firstStart ??= started;
    if (tally.done < maxRecordedStarts) tally.starts[n] = started;

    if (sleepMs) await sleep(sleepMs * (0.5 + random()));
    if (writes === 'separately') await orm.em.fork().transactional(em => application.purchase(em, n));
    if (writes === 'atomically') await inJobTransaction(application.insertPurchase(n));

    tally.lastEnd = now();
    tally.busyMs += tally.lastEnd - started;
    if (recordsRuns) tally.runs.push({ key, start: started, end: tally.lastEnd });
    if (++tally.done === leadIn) tally.leadInEnd = tally.lastEnd;
    tally.byExecutor[index]++;
    if (fails) throw new Error('The payment service is down.');
  };
}

process.on('disconnect', () => process.exit(1));
process.on('message', async ({ id, command, options }) => {
  try {
    process.send({ id, value: await commands[command](options) });
  } catch (error) {
    process.send({ id, error: error.stack ?? String(error) });
  }
});
