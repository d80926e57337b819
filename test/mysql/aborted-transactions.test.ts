import { expect, test } from '@jest/globals';
import type { EntityManager } from '@mikro-orm/postgresql';
import { Jobs, TransactionEndedError } from '../../src/index.ts';
import { jobEntities } from '../../src/entities/index.ts';
import { jobIds, openHost, orderIds, sentDuring, untilBlocked, useHost } from '../adapter/staging/host.ts';
import { orderSchema } from '../adapter/staging/order.ts';
import { closeOrm, dbNameOf, mikroOrmMajor, openOrm } from '../support/orm.ts';
import { aJob, deadlock, forEachServer, forkOf, impatiently, insertOrder, keyOf, withRival } from './staging-world.ts';

/** The parts of knex and Kysely that the tests use. */
interface Builders {
  (table: string): { insert(row: object): Promise<unknown> };
  insertInto(table: string): { values(row: object): { execute(): Promise<unknown> } };
}

interface Kysely {
  transaction(): { execute(work: (transaction: object) => Promise<unknown>): Promise<unknown> };
}

const caught = (call: Promise<unknown>) => call.catch((error: unknown) => error);
const ended = { code: 'TRANSACTION_ENDED' };

forEachServer(server => {
  const host = useHost(server);
  const committed = async () => [...(await orderIds(host)), ...(await jobIds(host))];
  const transaction = (work: (em: EntityManager) => Promise<unknown>) => caught(forkOf(host).transactional(work));

  test('after a caught deadlock, every call and the commit throw, with the deadlock as the cause', async () => {
    const errors: unknown[] = [];

    const outcome = await transaction(async em => {
      await host.jobs.stage(em, aJob('before'));
      await deadlock(host, em);
      errors.push(await caught(host.jobs.stage(em, aJob('after'))));
      errors.push(await caught(host.jobs.scope('shop').in(em).cancel('before')));
      errors.push(await caught(host.jobs.outbox.add(em, { id: 'm', name: 'placed', version: '1', content: '' })));
    });

    expect([...errors, outcome]).toEqual(Array(4).fill(expect.any(TransactionEndedError)));
    expect(outcome).toMatchObject({ cause: { errno: 1213 } });
    expect(await committed()).toEqual([]);
  });

  test("the application's statements don't autocommit after a deadlock, even before the first stage()", async () => {
    let error: unknown;

    const outcome = await transaction(async em => {
      await deadlock(host, em);
      error = await caught(insertOrder(em, 'late'));
    });

    expect([error, outcome]).toMatchObject([ended, ended]);
    expect(await committed()).toEqual([]);
  });

  test("after a deadlock, the application can reset its connection's session, and nothing else", async () => {
    const resets = [
      'set foreign_key_checks = 1',
      "SET @tenant = '';",
      `use \`${dbNameOf(host.orm)}\``,
      "select release_lock('import') as done",
    ];
    const others = [
      'set autocommit = 1',
      'set @@session.autocommit = 1',
      'set @a = book()',
      'set @a = 1; commit',
      "set statement sql_mode = '' for delete from order_",
      "select release_lock('a'), book()",
    ];
    const sent: string[] = [];

    const outcome = await transaction(async em => {
      await em.execute("select get_lock('import', 0)");
      await deadlock(host, em);
      for (const sql of [...resets, ...others]) {
        if (((await caught(em.execute(sql))) as { code?: string }).code !== ended.code) sent.push(sql);
      }
    });

    expect(sent).toEqual(resets);
    expect(outcome).toMatchObject(ended);
    expect(await forkOf(host).execute("select is_used_lock('import') as holder")).toEqual([{ holder: null }]);
  });

  test('DDL that times out ends its transaction, and can be repeated in a new one', async () => {
    const alter = (em: EntityManager) => em.execute("alter table order_ comment 'orders'");
    const errors: unknown[] = [];

    await withRival(host, async reader => {
      await reader.execute('select * from order_');
      await transaction(async em => {
        await em.execute('set lock_wait_timeout = 0');
        errors.push(await caught(alter(em)), await caught(alter(em)));
        await em.execute('set lock_wait_timeout = default');
      });
    });

    expect(errors).toMatchObject([{ errno: 1205 }, ended]);
    await expect(forkOf(host).transactional(alter)).resolves.toBeDefined();
  });

  test('statements that were queued behind the deadlocked one are refused', async () => {
    let errors: unknown[] = [];

    await transaction(em =>
      deadlock(host, em, async () => {
        const calls = [insertOrder(em, 'theirs'), insertOrder(em, 'queued'), host.jobs.stage(em, aJob('queued'))];
        errors = await Promise.all(calls.map(caught));
      }),
    );

    expect(errors).toMatchObject([{ errno: 1213 }, ended, expect.any(TransactionEndedError)]);
    expect(await committed()).toEqual([]);
  });

  test("a deadlock in a query of the driver's own builder is noticed", async () => {
    const outcome = await transaction(async em => {
      const builder = em.getTransactionContext() as unknown as Builders;
      const insert = async () =>
        mikroOrmMajor === 6
          ? builder('order_').insert({ id: 'theirs' })
          : builder.insertInto('order_').values({ id: 'theirs' }).execute();
      await deadlock(host, em, insert);
      await host.jobs.stage(em, aJob('after'));
    });

    expect(outcome).toBeInstanceOf(TransactionEndedError);
    expect(await committed()).toEqual([]);
  });

  test('a deadlock in a savepoint ends the outer transaction too', async () => {
    const errors: unknown[] = [];

    const outcome = await transaction(async em => {
      await host.jobs.stage(em, aJob('before'));
      errors.push(await caught(em.transactional(async inner => Promise.reject(await deadlock(host, inner)))));
      errors.push(await caught(em.transactional(inner => insertOrder(inner, 'again'))));
    });

    expect([...errors, outcome]).toMatchObject([{ errno: 1213 }, ended, ended]);
    expect(await committed()).toEqual([]);
  });

  test('a stage() that is the victim reports the deadlock, and the transaction can be repeated', async () => {
    const batch = [aJob('a'), aJob('b')];
    const fork = forkOf(host);
    await fork.begin();
    const stage = () => host.jobs.stage(fork, batch);

    expect(await deadlock(host, fork, stage, rival => host.jobs.stage(rival, batch[1]!))).toMatchObject({
      errno: 1213,
    });
    await expect(fork.commit()).rejects.toThrow(TransactionEndedError);
    await fork.rollback();
    expect(await committed()).toEqual([]);

    await transaction(em => host.jobs.stage(em, batch));
    expect(await committed()).toEqual(['a', 'b']);
  });

  test('a transaction that began before `new Jobs()` is checked at its first call', async () => {
    const orm = await openOrm(server, [orderSchema, ...jobEntities], { dbName: dbNameOf(host.orm) });

    const outcome = await caught(
      orm.em.fork().transactional(async em => {
        await deadlock(host, em);
        await new Jobs({ orm }).stage(em, aJob('after'));
      }),
    );
    await closeOrm(orm);

    expect(outcome).toBeInstanceOf(TransactionEndedError);
    expect(await committed()).toEqual([]);
  });

  if (mikroOrmMajor === 6) {
    test("a rollback that knex has stopped waiting for precedes the statements of the connection's next user", async () => {
      const single = await openHost(host, { pool: { min: 0, max: 1 } });

      const { next } = await withRival(host, async rival => {
        await insertOrder(rival, 'locked');
        const failing = forkOf(single).transactional(async em => {
          await insertOrder(em, 'failed');
          void caught(insertOrder(em, 'locked'));
          await untilBlocked(host);
          throw new Error('Out of stock');
        });
        await expect(failing).rejects.toThrow('Out of stock');

        return { next: forkOf(single).transactional(em => single.jobs.stage(em, aJob('next'))) };
      });
      await next;
      await closeOrm(single.orm);

      expect(await committed()).toEqual(['next']);
    });
  } else {
    test("the connection is usable again after a deadlock in a transaction that Kysely's callback API began", async () => {
      const single = await openHost(host, { pool: { min: 0, max: 1 } });
      await single.orm.connect();
      const kysely = (single.orm.em.getConnection() as unknown as { getClient(): Kysely }).getClient();

      const outcome = await caught(
        kysely.transaction().execute(async context => {
          const em = forkOf(single);
          em.setTransactionContext(context);
          await single.jobs.stage(em, aJob('before'));
          await deadlock(host, em);
        }),
      );
      await insertOrder(forkOf(single), 'next');
      await closeOrm(single.orm);

      expect(outcome).toBeInstanceOf(TransactionEndedError);
      expect(await committed()).toEqual(['next']);
    });

    test('a transaction that gets no connection, because the password function fails, rejects with that error', async () => {
      const { orm, jobs } = await openHost(host, { password: () => Promise.reject<string>(new Error('No token')) });

      await expect(jobs.submit([aJob('a'), aJob('b')])).rejects.toThrow('No token');
      await closeOrm(orm);
    });
  }

  test('a lock timeout in the middle of a call keeps the transaction from committing', async () => {
    let error: unknown;

    const outcome = await withRival(host, async rival => {
      await host.jobs.submit(aJob('parent'));
      await rival.execute('select * from durable_job_dependency for update');
      return transaction(async em => {
        await insertOrder(em, 'order');
        error = await impatiently(em, () => caught(host.jobs.stage(em, aJob('child', { after: [keyOf('parent')] }))));
      });
    });

    expect([error, outcome]).toMatchObject([{ errno: 1205 }, ended]);
    expect(await committed()).toEqual(['parent']);
  });

  test('rolling back the savepoint of a failed call lets the transaction go on', async () => {
    await withRival(host, async rival => {
      await host.jobs.stage(rival, aJob('locked'));
      await forkOf(host).transactional(async em => {
        const stage = () => em.transactional(inner => host.jobs.stage(inner, aJob('locked')));
        await expect(impatiently(em, stage)).rejects.toMatchObject({ errno: 1205 });
        await host.jobs.stage(em, aJob('other'));
      });
    });

    expect(await committed()).toEqual(['other']);
  });

  test("a caught error of the application's own statement, or a refused submission, ends nothing", async () => {
    await forkOf(host).transactional(async em => {
      await insertOrder(em, 'order');
      await expect(insertOrder(em, 'order')).rejects.toMatchObject({ errno: 1062 });
      await expect(host.jobs.stage(em, aJob('orphan', { after: [keyOf('nobody')] }))).rejects.toMatchObject({
        code: 'PARENT_NOT_FOUND',
      });
      await host.jobs.stage(em, aJob('job'));
    });

    expect(await committed()).toEqual(['order', 'job']);
  });

  test('a job without an id costs one statement, whether it is staged or submitted', async () => {
    await forkOf(host).transactional(async em => {
      expect(await sentDuring(host, () => host.jobs.stage(em, aJob()))).toHaveLength(1);
    });
    await host.jobs.submit(aJob());

    expect(await sentDuring(host, () => host.jobs.submit(aJob()))).toHaveLength(1);
  });
});
