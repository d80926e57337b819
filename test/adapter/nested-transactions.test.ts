import { describe, expect, test } from '@jest/globals';
import { TransactionPropagation, type EntityManager } from '@mikro-orm/core';
import { AmbientTransactionError } from '../../src/index.ts';
import { forEachDriver } from '../support/orm.ts';
import { gate } from '../unit-of-work/world.ts';
import {
  Account,
  declined,
  decorators,
  Entry,
  kinds,
  mail,
  nothing,
  useBank,
  type Ending,
  type Work,
} from './own-transactions.ts';

const { NESTED, NOT_SUPPORTED, REQUIRED, REQUIRES_NEW } = TransactionPropagation;
const load = (em: EntityManager) => em.findOneOrFail(Account, 'a');
const fail = () => Promise.reject(declined);

/** Lets the other branches get ahead. */
async function dawdle(em: EntityManager): Promise<void> {
  for (let query = 0; query < 5; query++) await em.count(Account);
}

forEachDriver(driver => {
  const bank = useBank(driver);
  const { host } = bank;
  const stage = (em: EntityManager, id: string) => host.jobs.stage(em, mail.create({}, { id }));
  const stored = async () => [await bank.entries(), await bank.jobs()];

  describe.each([...kinds, 'your own transaction' as const])('in %s', kind => {
    const run = (work: Work): Promise<Ending> =>
      kind === 'your own transaction'
        ? bank.fork().transactional(async em => (await work(em), { ending: 'committed' as const }))
        : bank.run(kind, work);

    test.each(['a', 'b', 'c'])('Promise.allSettled() stores the siblings of the failed %s', async failing => {
      const line =
        (id: string): Work =>
        async em => {
          await em.insert(Entry, { id });
          await stage(em, id);
          if (id === failing) await dawdle(em).then(fail);
        };
      await run(em => Promise.allSettled(['a', 'b', 'c'].map(id => em.transactional(line(id)))));

      const others = ['a', 'b', 'c'].filter(id => id !== failing);
      expect(await stored()).toEqual([others, others]);
    });

    test("a savepoint's rollback spares the rows and jobs of a parallel branch", async () => {
      const opened = gate();
      await run(em =>
        Promise.allSettled([
          em.transactional(inner => (opened.resolve(), dawdle(inner).then(fail))),
          opened.promise.then(() => em.insert(Entry, { id: 'inserted' })),
          opened.promise.then(() => (em.create(Entry, { id: 'flushed' }), em.flush())),
          opened.promise.then(() => stage(em, 'staged')),
        ]),
      );

      expect(await stored()).toEqual([['flushed', 'inserted'], ['staged']]);
    });

    test("a savepoint's release doesn't wait for the job of a parallel branch", async () => {
      const [opened, order] = [gate(), [] as string[]];
      await run(em =>
        Promise.all([
          em.transactional(inner => (opened.resolve(), stage(inner, 'inner'))).then(() => order.push('released')),
          opened.promise.then(() => stage(em, 'outer')).then(() => order.push('staged')),
        ]),
      );

      expect([order, await bank.jobs()]).toEqual([
        ['released', 'staged'],
        ['inner', 'outer'],
      ]);
    });

    test("the outer EntityManager's statements and savepoints belong to the callback that uses it", async () => {
      await run(async em => {
        const inner = async (id: string) => {
          await em.insert(Entry, { id });
          await em.transactional(deeper => stage(deeper, id));
        };
        await em.transactional(() => inner('undone').then(fail)).catch(nothing);
        await em.transactional(() => inner('kept'));
      });

      expect(await stored()).toEqual([['kept'], ['kept']]);
    });

    test.each([NESTED, REQUIRED])('the commit waits for a %s branch of a caught Promise.all()', async propagation => {
      const inserted = gate();
      const order: Work = async em => {
        await em.insert(Entry, { id: 'a' });
        inserted.resolve();
        await dawdle(em);
        await stage(em, 'a');
        em.create(Entry, { id: 'b' });
      };
      await run(em =>
        Promise.all([em.transactional(order, { propagation }), inserted.promise.then(fail)]).catch(nothing),
      );

      expect(await stored()).toEqual([['a', 'b'], ['a']]);
    });
  });

  describe.each(kinds)('entities that a savepoint shares in %s', kind => {
    const run = (work: Work) => bank.run(kind, work);
    const failingWith = (em: EntityManager, work: Work) =>
      em.transactional(inner => work(inner).then(fail)).catch(nothing);

    test("the outer changes survive the savepoint's flush and rollback", async () => {
      await run(async em => {
        (await load(em)).balance += 10;
        em.create(Entry, { id: 'outer' });
        await failingWith(em, inner => inner.flush());
      });

      expect([await bank.account(), await bank.entries()]).toMatchObject([{ balance: 110 }, ['outer']]);
    });

    test.each<[string, Work]>([
      ['left', nothing],
      ['flushed and built upon', inner => inner.flush()],
    ])('a rolled-back change is refused if it is %s', async (_, end) => {
      const { ending, error } = await run(async em => {
        const account = await load(em);
        await failingWith(em, inner => ((account.balance += 10), end(inner)));
        if (end !== nothing) account.balance -= 1;
      });

      expect([ending, await bank.account()]).toMatchObject(['refused', { balance: 100 }]);
      expect(error).toMatchObject({ message: expect.stringMatching(/Account.*em\.refresh\(\)/), cause: declined });
    });

    test('a rolled-back change is refused with `clear: true` too', async () => {
      const { ending } = await run(async em => {
        const account = await load(em);
        await em.transactional(() => ((account.balance += 10), fail()), { clear: true }).catch(nothing);
      });

      expect([ending, await bank.account()]).toMatchObject(['refused', { balance: 100 }]);
    });

    test("another branch's change survives the savepoint's flush and rollback", async () => {
      await run(async em => {
        const [account, opened, changed] = [await load(em), gate(), gate()];
        await Promise.all([
          failingWith(em, inner => (opened.resolve(), changed.promise.then(() => inner.flush()))),
          opened.promise.then(() => (account.balance++, changed.resolve())),
        ]);
      });

      expect(await bank.account()).toMatchObject({ balance: 101 });
    });

    test("the savepoint doesn't insert an entity again that the outer changes delete", async () => {
      await bank.fork().insert(Entry, { id: 'old' });
      await run(async em => {
        (await load(em)).balance += 10;
        em.remove(await em.findOneOrFail(Entry, 'old'));
        await em.transactional(nothing);
      });

      expect([await bank.account(), await bank.entries()]).toMatchObject([{ balance: 110 }, []]);
    });

    test('a refreshed entity can be changed again', async () => {
      await run(async em => {
        const account = await load(em);
        await failingWith(em, async () => (account.balance += 10));
        await em.refresh(account);
        account.failures++;
      });

      expect(await bank.account()).toMatchObject({ balance: 100, failures: 1 });
    });

    test("each sibling's catch can change an entity that the savepoints leave alone", async () => {
      await run(async em => {
        const account = await load(em);
        await Promise.all(
          [1, 2, 3].map(() => em.transactional(inner => inner.flush().then(fail)).catch(() => account.failures++)),
        );
      });

      expect(await bank.account()).toMatchObject({ failures: 3 });
    });
  });

  // On SQLite, the second connection would wait for the first.
  for (const propagation of driver === 'sqlite' ? [] : [REQUIRES_NEW, NOT_SUPPORTED]) {
    const apart = (em: EntityManager, work: Work, clear = false) => em.transactional(work, { propagation, clear });
    const audit: Work = async em => em.create(Entry, { id: 'audit' });

    test(`${propagation} doesn't hide that a handler never flushes its change`, async () => {
      const handler = host.jobs.handler(mail, async job => {
        (await load(job.em)).balance += 10;
        await apart(job.em, own => audit(own).then(() => own.flush()));
      });
      const { job } = await host.jobs.submit(mail.create({}));
      await host.jobs.executor({ handlers: [handler] }).runUntilIdle();

      expect([await host.jobs.get(job.id), await bank.account()]).toMatchObject([
        { state: 'failed' },
        { balance: 100 },
      ]);
    });

    test(`${propagation} leaves the changes of \`job.em\` to job.transactional()`, async () => {
      const handler = host.jobs.handler(mail, async job => {
        (await load(job.em)).balance += 10;
        await apart(job.em, audit);
        await job.transactional(fail);
      });
      await host.jobs.submit(mail.create({}));
      await host.jobs.executor({ handlers: [handler] }).runUntilIdle();

      expect([await bank.account(), await bank.entries()]).toMatchObject([{ balance: 100 }, ['audit']]);
    });

    describe.each(['job.transactional()', 'a message'] as const)(`${propagation} in %s`, kind => {
      const run = (work: Work) => bank.run(kind, work);

      describe.each([false, true])('with a rollback afterwards: %s', fails => {
        const programs: Array<[string, (em: EntityManager, account: Account) => Promise<unknown>]> = [
          ['after a change', (em, account) => ((account.balance += 10), apart(em, audit))],
          [
            'with a relation to the changed entity',
            (em, account) => (
              (account.balance += 10),
              apart(em, async own => own.create(Entry, { id: 'audit', account }))
            ),
          ],
          [
            'with its own copy of the changed entity',
            (em, account) => ((account.balance += 10), apart(em, own => load(own).then(() => audit(own)), true)),
          ],
          [
            'through the injected EntityManager',
            (_, account) => {
              account.balance += 10;
              return bank.method(em => em.insert(Entry, { id: 'audit' }), decorators.Transactional({ propagation }))();
            },
          ],
          [
            'beside a statement',
            em => Promise.all([apart(em, audit), em.nativeUpdate(Account, 'a', { balance: 110 })]),
          ],
          [
            'beside a change',
            (em, account) => {
              const [started, changed] = [gate(), gate()];
              const slow: Work = own => (started.resolve(), changed.promise.then(() => audit(own)));
              return Promise.all([
                apart(em, slow),
                started.promise.then(() => ((account.balance += 10), changed.resolve())),
              ]);
            },
          ],
        ];

        test.each(programs)('an audit row %s commits alone', async (_, program) => {
          await run(async em => {
            await program(em, await load(em));
            if (fails) throw declined;
          });

          expect([await bank.account(), await bank.entries()]).toMatchObject([
            { balance: fails ? 100 : 110 },
            ['audit'],
          ]);
        });
      });

      test('an audit that nobody awaits leaves the transaction intact', async () => {
        let audited!: Promise<unknown>;
        const { ending } = await run(async em => {
          (await load(em)).balance += 10;
          audited = apart(em, audit);
        });
        await audited;

        expect([ending, await bank.account(), await bank.entries()]).toMatchObject([
          'committed',
          { balance: 110 },
          ['audit'],
        ]);
      });

      test('what the callback changes or persists itself survives the rollback, and the rest does not', async () => {
        await run(async em => {
          const account = await load(em);
          const entry = em.create(Entry, { id: 'audit' });
          em.create(Entry, { id: 'outer', account });
          await apart(em, async own => {
            await own.count(Entry);
            account.failures++;
            own.persist(entry);
          });
          throw declined;
        });

        expect([await bank.account(), await bank.entries()]).toMatchObject([{ failures: 1 }, ['audit']]);
      });

      test.each<[string, (own: EntityManager, account: Account) => unknown]>([
        ['changes', (_, account) => account.failures++],
        ['persists', (own, account) => own.persist(account)],
      ])('a callback that %s an entity with outer changes is refused', async (_, change) => {
        const { ending, error } = await run(async em => {
          const account = await load(em);
          account.balance += 10;
          await apart(em, async own => void change(own, account)).catch(nothing);
        });

        expect([ending, await bank.account()]).toMatchObject(['refused', { balance: 100, failures: 0 }]);
        expect(String(error)).toMatch(/Account.*clear: true/);
      });

      test("a relation to the outer transaction's new entity is refused", async () => {
        const { ending } = await run(em => {
          const account = em.create(Account, { id: 'new', balance: 0, failures: 0 });
          return apart(em, async own => own.create(Entry, { id: 'audit', account }));
        });

        expect([ending, await bank.fork().count(Account), await bank.entries()]).toEqual(['refused', 1, []]);
      });
    });
  }

  test("job.transactional() doesn't take over a removal that was rolled back", async () => {
    const handler = host.jobs.handler(mail, async ({ em, transactional }) => {
      await em.begin();
      em.remove(await load(em));
      await em.rollback();
      await transactional(nothing);
    });
    const { job } = await host.jobs.submit(mail.create({}));
    await host.jobs.executor({ handlers: [handler] }).runUntilIdle();

    expect([await host.jobs.get(job.id), await bank.account()]).toMatchObject([{ state: 'succeeded' }, { id: 'a' }]);
  });

  describe('submit() in a hook of a flush', () => {
    const submit = async () => void (await host.jobs.submit(mail.create({}, { id: 'a' })));
    const save = (em = bank.fork()) => (em.create(Entry, { id: 'a' }), em.flush());

    test.each(['afterCreate', 'beforeTransactionCommit'] as const)('throws in %s', async event => {
      bank.hooks[event] = submit;

      await expect(save()).rejects.toThrow(AmbientTransactionError);
      expect(await stored()).toEqual([[], []]);
    });

    test('throws after begin()', async () => {
      const em = bank.fork();
      bank.hooks.afterFlush = submit;
      await em.begin();

      await expect(save(em).finally(() => em.rollback())).rejects.toThrow(AmbientTransactionError);
    });

    test.each(['afterTransactionCommit', 'afterFlush'] as const)('works in %s, after the commit', async event => {
      bank.hooks[event] = submit;
      await save();

      expect(await stored()).toEqual([['a'], ['a']]);
    });
  });
});
