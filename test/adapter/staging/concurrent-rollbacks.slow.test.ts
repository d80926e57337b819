import { describe, expect, test } from '@jest/globals';
import { jobEntities } from '../../../src/index.ts';
import { aSubmission, someSubmissions } from '../../support/builders.ts';
import { createOrm, dropOrm, forEachDriver, mikroOrmMajor, type TestOrm } from '../../support/orm.ts';
import { gate } from '../../unit-of-work/world.ts';
import { createHost, jobIds, orderIds, useHost } from './host.ts';

type Em = TestOrm['em'];

interface Kysely {
  insertInto(table: string): { values(row: object): { execute(): Promise<unknown> } };
}

forEachDriver(driver => {
  const host = useHost(driver);
  const rounds = 20;

  /** Resolves when every call made in a transaction has settled, which may be after its rollback. */
  async function rolledBack(work: (em: Em, asked: Array<Promise<unknown>>) => void): Promise<void> {
    const asked: Array<Promise<unknown>> = [];
    const transaction = host.orm.em.fork().transactional(em => {
      work(em, asked);
      return Promise.all(asked);
    });

    await expect(transaction).rejects.toThrow();
    await Promise.allSettled(asked);
  }

  test('when one of several concurrent stages conflicts, the rollback leaves no job', async () => {
    for (let round = 0; round < rounds; round++) {
      await host.jobs.submit(aSubmission({ id: `charge-${round}`, queue: 'one' }));

      await rolledBack((em, asked) => {
        asked.push(host.jobs.stage(em, aSubmission({ id: `charge-${round}`, queue: 'another' })));
        asked.push(...someSubmissions(5).map(submission => host.jobs.stage(em, submission)));
      });

      expect(await jobIds(host)).toHaveLength(round + 1);
    }
  });

  test('when other work fails during concurrent stages, the rollback leaves no job', async () => {
    for (let round = 0; round < rounds; round++) {
      await rolledBack((em, asked) => {
        asked.push(...someSubmissions(5).map(submission => host.jobs.stage(em, submission)));
        asked.push(em.execute('select 1').then(() => Promise.reject(new Error('declined'))));
      });

      expect(await jobIds(host)).toEqual([]);
    }
  });

  test('a savepoint rollback during concurrent stages leaves no job, though the transaction commits', async () => {
    for (let round = 0; round < rounds; round++) {
      await host.orm.em.fork().transactional(async outer => {
        const asked: Array<Promise<unknown>> = [];
        const savepoint = outer.transactional(async em => {
          asked.push(...someSubmissions(5).map(submission => host.jobs.stage(em, submission)));
          await em.execute('select 1');
          throw new Error('declined');
        });
        await expect(savepoint).rejects.toThrow('declined');
        await Promise.allSettled(asked);
      });

      expect(await jobIds(host)).toEqual([]);
    }
  });

  test('a savepoint rollback waits for an insert that is still being sent', async () => {
    // MikroORM 6's SQLite driver compiles statements in parallel threads, so a short rollback overtakes a long insert.
    const payload = { text: 'x'.repeat(driver === 'sqlite' ? 900_000 : 10) };
    for (let ticks = 0; ticks < 2 * rounds; ticks++) {
      await host.orm.em.fork().transactional(async outer => {
        let staged: Promise<unknown> | undefined;
        const savepoint = outer.transactional(async em => {
          staged = host.jobs.stage(em, aSubmission({ payload })).catch(() => {});
          for (let tick = 0; tick < ticks; tick++) {
            await Promise.resolve();
          }
          throw new Error('declined');
        });
        await expect(savepoint).rejects.toThrow('declined');
        await staged;
      });

      expect(await jobIds(host)).toEqual([]);
    }
  });

  test('an outer rollback during a stage in a savepoint leaves no job', async () => {
    // A separate host: knex (MikroORM 6) may end the savepoint later, in whichever transaction is then open on SQLite's
    // connection.
    const own = await createHost(driver);
    for (let round = 0; round < 5 * rounds; round++) {
      const asked: Array<Promise<unknown>> = [];
      const transaction = own.orm.em.fork().transactional(em => {
        asked.push(em.transactional(inner => own.jobs.stage(inner, aSubmission())));
        return Promise.all([...asked, Promise.reject(new Error('declined'))]);
      });

      await expect(transaction).rejects.toThrow();
      await Promise.allSettled(asked);
    }

    expect(await jobIds(own)).toEqual([]);
    await dropOrm(own.orm);
  });

  test("when one branch of `Promise.all()` fails, the rollback leaves none of the other's rows", async () => {
    await rolledBack((em, asked) => asked.push(insertOrders(em), decline(em)));

    expect(await orderIds(host)).toEqual([]);
  });

  test('the rollback does not overtake statements that are in flight', async () => {
    for (let round = 0; round < (driver === 'sqlite' ? 100 : rounds); round++) {
      await rolledBack((em, asked) => {
        asked.push(decline(em), ...Array.from({ length: 8 }, (_, n) => insertOrders(em, `branch-${n}`)));
      });

      expect(await orderIds(host)).toEqual([]);
    }
  });

  if (mikroOrmMajor === 7) {
    test('a branch that outlives the rollback of its savepoint can read, but not write', async () => {
      await host.orm.em.fork().transactional(async outer => {
        let inner!: Em;
        let branch!: Promise<void>;
        const savepoint = outer.transactional(em => Promise.all([(branch = insertOrders(em)), decline((inner = em))]));

        await expect(savepoint).rejects.toThrow('declined');
        await expect(branch).rejects.toMatchObject({ code: 'TRANSACTION_ENDED' });
        await insertOrder(outer, 'outer');
        expect(await inner.execute('select id from order_')).toEqual([{ id: 'outer' }]);
        expect(await inner.execute('/* traced */ select id from order_')).toEqual([{ id: 'outer' }]);
        await expect(inner.execute("/* a */ insert into order_ (id) /* b */ select 'late'")).rejects.toThrow('ended');
      });

      expect(await orderIds(host)).toEqual(['outer']);
    });

    // Entities load their relations through it.
    test("after the outer rollback, a savepoint's EntityManager reads as it does without the library", async () => {
      let inner!: Em;
      const lateRead = async (orm: TestOrm) => {
        const transaction = orm.em.fork().transactional(outer => outer.transactional(em => decline((inner = em))));
        await expect(transaction).rejects.toThrow('declined');
        return inner.execute('select 1 as one').catch((error: Error) => error.message);
      };
      const plain = await createOrm(driver, jobEntities, { createSchema: false });
      const expected = await lateRead(plain).finally(() => dropOrm(plain));

      expect(await lateRead(host.orm)).toEqual(expected);
      await expect(insertOrder(inner, 'late')).rejects.toMatchObject({ code: 'TRANSACTION_ENDED' });
    });

    describe('after the outer rollback', () => {
      test.each([
        ['writes', insertOrders],
        ['throws', () => Promise.reject(new Error('late'))],
        ['nests', (em: Em) => em.transactional(insertOrders)],
        ['returns', async () => {}],
      ])("a savepoint that %s leaves the connection's next user alone", async (_, resume) => {
        const [begun, reused] = [gate(), gate()];
        let late!: Promise<void>;
        const first = host.orm.em.fork().transactional(async outer => {
          late = outer.transactional(async em => {
            begun.resolve();
            await reused.promise;
            await resume(em);
          });
          await begun.promise;
          await decline(outer);
        });
        await expect(first).rejects.toThrow('declined');

        await host.orm.em.fork().transactional(outer =>
          outer.transactional(async em => {
            await insertOrder(em, 'next');
            reused.resolve();
            await expect(late).rejects.toThrow();
          }),
        );

        expect(await orderIds(host)).toEqual(['next']);
      });
    });

    test.each(['withTables', '$extendTables', '$omitTables', '$pickTables'])(
      "Kysely's `%s()` can't write after the rollback",
      async method => {
        let typed!: Kysely;
        await rolledBack((em, asked) => {
          typed = em.getTransactionContext<Record<string, () => Kysely>>()![method]!();
          asked.push(decline(em));
        });

        await expect(typed.insertInto('order_').values({ id: 'late' }).execute()).rejects.toThrow('rolled back');
      },
    );
  }

  test('an unawaited stage is committed completely', async () => {
    const parent = aSubmission({ id: 'parent' });
    await host.jobs.submit(parent);

    await host.orm.em.fork().transactional(async em => {
      void host.jobs.stage(em, aSubmission({ id: 'child', after: [parent] }));
    });
    await host.jobs.scope('').cancel('parent');

    expect(await host.jobs.scope('').get('child')).toMatchObject({ state: 'cancelled' });
  });

  if (driver === 'postgresql') {
    test('no job is written to the next transaction on the same connection', async () => {
      const single = await createHost(driver, { pool: { min: 1, max: 1 } });
      const stages: Array<Promise<unknown>> = [];

      const first = single.orm.em.fork().transactional(async em => {
        stages.push(...someSubmissions(8).map(submission => single.jobs.stage(em, submission)));
        await em.execute('select 1');
        throw new Error('declined');
      });
      const second = single.orm.em.fork().transactional(async em => {
        await Promise.allSettled(stages);
        return em.execute('select id from durable_job');
      });

      await expect(first).rejects.toThrow('declined');
      expect(await second).toEqual([]);
      await dropOrm(single.orm);
    });
  }
});

function insertOrder(em: Em, id: string): Promise<unknown> {
  return em.execute('insert into order_ (id) values (?)', [id]);
}

async function insertOrders(em: Em, prefix = 'order'): Promise<void> {
  for (let n = 0; n < 50; n++) await insertOrder(em, `${prefix}-${n}`);
}

async function decline(em: Em): Promise<never> {
  await em.execute('select 1');
  throw new Error('declined');
}
