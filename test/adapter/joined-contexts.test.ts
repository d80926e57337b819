import { describe, expect, test } from '@jest/globals';
import {
  IsolationLevel,
  raw,
  TransactionPropagation,
  UniqueConstraintViolationException,
  type EntityManager,
} from '@mikro-orm/core';
import { defineWorkflow } from '../../src/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { forEachDriver } from '../support/orm.ts';
import { gate } from '../unit-of-work/world.ts';
import { Account, declined, decorators, Entry, kinds, mail, nothing, useBank, type Work } from './own-transactions.ts';

const { CreateRequestContext, EnsureRequestContext, Transactional } = decorators;

const book =
  (id: string): Work =>
  async em => {
    em.create(Entry, { id });
    await em.flush();
  };

forEachDriver(driver => {
  const bank = useBank(driver);
  const { host } = bank;
  const service = (work: Work, ...more: MethodDecorator[]) => bank.method(work, CreateRequestContext(), ...more)();
  const submit = (id: string) => host.jobs.submit(mail.create({}, { id }));
  const stored = async () => [...(await bank.entries()), ...(await bank.jobs())];

  describe.each([...kinds, "a test's transaction" as const])('@CreateRequestContext() in %s', kind => {
    const bookAndMail = () => service(em => book('entry')(em).then(() => submit('mail')));

    test('commits its rows and jobs with the transaction', async () => {
      expect(await bank.run(kind, bookAndMail)).toEqual({ ending: 'committed' });
      expect(await stored()).toEqual(['entry', 'mail']);
    });

    test('leaves nothing after a rollback', async () => {
      const { error } = await bank.run(kind, () => bookAndMail().then(() => Promise.reject(declined)));

      expect([error, await stored()]).toEqual([declined, []]);
    });

    test("has its own identity map, so its clear() keeps the caller's change", async () => {
      await bank.run(kind, async em => {
        (await em.findOneOrFail(Account, 'a')).balance += 10;
        await service(async own => own.clear());
      });

      expect(await bank.account()).toMatchObject({ balance: 110 });
    });

    test('@EnsureRequestContext() needs no flush', async () => {
      await bank.run(
        kind,
        bank.method(async em => em.create(Entry, { id: 'entry' }), EnsureRequestContext()),
      );

      expect(await stored()).toEqual(['entry']);
    });
  });

  describe.each(['job.transactional()', 'a message'] as const)('in %s', kind => {
    const run = (work: Work) => bank.run(kind, work);

    test('with @Transactional(), the method is flushed, and fails as a whole', async () => {
      const persist = (id: string) => service(async em => em.create(Entry, { id }), Transactional());
      const failing: Work = em => book('half')(em).then(() => Promise.reject(declined));
      await run(() => persist('kept').then(() => service(failing, Transactional()).catch(nothing)));
      await run(() => persist('undone').then(() => Promise.reject(declined)));

      expect(await stored()).toEqual(['kept']);
    });

    test('a caught error of its flush leaves nothing of that flush, and spares the transaction', async () => {
      const duplicate: Work = em => {
        em.create(Account, { id: 'half', balance: 0, failures: 0 });
        return book('entry')(em);
      };
      const { ending } = await run(async em => {
        await book('entry')(em);
        await expect(service(duplicate)).rejects.toThrow(UniqueConstraintViolationException);
      });

      expect([ending, await stored(), await bank.fork().count(Account)]).toEqual(['committed', ['entry'], 1]);
    });

    test('a caught error of its statement spares the transaction', async () => {
      const { ending } = await run(async em => {
        await book('entry')(em);
        await expect(service(own => own.insert(Entry, { id: 'entry' }))).rejects.toThrow(
          UniqueConstraintViolationException,
        );
      });

      expect([ending, await stored()]).toEqual(['committed', ['entry']]);
    });

    test('a caught error of its `raw()` fragment or query builder spares the transaction', async () => {
      const duplicate: Work = own => {
        const em = own as unknown as {
          execute(query: unknown): Promise<unknown>;
          getKnex?(): (table: string) => { insert(row: object): unknown };
        };
        return em.execute(
          em.getKnex?.()('entry').insert({ id: 'entry' }) ?? raw("insert into entry (id) values ('entry')"),
        );
      };
      const { ending } = await run(async em => {
        await book('entry')(em);
        await expect(service(duplicate)).rejects.toThrow(UniqueConstraintViolationException);
      });

      expect([ending, await stored()]).toEqual(['committed', ['entry']]);
    });

    describe('if the caller has its own instance of a row that it changes', () => {
      const load: Work = em => em.findOneOrFail(Account, 'a');
      const credit = (end: () => Promise<unknown> = nothing) =>
        service(em =>
          em.transactional(async own => ((((await load(own)) as Account).balance += 10), await own.flush(), end())),
        );
      type Program = (em: EntityManager, account: Account) => Promise<unknown>;

      test.each<[string, Program]>([
        ['before', (_, account) => ((account.balance += 10), credit())],
        ['after', (_, account) => credit().then(() => (account.balance += 10))],
      ])('a change %s the call is refused', async (_, program) => {
        const { ending, error } = await run(async em => program(em, (await load(em)) as Account));

        expect([ending, error, await bank.account()]).toMatchObject([
          'refused',
          { message: expect.stringContaining('`balance`') },
          { balance: 100 },
        ]);
      });

      test.each<[string, Program, number]>([
        ['is flushed before', (em, account) => ((account.balance += 10), em.flush().then(() => credit())), 120],
        [
          'follows a refresh',
          (em, account) =>
            credit()
              .then(() => em.refresh(account))
              .then(() => (account.balance += 10)),
          120,
        ],
        ['is of another property', (_, account) => (account.failures++, credit()), 110],
        [
          'follows a failed call',
          (_, account) => credit(() => Promise.reject(declined)).catch(() => (account.balance += 5)),
          105,
        ],
      ])('a change that %s commits', async (_, program, balance) => {
        const { ending } = await run(async em => program(em, (await load(em)) as Account));

        expect([ending, await bank.account()]).toMatchObject(['committed', { balance }]);
      });
    });

    test('calls in turn may restore a decimal, and change it again', async () => {
      const set = (fees: string) =>
        service(async em => (((await em.findOneOrFail(Account, 'a')).fees = fees), em.flush()));
      const { ending } = await run(async () => {
        for (const fees of ['10', '0.000000000000001', '10']) await set(fees);
      });

      expect([ending, Number((await bank.account()).fees)]).toEqual(['committed', 10]);
    });

    test('calls in turn may restore JSON whose keys the database reorders', async () => {
      const set = (isLocked: boolean) =>
        service(async em => (((await em.findOneOrFail(Account, 'a')).lock = { isLocked, by: 'a' }), em.flush()));
      const { ending } = await run(async () => {
        for (const isLocked of [true, false, true, false]) await set(isLocked);
      });

      expect([ending, (await bank.account()).lock]).toEqual(['committed', { isLocked: false, by: 'a' }]);
    });

    test('a lost update of a decimal is refused, whatever its digits', async () => {
      const set = async (em: EntityManager, fees: string) => (
        ((await em.findOneOrFail(Account, 'a')).fees = fees),
        em.flush()
      );
      const { ending } = await run(async em => {
        await set(em, '12.495');
        await service(own => set(own, '20'));
        await set(em, '15');
      });

      expect(ending).toBe('refused');
    });

    test('a stricter isolation level is refused', async () => {
      const serializable = Transactional({ isolationLevel: IsolationLevel.SERIALIZABLE });
      const { ending, error } = await run(() => service(book('entry'), serializable).catch(nothing));

      expect([ending, error]).toMatchObject(['refused', { message: expect.stringContaining('"serializable"') }]);
    });

    test("a subscriber of the rollback can call it, but a branch that outlives the rollback can't write", async () => {
      const rolledBack = gate();
      let late!: Promise<unknown>;
      await run(async outer => {
        const afterTransactionRollback = async ({ em }: { em: unknown }) =>
          void (em === outer && (await service(book('noted'))));
        outer.getEventManager().registerSubscriber({ afterTransactionRollback });
        late = rolledBack.promise.then(() => service(book('late')));
        throw declined;
      });
      rolledBack.resolve();

      await expect(late).rejects.toThrow(/has ended/);
      expect(await stored()).toEqual(['noted']);
    });

    test('it is undone with the savepoint that calls it', async () => {
      const inner = (id: string) => service(em => book(id)(em).then(() => submit(id)));
      await run(async em => {
        await em.transactional(() => inner('undone').then(() => Promise.reject(declined))).catch(nothing);
        await em.transactional(() => inner('kept'));
      });

      expect(await stored()).toEqual(['kept', 'kept']);
    });

    test('stage(), stageAndFlush() and cancel() are part of the transaction', async () => {
      await submit('old');
      const work: Work = outer =>
        service(async em => {
          await host.jobs.stage(em, mail.create({}, { id: 'own' }));
          await host.jobs.stage(outer, mail.create({}, { id: 'passed' }));
          em.create(Entry, { id: 'entry' });
          await host.jobs.stageAndFlush(em, mail.create({}, { id: 'flushed' }));
          expect(await host.jobs.cancel('old')).toBe('cancelled');
        });

      expect(await run(em => work(em).then(() => Promise.reject(declined)))).toMatchObject({ error: declined });
      expect(await stored()).toEqual(['old']);
      expect(await run(work)).toEqual({ ending: 'committed' });
      expect(await stored()).toEqual(['entry', 'flushed', 'old', 'own', 'passed']);
    });

    test('changes that it leaves unflushed are refused, unless it clears them', async () => {
      const change: Work = async em => (await em.findOneOrFail(Account, 'a')).balance++;
      const { ending, error } = await run(() => service(change));

      expect([ending, error]).toMatchObject(['refused', { message: expect.stringContaining('changes to Account') }]);
      expect(await run(() => service(em => change(em).then(() => em.clear())))).toEqual({ ending: 'committed' });
    });

    test("a hook's change after the flush is not taken for an unflushed one", async () => {
      bank.hooks.afterCreate = ({ entity }) => void (entity instanceof Account && entity.failures++);
      const open: Work = em => (em.create(Account, { id: 'b', balance: 0, failures: 0 }), em.flush());

      expect(await run(() => service(open))).toEqual({ ending: 'committed' });
    });

    test('em.begin() is refused permanently, even if the method catches the error', async () => {
      const { ending, error } = await run(() => service(em => em.begin().catch(nothing)));

      expect([ending, error]).toMatchObject([
        'refused',
        { message: expect.stringContaining('Use `em.transactional()`') },
      ]);
    });

    test.each(['afterFlush', 'beforeTransactionCommit', 'afterTransactionCommit'] as const)(
      'a subscriber of %s can await it',
      async event => {
        const { ending } = await run(async outer => {
          await service(nothing);
          bank.hooks[event] = async ({ em }) => {
            if (em !== outer) return;
            delete bank.hooks[event];
            await service(own => book('entry')(own).then(() => submit('mail')));
          };
        });

        expect([ending, await stored()]).toEqual(['committed', ['entry', 'mail']]);
      },
    );

    describe('a listener that nobody awaits', () => {
      /** Books one entry in the transaction, and then waits for the test. */
      function slowListener(late: Work) {
        const [booked, resumed] = [gate(), gate()];
        let done!: Promise<unknown>;
        const start = () => {
          done = service(async em => {
            await book('early')(em);
            booked.resolve();
            await resumed.promise;
            return late(em);
          });
          return booked.promise;
        };

        return { start, finish: () => (resumed.resolve(), done) };
      }

      const lateWrites: Array<[string, Work]> = [
        ['a flush', book('late')],
        ['a statement', em => em.insert(Entry, { id: 'late' })],
        ['a transaction', em => em.transactional(book('late'))],
        ['submit()', () => submit('late')],
      ];

      test.each(lateWrites)("doesn't hold the commit, and then writes by itself with %s", async (_, late) => {
        const listener = slowListener(late);
        expect(await run(listener.start)).toEqual({ ending: 'committed' });
        await listener.finish();

        expect(await stored()).toEqual(['early', 'late']);
      });

      test.each(lateWrites)("can't write with %s after a rollback", async (_, late) => {
        const listener = slowListener(late);
        await run(() => listener.start().then(() => Promise.reject(declined)));

        await expect(listener.finish()).rejects.toThrow(/has ended.*@CreateRequestContext/);
        expect(await stored()).toEqual([]);
      });

      test('can read after a rollback', async () => {
        const listener = slowListener(em => em.count(Entry));
        await run(() => listener.start().then(() => Promise.reject(declined)));

        expect(await listener.finish()).toBe(0);
      });

      test('can write through a fork after a rollback', async () => {
        const listener = slowListener(em => book('late')(em.fork()));
        await run(() => listener.start().then(() => Promise.reject(declined)));
        await listener.finish();

        expect(await stored()).toEqual(['late']);
      });

      test.each([false, true])('outlives its savepoint (rolled back: %s)', async fails => {
        const listener = slowListener(book('late'));
        const { ending } = await run(async em => {
          await em.transactional(() => listener.start().then(() => fails && Promise.reject(declined))).catch(nothing);
          await listener.finish().catch(nothing);
        });

        expect([ending, await stored()]).toEqual(['committed', fails ? [] : ['early', 'late']]);
      });

      test('delays the commit with a flush in progress', async () => {
        const inFlush = gate();
        let done!: Promise<unknown>;
        bank.hooks.afterCreate = async ({ em, entity }) => {
          if (!(entity instanceof Account)) return;
          inFlush.resolve();
          for (let query = 0; query < 10; query++) await em.count(Account);
        };
        await run(async () => {
          done = service(em => book('entry')((em.create(Account, { id: 'b', balance: 0, failures: 0 }), em)));
          await inFlush.promise;
        });

        expect([await stored(), await bank.fork().count(Account)]).toEqual([['entry'], 2]);
        await done;
      });

      test('delays the commit with a transaction that it begins after the outcome', async () => {
        const begun = gate();
        let done!: Promise<unknown>;
        const slow: Work = async em => {
          await book('first')(em);
          begun.resolve();
          for (let query = 0; query < 10; query++) await em.count(Account);
          await book('second')(em);
        };
        await run(async outer => {
          const subscriber = {
            beforeTransactionCommit: ({ em }: { em: unknown }) =>
              em === outer ? ((done = service(slow, Transactional())), begun.promise) : undefined,
          };
          outer.getEventManager().registerSubscriber(subscriber);
        });

        expect(await stored()).toEqual(['first', 'second']);
        await done;
      });

      test.each([false, true])('writes all or nothing, wherever it meets the end (rolled back: %s)', async fails => {
        const ids: string[] = [];
        for (let round = 0; round < 5; round++) {
          const listeners: Array<Promise<unknown>> = [];
          const { ending } = await run(async em => {
            for (const [at, write] of writers.entries()) {
              const id = `${round}-${at}`;
              if (at > 0) ids.push(id);
              const listener = service(async own => {
                for (let query = 0; query < round; query++) await own.count(Account);
                await write(id)(own);
              });
              listeners.push(listener.catch(nothing));
            }
            await em.count(Account);
            await em.transactional(inner => book('undone')(inner).then(() => Promise.reject(declined))).catch(nothing);
            if (fails) throw declined;
          });
          await Promise.all(listeners);
          expect(ending).toBe(fails ? 'retried' : 'committed');
        }

        expect((await stored()).sort()).toEqual(fails ? [] : ids.sort());
      });

      const writers: Array<(id: string) => Work> = [
        () => em => (em.create(Account, { id: 'a', balance: 0, failures: 0 }), em.flush()),
        book,
        id => em => em.insert(Entry, { id }),
        id => em => em.transactional(book(id)),
        id => () => submit(id),
        id => em => (em.isInTransaction() ? host.jobs.stage(em, mail.create({}, { id })) : submit(id)),
      ];
    });

    // On SQLite, a second transaction would wait for the first.
    if (driver !== 'sqlite') {
      test('with REQUIRES_NEW, its writes survive the rollback', async () => {
        const separate = Transactional({ propagation: TransactionPropagation.REQUIRES_NEW });
        await run(() => service(book('entry'), separate).then(() => Promise.reject(declined)));

        expect(await stored()).toEqual(['entry']);
      });
    }
  });

  test("in the application's own transaction, the decorator leaves it, as in MikroORM", async () => {
    const isInTransaction = await bank.fork().transactional(() => service(async em => em.isInTransaction()));

    expect(isInTransaction).toBe(false);
  });

  test.each([
    ['@CreateRequestContext()', CreateRequestContext],
    ['@EnsureRequestContext()', EnsureRequestContext],
  ])('%s works around steps', async (_, decorator) => {
    const flow = defineWorkflow()({ name: 'around', steps: ['step'], retry: false });
    const handler = host.jobs.handler(flow, async job => {
      const steps = () => job.step('step:1', () => {}).then(() => job.transactionalStep('step:2', nothing));
      await bank.method(steps, decorator())();
    });
    await host.jobs.submit(flow.create({}));

    expect(await testJobs(host.jobs).drain({ handlers: [handler] })).toEqual({ succeeded: 1, failed: 0 });
  });
});
