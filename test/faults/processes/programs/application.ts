import type { MikroORM, Options } from '@mikro-orm/postgresql';
import { defineJob, Job, jobEntities, Jobs } from '../../../../src/index.ts';

// Uses every feature briefly on an empty database and prints the results. It is bundled with its dependencies.
const [driver, clientUrl, dbName] = process.argv.slice(2) as [string, string, string];
const packages: Record<string, () => Promise<unknown>> = {
  sqlite: () => import('@mikro-orm/sqlite'),
  postgresql: () => import('@mikro-orm/postgresql'),
  mysql: () => import('@mikro-orm/mysql'),
  mariadb: () => import('@mikro-orm/mariadb'),
};
const { MikroORM: Orm } = (await packages[driver]!()) as { MikroORM: { init(options: Options): Promise<MikroORM> } };
const orm = await Orm.init({ entities: [...jobEntities], dbName, ...(driver === 'sqlite' ? {} : { clientUrl }) });
// MikroORM 6 calls it `createSchema()`, and runs this nowhere.
await (orm.schema as unknown as { create(): Promise<void> }).create();

const step = defineJob<{ n: number }>()({ name: 'step' });
const jobs = new Jobs({ orm });
const executor = jobs.executor({
  concurrency: 2,
  handlers: [
    jobs.handler(step, async job => {
      const doubled = await job.once('double', { ttl: '1h' }, () => Promise.resolve(2 * job.payload.n));
      return job.transactional(async em => `${doubled} of ${await em.count(Job, {})}`);
    }),
  ],
});
const { job } = await jobs.submit(step.create({ n: 21 }, { id: 'submitted' }));
await jobs.unitOfWork.execute(async ({ stage, outbox }) => {
  await stage(step.create({ n: 1 }, { id: 'staged', after: [{ scope: '', id: job.id }] }));
  outbox.add({ id: 'told', name: 'told', version: '1', content: '{}' });
});
await executor.start();
await jobs.recurring.upsert('yearly', { cron: '0 0 1 1 *', job: step.create({ n: 0 }) });
const ends = await Promise.all(['submitted', 'staged'].map(id => jobs.scope('').wait(id, { timeout: '30s' })));
const { status } = await jobs.health();
const entities = jobEntities.map(({ meta }) => meta.className);
await executor.stop();
await orm.close(true);

console.log(JSON.stringify({ results: ends.map(({ resultRef }) => resultRef), status, entities }));
