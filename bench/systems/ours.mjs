import { randomUUID } from 'node:crypto';
import { defineJob, jobEntities, Jobs, SnoozeError } from '../dist/index.mjs';
import { range } from '../measure/numbers.mjs';

// An earlier commit's build may have no steps.
const { stepWorkloads } = process.env.BENCH_BUILD === undefined ? await import('./ours-steps.mjs') : {};

const logger = {
  info() {},
  warn() {},
  error: (fields, message) => console.error('ours:', message, fields.error ?? ''),
};

const definitionOptions = { result: { result: true }, onFailure: { onFailure: defineJob()({ name: 'failed' }) } };

/** The tables come from the shipped migrations, which set storage options that the schema generator doesn't know. */
export async function ormOptions({ role }) {
  if (role !== 'producer') return { entities: jobEntities };

  const { Migrator } = await import('@mikro-orm/migrations');
  const { jobMigrations } = await import('../dist/migrations.mjs');
  return {
    entities: jobEntities,
    extensions: [Migrator],
    migrations: { migrationsList: jobMigrations, snapshot: false, silent: true },
  };
}

export async function open({ orm, kinds, queues, keep, feature, limit, options, listenUrl }) {
  const jobs = new Jobs({ orm, logger, ...(listenUrl && { notifications: { connectionString: listenUrl } }) });
  const definitions = range(kinds).map(kind =>
    defineJob()({
      name: `kind${kind}`,
      queue: `queue${kind % queues}`,
      keep,
      ...definitionOptions[feature],
      ...(limit && { limit: { key: ({ key }) => key, ...limit } }),
    }),
  );
  const isDeduplicated = feature === 'active' || feature === 'waiting';
  const create = ({ kind, data, ...jobOptions }) =>
    definitions[kind].create(data, isDeduplicated ? { dedupe: { key: randomUUID(), while: feature } } : jobOptions);
  const count = async from => Number((await orm.em.execute(`select count(*) as n from ${from}`))[0].n);
  const closing = Promise.withResolvers();
  let executor;

  return {
    ...stepWorkloads?.(jobs),
    prepare: async () => void (await orm.migrator.up()),
    submit: job => jobs.submit(create(job)),
    submitMany: list => jobs.submit(list.map(create)),
    stage: (em, job) => jobs.stage(em, create(job)),

    async work(run, served) {
      const work = job => run(job.payload, sql => job.transactional(async em => void (await em.execute(sql))));
      const withResult = job => work(job).then(() => ({ n: job.payload.n, status: 'sent' }));
      const unlessHanging = job => (job.payload.key === 'hanging' ? closing.promise : work(job));
      const handle = feature === 'result' ? withResult : limit ? unlessHanging : work;
      executor = jobs.executor({ handlers: served.map(kind => jobs.handler(definitions[kind], handle)), ...options });
      await executor.start();
    },

    /** Gives every due job one attempt, and leaves it queued. */
    async snoozeAll() {
      const handlers = definitions.map(each => jobs.handler(each, () => Promise.reject(new SnoozeError('1d'))));
      await jobs.executor({ handlers }).runUntilIdle();
    },
    cancelAll: async () => ({ done: (await jobs.admin.cancelAll({}, { limit: 'all' })).affected }),
    /** Plain SQL, because running the jobs again would take far longer than the turn. */
    async undoCancel() {
      await orm.em.execute(`
        update durable_job set state = 'queued', finished_at = null, cancel_requested_at = null, failure_reason = null`);
    },

    unfinished: () => count(`durable_job where state in ('queued', 'running')`),
    remaining: async () => ({ jobs: await count('durable_job'), attempts: await count('durable_job_attempt') }),
    limit: async concurrency => void (await jobs.queues.limit('queue0', concurrency, { actor: 'bench' })),
    limitKey: async (key, limits) => void (await jobs.limits.set(key, limits)),

    async close() {
      const stopped = executor?.stop();
      closing.resolve();
      await stopped;
    },
  };
}
