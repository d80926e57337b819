import { afterAll, beforeAll, expect, test } from '@jest/globals';
import type { EntityManager } from '@mikro-orm/postgresql';
import type { Attempt } from '../../src/core/contracts/attempt.ts';
import { limitOf } from '../../src/core/job/limit.ts';
import { defineJob, jobEntities, Jobs, transactionalBatch, type JobsOptions } from '../../src/index.ts';
import { Log } from '../executor/support/log.ts';
import { createOrm, dbNameOf, drivers, dropOrm, openOrm, postgresUrl, type TestOrm } from '../support/orm.ts';
import { describeWith } from '../support/describe-with.ts';
import { PgBouncer } from './support/pgbouncer.ts';

const step = defineJob<object>()({ name: 'step' });

if (drivers.includes('postgresql')) {
  describeWith('pgbouncer', PgBouncer.isInstalled)('behind PgBouncer in transaction mode', () => {
    let bouncer: PgBouncer;
    let direct: TestOrm;
    let orm: TestOrm;
    beforeAll(async () => {
      bouncer = await PgBouncer.start(postgresUrl());
      direct = await createOrm('postgresql', jobEntities);
      const pool = { min: 0, max: 20 };
      orm = await openOrm('postgresql', jobEntities, {
        dbName: dbNameOf(direct),
        clientUrl: bouncer.url,
        pool,
      } as never);
    });
    afterAll(async () => {
      await dropOrm(direct);
      await bouncer.stop();
    });

    /** Runs jobs of another process until `isEnough`. */
    async function run(
      options: Partial<JobsOptions<never>>,
      pollInterval: '50ms' | '1h',
      isEnough: (log: Log) => Promise<unknown>,
    ) {
      const log = new Log();
      const jobs = new Jobs({ orm, logger: log, ...options } as never);
      const executor = jobs.executor({ pollInterval, handlers: [jobs.handler(step, () => {})] });
      await executor.start();
      await isEnough(log);

      const { job } = await new Jobs({ orm: direct }).submit(step.create({}));
      const { state } = await jobs.scope('').wait(job.id, { timeout: '30s' });
      await executor.stop();

      return { state, troubles: log.troubles };
    }

    test.each([undefined, true])(
      'no notification arrives, which is logged once, and jobs are found by polling (preparedStatements: %s)',
      async preparedStatements => {
        const ran = await run({ preparedStatements }, '50ms', log => log.until('listen_deaf'));

        expect(ran).toEqual({ state: 'succeeded', troubles: ['listen_deaf'] });
      },
    );

    test('simultaneous claims reach a concurrency limit but do not exceed it', async () => {
      const jobs = new Jobs({ orm, notifications: false });
      const request = { executorId: 'e', definitions: [step], queues: ['capped'], limit: 2 };
      await jobs.store.register({ id: 'e', name: 'e', host: 'h', leaseUntil: null, metadata: {} });
      await jobs.queues.limit('capped', 3);
      await jobs.submit(Array.from({ length: 20 }, () => step.create({}, { queue: 'capped' })));

      for (let round = 0; round < 10; round++) {
        const answers = await Promise.all(Array.from({ length: 8 }, () => jobs.store.claim(request)));

        const attempts = answers.flatMap(answer => answer.attempts);
        expect(attempts).toHaveLength(3);
        await jobs.store.release(attempts);
      }
    });

    test('simultaneous claims start one job per limit key, also of keys that look like SQL or array syntax', async () => {
      const keys = [`a'b`, 'a"b', 'a\\', 'a,b', '{a}', '?', '$1', 'NULL', ' a ', '😀'];
      const limited = defineJob<string>()({ name: 'limited', limit: { key: key => key, concurrency: 1 } });
      const definitions = [{ name: limited.name, version: limited.version, limit: limitOf(limited) }];
      const request = { executorId: 'keyed', definitions, queues: null, limit: 4 };
      const stores = Array.from({ length: 4 }, () => new Jobs({ orm, notifications: false }).store);
      const jobs = new Jobs({ orm, notifications: false });
      await jobs.store.register({ id: 'keyed', name: 'keyed', host: 'h', leaseUntil: null, metadata: {} });
      await jobs.submit(
        keys.flatMap((key, index) => [1, 2, 3].map(nth => limited.create(key, { id: `${index}-${nth}` }))),
      );

      const started: Attempt[] = [];
      for (let isBusy = true; isBusy;) {
        const answers = await Promise.all(stores.map(store => store.claim(request)));
        started.push(...answers.flatMap(({ attempts }) => attempts));
        isBusy = answers.some(({ nextDueAt }) => nextDueAt !== null);
      }
      await jobs.store.release(started);

      expect(started.map(({ id }) => id).sort()).toEqual(keys.map((_, index) => `${index}-1`));
    });

    test('simultaneous merges of a dedupe key leave one job, and no lock or setting on a server connection', async () => {
      const jobs = new Jobs({ orm, logger: new Log(), notifications: false });
      const change = () => step.create({}, { queue: 'merged', dedupe: { key: 'a', replace: true } });

      await Promise.all(Array.from({ length: 8 }, () => jobs.submit(change())));
      // On an overloaded machine, one of those merges may have timed out.
      const { job } = await jobs.submit(change());

      expect(await jobs.listByKey(step, 'a')).toMatchObject([{ id: job.id, state: 'queued' }]);
      const leftovers = `
        select current_setting('lock_timeout') as timeout, count(*)::int as locks from pg_locks
        where locktype = 'advisory' and database = (select oid from pg_database where datname = current_database())
      `;
      expect(await orm.em.fork().execute(leftovers)).toEqual([{ timeout: '0', locks: 0 }]);
      await jobs.cancel(job.id);
    });

    test('a schedule commits and rolls back with the transaction that writes it', async () => {
      const jobs = new Jobs({ orm, notifications: false });

      for (const end of ['commit', 'rollback'] as const) {
        const em = orm.em.fork();
        await em.begin();
        await jobs.in(em).recurring.upsert(end, { every: '36500d', job: step.create({}) });
        await em[end]();
      }

      expect(await jobs.recurring.replaceAll({})).toEqual(['commit']);
    });

    test.each(['messages', 'jobs'])(
      'a failing member of a batch of %s leaves the others one effect each',
      async kind => {
        const log = new Log();
        const jobs = new Jobs({ orm, logger: log, notifications: false });
        const ids = ['a', 'bad', 'c'];
        await orm.em.fork().execute(`create table booked_${kind} (id text check (id <> 'bad'))`);
        const write = async (em: EntityManager, batch: ReadonlyArray<{ readonly id: string }>) => {
          for (const { id } of batch) await em.execute(`insert into booked_${kind} values (?)`, [id]);
        };

        if (kind === 'messages') {
          const messages = ids.map(id => ({ id, name: 'sold', version: '1', content: '{}' }));
          await jobs.unitOfWork.consumeBatch(messages, 'ledger', ({ em }, batch) => write(em, batch));
        } else {
          const book = defineJob<object>()({ name: 'book', maxAttempts: 1 });
          await jobs.submit(ids.map(id => book.create({}, { id })));
          await jobs.executor({ handlers: [jobs.handler(book, transactionalBatch({}, write))] }).runUntilIdle();
        }

        expect(log.of('batch_split')).toMatchObject([{ size: 3 }]);
        expect(await orm.em.fork().execute(`select id from booked_${kind} order by id`)).toEqual([
          { id: 'a' },
          { id: 'c' },
        ]);
      },
    );

    test('a connection string that bypasses the pooler makes jobs start immediately', async () => {
      const url = new URL(postgresUrl());
      url.pathname = `/${dbNameOf(direct)}`;
      const notifications = { connectionString: url.href };

      const ran = await run({ notifications }, '1h', log => log.until('executor_started'));

      expect(ran).toEqual({ state: 'succeeded', troubles: [] });
    });
  });
}
