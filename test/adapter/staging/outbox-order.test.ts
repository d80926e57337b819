import { beforeAll, describe, expect, test } from '@jest/globals';
import { defineJob, defineMessage, Job, type Jobs } from '../../../src/index.ts';
import { testJobs } from '../../../src/testing/index.ts';
import { forEachDriver, mikroOrmMajor } from '../../support/orm.ts';
import { fail, ignorePlanned, plainJob, useApplication } from '../../unit-of-work/application.ts';
import { aMessage, gate, Payment, stored, type Em } from '../../unit-of-work/world.ts';

const book = defineJob()({ name: 'book', limit: { key: () => 'account', ordered: true } });
const paid = defineMessage()({ name: 'paid', key: () => 'account', subscribers: [book] });
const placed = defineMessage()({ name: 'placed', key: () => 'account', subscribers: [plainJob] });

/** The parts of Kysely's and knex's transactions that the tests call. */
interface Driven {
  executeQuery(query: object): Promise<unknown>;
  raw(sql: string): Promise<unknown>;
  commit(): Promise<unknown> & { execute(): Promise<unknown> };
}

function throughDriver(em: Em, sql: string): Promise<unknown> {
  const transaction = em.getTransactionContext<Driven>()!;
  const query = { kind: 'RawNode', sqlFragments: [sql], parameters: [] };

  return mikroOrmMajor === 6 ? transaction.raw(sql) : transaction.executeQuery({ sql, parameters: [], query });
}

forEachDriver(driver => {
  const app = useApplication(driver);
  let jobs: Jobs<Em>;

  beforeAll(() => {
    jobs = app.jobs({ notifications: false });
  });

  const transactional = (work: (em: Em) => Promise<unknown>) => app.em.fork().transactional(work);
  const add = (em: Em, id: string) => jobs.outbox.add(em, paid.create({}, { id }));
  const rows = async () => {
    const booked = await app.em.fork().find(Job, { name: 'book' }, { orderBy: { createdAt: 'asc' } });
    return { outbox: (await stored(app)).outbox, jobs: booked.map(({ id }) => id) };
  };
  const only = (...ids: string[]) => ({ outbox: ids, jobs: ids.map(id => `${id}:book`) });

  test("a user's text is not taken for a change of tenant", async () => {
    await transactional(async em => {
      await add(em, 'a');
      await em.execute('select ? as text', ["it's set_config('role', 'x', true); set role x"]);
      await em.execute('select ? as a, ? as b', ['C:\\', 'done; use the other door']);
    });

    expect(await rows()).toEqual(only('a'));
  });
  const begin = async () => {
    const em = app.em.fork();
    await em.begin();
    return em;
  };
  const inJob = async (work: (em: Em) => Promise<unknown>) => {
    await jobs.submit(plainJob.create({}));
    await jobs
      .executor({ handlers: [jobs.handler(plainJob, job => job.transactional(async em => void (await work(em))))] })
      .runUntilIdle();
    await app.sql('delete from durable_job_attempt');
  };

  describe('`jobs.outbox.add()` with a key', () => {
    if (driver !== 'sqlite') {
      test.each<[string, typeof transactional]>([
        ['`em.transactional()`', transactional],
        ['`em.begin()`', work => begin().then(em => work(em).then(() => em.commit()))],
        ['a savepoint', work => transactional(em => em.transactional(work))],
        ['a unit of work', work => jobs.unitOfWork.execute(({ em }) => work(em))],
        ['`job.transactional()`', inJob],
      ])('follows the order of the writes in %s, without a flush', async (_, open) => {
        const [isAdded, isOvertaken] = [gate(), gate()];
        const slow = open(async em => {
          (await em.findOneOrFail(Payment, { id: 'x' })).amount = 2;
          await add(em, 'a').finally(isAdded.resolve);
          await isOvertaken.promise;
        });
        await isAdded.promise;
        await transactional(async em => {
          (await em.findOneOrFail(Payment, { id: 'x' })).amount = 1;
          await add(em, 'b');
        }).finally(isOvertaken.resolve);
        await slow;

        expect(await rows()).toEqual(only('b', 'a'));
      });
    }

    test('commits with the flush whose hook calls it, and with `addAndFlush()`', async () => {
      const em = app.em.fork({ cloneEventManager: true });
      em.getEventManager().registerSubscriber({
        afterCreate: args => add(args.em as Em, 'c'),
        beforeTransactionCommit: args => add(args.em as Em, 'a'),
      });
      await jobs.outbox.addAndFlush(em.persist(new Payment('p')), paid.create({}, { id: 'b' }));

      expect(await rows()).toEqual(only('c', 'b', 'a'));
    });

    test.each<[string, (em: Em, sql: string) => Promise<unknown>]>([
      ['`em.execute()`', (em, sql) => em.execute(sql)],
      ['the driver', throughDriver],
    ])('follows the savepoints that are sent through %s', async (_, send) => {
      await transactional(async em => {
        for (const step of [
          'savepoint s',
          'f',
          'rollback to savepoint s',
          'e',
          'savepoint t',
          'd',
          'savepoint u',
          'release savepoint u',
          'c',
          'rollback to savepoint t',
          'b',
          'release savepoint s',
          'a',
        ]) {
          await (step.length === 1 ? add(em, step) : send(em, step));
          // This inserts the jobs so far, and the rollback undoes that.
          if (step === 'c') await jobs.in(em).cancel('unknown');
        }
      });

      expect(await rows()).toEqual(only('e', 'b', 'a'));
    });

    test('is rolled back with a nested transaction', async () => {
      await transactional(async em => {
        await add(em, 'c');
        await em.transactional(nested => add(nested, 'b').then(fail)).catch(ignorePlanned);
        await em.transactional(nested => add(nested, 'a'));
      });

      expect(await rows()).toEqual(only('c', 'a'));
    });

    test('is stored in a transaction that MikroORM has not begun, or does not commit', async () => {
      await app.em.getConnection().transactional(async transaction => {
        const em = app.em.fork();
        em.setTransactionContext(transaction);
        await add(em, 'b');
        expect(await em.execute('select id from durable_outbox_message')).toEqual([{ id: 'b' }]);
      });
      const em = await begin();
      await add(em, 'a');
      const committing = em.getTransactionContext<Driven>()!.commit();
      await (mikroOrmMajor === 6 ? committing : committing.execute());

      expect(await rows()).toEqual(only('b', 'a'));
    });

    test('fails every try to commit if a different stored message has the id', async () => {
      await transactional(em => jobs.outbox.add(em, aMessage()));
      const em = await begin();
      await jobs.outbox.add(em.persist(new Payment('p')), aMessage({ content: 'other' }), { key: 'k' });

      await expect(em.commit()).rejects.toMatchObject({ code: 'MESSAGE_CONTRACT' });
      await expect(em.commit()).rejects.toMatchObject({ code: 'MESSAGE_CONTRACT' });
      await em.rollback();
      expect((await stored(app)).payments).not.toContain('p');
    });

    test('stores nothing of a call whose error is caught', async () => {
      await jobs.submit(plainJob.create({ other: true }, { id: 'b:plain' }));
      await transactional(async em => {
        await expect(jobs.outbox.add(em, placed.create({}, { id: 'b' }))).rejects.toMatchObject({
          code: 'JOB_IDENTITY_CONFLICT',
        });
        await add(em, 'a');
        await expect(jobs.outbox.add(em, paid.create({ other: true }, { id: 'a' }))).rejects.toMatchObject({
          code: 'MESSAGE_CONTRACT',
        });
      });

      expect(await rows()).toEqual(only('a'));
    });

    test('keeps its key if it is repeated without one', async () => {
      await transactional(async em => {
        await jobs.outbox.add(em, aMessage(), { key: 'k' });
        await jobs.outbox.add(em, aMessage());
      });

      expect(await jobs.outbox.get('m-1')).toMatchObject({ key: 'k' });
    });

    test("shows an ordered subscriber's job to the later calls of its transaction", async () => {
      await transactional(async em => {
        await add(em, 'c');
        expect(await jobs.in(em).cancel('c:book')).toBe('cancelled');
        await add(em, 'b');
        await jobs.stage(em, plainJob.create({}, { after: [{ scope: '', id: 'b:book' }] }));
      });
      await app.sql('delete from durable_job_dependency');

      expect(await rows()).toEqual(only('c', 'b'));
    });

    test('shows it to the testing kit, in a transaction that never commits', async () => {
      const kit = testJobs(app.jobs({ notifications: false }));
      const handlers = [
        jobs.handler(book, async job => {
          if (job.id === 'b:book') await job.em.transactional(em => add(em, 'c'));
        }),
      ];
      await transactional(async em => {
        await add(em, 'a');
        expect(await kit.staged(em)).toHaveLength(1);
        await add(em, 'b');
        kit.clock.advance('1m');
        expect(await kit.drain({ em, handlers })).toEqual({ succeeded: 3, failed: 0 });
        await fail();
      }).catch(ignorePlanned);
    });

    if (driver === 'postgresql') {
      test.each([
        `set local "app.tenant" = 'b'`,
        `set local statement_timeout = '5s'; set local app.tenant = 'b'`,
        `-- the tenant's rows only\nselect set_config('app.tenant', 'b', true)`,
      ])('is written before `%s`', async change => {
        const written = await transactional(async em => {
          await jobs.outbox.add(em, aMessage({ id: 'a' }), { key: 'k' });
          const count = () => em.execute('select id from durable_outbox_message').then(found => found.length);
          return [await count(), await em.execute(change).then(count)];
        });

        expect(written).toEqual([0, 1]);
      });

      test('goes to the `search_path` of its call, or fails the commit', async () => {
        await app.sql(
          'create schema x; create table x.durable_outbox_message (like durable_outbox_message including all)',
        );
        const asTenant = (id: string, send: typeof throughDriver) =>
          transactional(async em => {
            await send(em, 'set local search_path = x');
            await jobs.outbox.add(em, aMessage({ id }), { key: 'k' });
            await send(em, "select set_config('search_path', 'public', true)");
          });
        await asTenant('a', (em, sql) => em.execute(sql));

        await expect(asTenant('b', throughDriver)).rejects.toThrow('Send that statement with `em.execute()`');
        expect([await rows(), await app.sql('select id from x.durable_outbox_message')]).toEqual([
          only(),
          [{ id: 'a' }],
        ]);
      });
    }
  });
});
