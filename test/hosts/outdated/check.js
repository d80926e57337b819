// Checks that the library refuses an installed package that is too old.
//   node check.js <component> [<its version>]
import { MikroORM } from '@mikro-orm/postgresql';
import { defineJob, jobEntities, Jobs, UnsupportedVersionError } from 'mikro-orm-jobs';
import assert from 'node:assert/strict';

const [component, found] = process.argv.slice(2);
const refusal = { constructor: UnsupportedVersionError, code: 'UNSUPPORTED_VERSION', component };
const options = { clientUrl: process.env.DATABASE_URL, entities: [...jobEntities] };

const checks = {
  async MikroORM() {
    const orm = await MikroORM.init(options);

    assert.throws(() => new Jobs({ orm }), { ...refusal, found, required: '^6.6.17 || ^7.2.16' });
    await orm.close();
  },

  async Kysely() {
    const admin = await MikroORM.init(options);
    await admin.schema.create();
    const work = defineJob()({ name: 'work' });
    const message = { id: 'message', name: 'sent', version: '1', content: '{}' };

    for (const firstCall of [
      jobs => jobs.submit(work.create({})),
      (jobs, em) => em.transactional(inner => jobs.stage(inner, work.create({}))),
      (jobs, em) => jobs.stageAndFlush(em, work.create({})),
      (jobs, em) => em.transactional(inner => jobs.outbox.add(inner, message)),
      jobs => jobs.unitOfWork.consume(message, 'billing', assert.fail),
      jobs => jobs.executor({ handlers: [jobs.handler(work, assert.fail)] }).start(),
      jobs => jobs.relay({ transport: { publish: assert.fail } }).start(),
    ]) {
      const orm = await MikroORM.init(options);
      const jobs = new Jobs({ orm });

      await assert.rejects(firstCall(jobs, orm.em.fork()), refusal, String(firstCall));
      await assert.rejects(firstCall(jobs, orm.em.fork()), refusal, `again: ${firstCall}`);
      await orm.close();
    }

    assert.deepEqual(await admin.em.execute('select id from durable_job'), []);
    await admin.close();
  },

  async NestJS() {
    const { JobsModule } = await import('mikro-orm-jobs/nestjs');

    assert.throws(() => JobsModule.forRoot(), refusal);
    assert.throws(() => JobsModule.forRootAsync({ useFactory: () => ({}) }), refusal);
  },
};

await checks[component]();
