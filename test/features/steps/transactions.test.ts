import { describe, expect, test } from '@jest/globals';
import { raw, ScalarReference } from '@mikro-orm/core';
import { jobEntities, OutboxMessage } from '../../../src/index.ts';
import { testJobs } from '../../../src/testing/index.ts';
import { Note } from '../../executor/support/note.entity.ts';
import { untilBlocked } from '../../support/lock-waits.ts';
import { closeOrm, dbNameOf, openOrm } from '../../support/orm.ts';
import {
  Account,
  Board,
  boardSchemas,
  Card,
  Circle,
  drainTwice,
  Invoice,
  Money,
  Payment,
  Pin,
  Shape,
  stepKinds,
  type Transact,
  Vote,
  write,
} from './board-model.ts';
import { errorOf, fail, flow, given, ignore, member, type Flow } from './flow.ts';
import { forEachDatabase, type Em } from './support.ts';

forEachDatabase(
  world => {
    test('a page commits or rolls back with its rows, jobs, members, messages and signals', async () => {
      const { jobs, orm } = world;
      await orm.em.fork().nativeDelete(OutboxMessage, {});
      await jobs.submit(flow.create(null, { id: 'other', notBefore: new Date('2040-01-01') }));

      await errorOf(world, job => {
        return job.iterate('pages', 0, async (em, page) => {
          write(em, `note-${page}`);
          await em.flush();
          await jobs.stage(em, member.create(page, { id: `job-${page}` }));
          // The step waits for it.
          void job.stageBatch(job.em, 'batch', [member.create(page, { id: `member-${page}` })]);
          await jobs.outbox.add(em, { id: `message-${page}`, name: 'paged', version: '1', content: '{}' });
          await jobs.in(em).signal(flow, 'other', `go:${page}`);
          return page === 0 ? 1 : fail();
        });
      });

      expect(await world.notes()).toEqual(['note-0']);
      expect(
        world
          .eventsOf('job_staged')
          .map(({ id }) => id)
          .sort(),
      ).toEqual(['j', 'job-0', 'member-0', 'other']);
      expect(await jobs.get('member-1')).toBeNull();
      expect(await orm.em.fork().count(OutboxMessage)).toBe(1);
      expect(await world.history('other')).toEqual(['go:0 sent']);
      expect(await jobs.steps('j')).toMatchObject([
        { name: 'pages', total: 1 },
        { name: 'batch', total: 1 },
      ]);
    });

    test.each<[string, (job: Flow, work: () => Promise<null>) => Promise<unknown>]>([
      ['transactional step', (job, work) => job.transactionalStep('a', work)],
      ['page', (job, work) => job.iterate('pages', 0, work)],
    ])('an injected repository writes in the transaction of a %s', async (_, step) => {
      const injected = world.orm.em.getRepository(Note);
      const work = (job: Flow) =>
        injected.insert({ id: 'n', text: '' }).then(() => (job.attempt === 1 ? fail() : null));

      expect(await drainTwice(world, await given(world, job => step(job, () => work(job))))).toMatchObject({
        notes: [],
        second: { succeeded: 1 },
      });
      expect(await world.notes()).toEqual(['n']);
    });

    test.each([
      ['fails', 'beforeTransactionCommit', ['2']],
      ['is not answered', 'afterTransactionCommit', ['1']],
    ])('a commit that %s fails the attempt, and the next one reads what is stored', async (_, event, notes) => {
      const handler = await given(world, job => {
        return job.transactionalStep('a', async em => {
          write(em, `${job.attempt}`);
          if (job.attempt === 1) em.getEventManager().registerSubscriber({ [event]: () => fail() });
        });
      });

      expect(await drainTwice(world, handler)).toMatchObject({ first: { rescheduled: 1 }, second: { succeeded: 1 } });
      expect(await world.notes()).toEqual(notes);
    });

    test.each<[string, Transact]>([...stepKinds, ['final transaction', (job, work) => job.transactional(work)]])(
      'a %s deletes an entity of a subclass that a loaded entity refers to',
      async (id, transact) => {
        const setup = world.orm.em.fork();
        const parent = setup.create(Circle, { id: `${id} parent` });
        await setup.flush();
        setup.create(Circle, { id, parent });
        await setup.flush();

        const error = await errorOf(world, job => {
          return transact(job, async em => {
            const shape = await em.findOneOrFail(Shape, id, { populate: ['parent'] });
            return void em.remove(shape.parent!);
          });
        });

        expect([error, await setup.count(Shape, { id: parent.id })]).toEqual([undefined, 0]);
      },
    );

    test.each(stepKinds)("a %s deletes an entity that is part of a loaded entity's key", async (voter, transact) => {
      const setup = world.orm.em.fork();
      const id = `${voter} voted`;
      setup.create(Vote, { voter, pin: setup.create(Pin, { id }) });
      await setup.flush();

      const error = await errorOf(world, async job => {
        await transact(job, async em => {
          const { pin } = await em.findOneOrFail(Vote, { voter }, { populate: ['pin'] });
          em.remove(pin);
        });
        await job.em.flush();
      });

      expect([error, await setup.count(Pin, { id })]).toEqual([undefined, 0]);
    });

    test.each<[string, Transact]>([...stepKinds, ['transaction', (job, work) => job.transactional(work)]])(
      'a %s keeps the foreign keys that it has moved away from an entity that it deletes',
      async (kind, transact) => {
        const setup = world.orm.em.fork();
        const id = `${kind} merged`;
        const target = setup.create(Board, { id: `${id} into` });
        setup.create(Pin, { id, board: setup.create(Board, { id }) });
        await setup.flush();

        const error = await errorOf(world, job => {
          return transact(job, async em => {
            const { board } = await em.findOneOrFail(Pin, id, { populate: ['board'] });
            await em.nativeUpdate(Pin, { board: id }, { board: target.id });
            em.remove(board!);
          });
        });

        expect([error, await setup.count(Pin, { board: target.id })]).toEqual([undefined, 1]);
      },
    );

    describe.each<[string, Transact]>([...stepKinds, ['transaction', (job, work) => job.transactional(work)]])(
      'a %s writes a `raw()` value once',
      (kind, transact) => {
        test.each<[string, (account: Account) => unknown, Record<string, unknown>]>([
          ['in an embeddable', ({ balance }) => (balance.cents = raw('balance_cents + 1')), { balance: { cents: 1 } }],
          ['in a date', account => (account.paidAt = raw('current_timestamp')), { paidAt: expect.anything() }],
        ])('%s', async (place, change, expected) => {
          const setup = world.orm.em.fork();
          const id = `${kind} ${place}`;
          setup.create(Account, { id, balance: { cents: 0 } });
          await setup.flush();

          let held: Account | undefined;
          const error = await errorOf(world, async job => {
            await transact(job, async em => void change((held = await em.findOneOrFail(Account, id))));
            await job.em.flush();
          });

          const stored = await setup.fork().findOneOrFail(Account, id);
          expect([error, stored]).toMatchObject([undefined, { ...expected, version: 2 }]);
          expect([held?.balance, held?.paidAt]).toEqual([stored.balance, stored.paidAt]);
        });
      },
    );

    describe('`job.transactional()`', () => {
      test.each<[string, boolean, string, number[]]>([
        ['new', false, '2 + 3', [5, 5]],
        ['stored', true, 'balance_cents + 1', [101, 201]],
      ])('writes a `raw()` value once in an embeddable that %s entities share', async (kind, isStored, sql, sums) => {
        const ids = [`${kind} 1`, `${kind} 2`];

        const error = await errorOf(world, job =>
          job.transactional(async em => {
            const accounts = ids.map((id, index) => em.create(Account, { id, balance: { cents: 100 * (index + 1) } }));
            if (isStored) await em.flush();
            const balance = new Money();
            balance.cents = raw(sql);
            accounts.forEach(account => (account.balance = balance));
          }),
        );

        expect(error).toBeUndefined();
        expect(await world.orm.em.fork().find(Account, ids, { orderBy: { id: 'asc' } })).toMatchObject(
          sums.map(cents => ({ balance: { cents }, version: isStored ? 2 : 1 })),
        );
      });

      test('writes a `raw()` value in a scalar reference once', async () => {
        const error = await errorOf(world, job =>
          job.transactional(async em => {
            const account = em.create(Account, { id: 'closed', balance: { cents: 0 } });
            await em.flush();
            account.closedAt = new ScalarReference<Date>(raw('current_timestamp'));
          }),
        );

        const { closedAt, version } = await world.orm.em.fork().findOneOrFail(Account, 'closed');
        expect([error, closedAt?.unwrap(), version]).toEqual([undefined, expect.anything(), 2]);
      });

      test('writes a `raw()` value in an entity whose primary key refers to a composite key', async () => {
        const error = await errorOf(world, job =>
          job.transactional(async em => {
            const invoice = em.create(Invoice, { year: 2026, serial: 7 });
            em.create(Payment, { invoice, amount: { cents: 0 } }).amount.cents = raw('2 + 3');
          }),
        );

        expect([error, await world.orm.em.fork().count(Payment, { amount: { cents: 5 } })]).toEqual([undefined, 1]);
      });

      test('deletes an entity that an embeddable refers to', async () => {
        const setup = world.orm.em.fork();
        const id = 'linked';
        setup.create(Card, { id, link: { pin: setup.create(Pin, { id }) } });
        await setup.flush();

        const error = await errorOf(world, job => {
          return job.transactional(async em => {
            await em.findOneOrFail(Card, id);
            em.remove(await em.findOneOrFail(Pin, id));
          });
        });

        expect([error, await setup.count(Pin, { id })]).toEqual([undefined, 0]);
      });

      test('leaves its callback the references to a deleted entity that `em.transactional()` leaves', async () => {
        const left: boolean[] = [];
        const removeParent = (id: string) => async (em: Em) => {
          await em.insert(Circle, { id: `${id} parent`, type: 'circle' } as Circle);
          await em.insert(Circle, { id, parent: `${id} parent`, type: 'circle' } as never);
          const shape = await em.findOneOrFail(Shape, id, { populate: ['parent'] });
          await em.remove(shape.parent!).flush();
          left.push(shape.parent !== undefined);
          shape.parent = undefined;
        };

        await world.orm.em.fork().transactional(removeParent('plain'));
        const error = await errorOf(world, job => job.transactional(removeParent('in job')));

        expect([error, left]).toEqual([undefined, [left[0], left[0]]]);
      });

      test('writes what a hook persists during its flush', async () => {
        await errorOf(world, job => {
          return job.transactional(async em => {
            em.getEventManager().registerSubscriber({
              afterCreate: ({ entity }) => (entity instanceof Pin ? write(em, 'audit') : undefined),
            });
            em.create(Pin, { id: 'audited' });
          });
        });

        expect(await world.notes()).toEqual(['audit']);
      });
    });

    test('a step that leaves a transaction open fails, and is not stored', async () => {
      const error = await errorOf(world, job => job.step('a', () => job.em.begin()));

      expect(error).toMatchObject({ code: 'STEP', message: expect.stringContaining('open transaction') });
      expect(await world.history('j')).toEqual([]);
    });

    test('changes that are not flushed when the job would be suspended fail it', async () => {
      const forgetful = (job: Flow) => (write(job.em, 'n'), job.sleep('nap', '1h'));

      await world.start([await given(world, forgetful)]);
      const { error } = await world.settled('j');

      expect([await world.stateOf('j'), error]).toEqual(['failed', expect.stringContaining('outside the steps')]);
    });

    test('a cancel rolls back the transactional step, even without its notification', async () => {
      const handler = await given(world, async job => {
        await world.jobs.cancel('j');
        await job.transactionalStep('a', async em => write(em, 'n'));
      });
      Object.assign(world.jobs.store, { subscribe: () => async () => {} });

      await world.start([handler]);

      expect(await world.settled('j')).toMatchObject({ state: 'cancelled' });
      expect([await world.notes(), await world.history('j')]).toEqual([[], []]);
    });

    test('a transaction that is left open is rolled back when the job is suspended', async () => {
      let em: Em | undefined;
      const handler = await given(world, job => ((em = job.em), job.sleep('nap', '1h')));

      await world.start([handler], { middleware: [(job, next) => next().finally(() => job.em.begin())] });

      expect(await world.settled('j')).toMatchObject({ outcome: 'snoozed' });
      expect(em!.isInTransaction()).toBe(false);
    });

    // On SQLite a lone write has a `begin` and `commit` too, and a transaction first takes the write lock.
    // MySQL locks the job in a statement of its own, and a lone write ends by restoring the session.
    const [plain, transactional] = { postgresql: [1, 3], sqlite: [3, 4], mysql: [5, 4], mariadb: [5, 4] }[
      world.driver!
    ];
    test.each<[string, number, (job: Flow, name: `a:${number}`) => Promise<unknown>]>([
      ['step', plain!, (job, name) => job.step(name, ignore)],
      ['transactional step', transactional!, (job, name) => job.transactionalStep(name, async () => {})],
    ])('each %s takes %d statement(s)', async (_, each, step) => {
      const statements: string[] = [];
      const logger = world.orm.config.getLogger();
      const handler = await given(world, async job => {
        await step(job, 'a:0');
        logger.setDebugMode(['query']);
        logger.logQuery = ({ query }) => void statements.push(query!);
        for (let i = 1; i <= 5; i++) await step(job, `a:${i}`);
        logger.setDebugMode(false);
        logger.logQuery = ignore;
      });

      await world.drain(handler);

      expect(statements.filter(query => !/^(pragma|set transaction)/i.test(query))).toHaveLength(5 * each);
    });

    if (world.driver === 'sqlite') {
      test('a step has the write lock before it reads, so another process cannot make its snapshot stale', async () => {
        const other = await openOrm('sqlite', jobEntities, { dbName: dbNameOf(world.orm) });
        await other.em.execute('pragma busy_timeout = 0');
        let refusal: unknown;
        const handler = await given(world, job => {
          return job.transactionalStep('a', async em => {
            await em.count(Note);
            refusal = await other.em
              .getConnection()
              .execute("insert into note values ('other', '')")
              .catch((error: unknown) => error);
            write(em, 'n');
          });
        });

        expect(await world.drain(handler).finally(() => closeOrm(other))).toEqual({ succeeded: 1, failed: 0 });
        expect(refusal).toMatchObject({ message: expect.stringContaining('database is locked') });
      });
    } else if (world.driver === 'postgresql') {
      test.each(['step', 'transactionalStep'] as const)(
        'a value that the database refuses fails a `%s`',
        async method => {
          const alter = (change: string) => world.orm.em.fork().execute(`alter table durable_job_step ${change}`);
          // Raises the error of a database with this encoding.
          await alter("add constraint latin1 check (length(convert_to(value, 'LATIN1')) > 0)");

          const error = await errorOf(world, job => job[method]('a', async () => 'secret €'));
          await alter('drop constraint latin1');

          expect(error).toMatchObject({ code: 'RESULT_INVALID', message: expect.not.stringContaining('secret') });
          expect(await world.stateOf('j')).toBe('failed');
        },
      );

      test("a step whose statement has aborted a test's transaction fails, and is not retried forever", async () => {
        const handlers = [await given(world, job => job.step('a', () => job.em.execute('select 1 / 0').catch(ignore)))];

        const result = await world.orm.em.fork().transactional(em => testJobs(world.jobs).drain({ em, handlers }));

        expect(result).toMatchObject({ rescheduled: 1 });
      });
    }

    if (world.driver !== 'sqlite') {
      test.each(['1d', 0] as const)('a sender can cancel a job whose wait of %s it blocks', async timeout => {
        const handler = await given(world, job => job.waitForSignal('go', { timeout }).then(() => job.step('a', fail)));

        const em = world.orm.em.fork();
        await em.begin();
        try {
          await world.jobs.in(em).signal(flow, 'j', 'go');
          await world.start([handler]);
          await untilBlocked(world.orm);
          // The database could resolve a deadlock at the job's expense, which would hide it.
          await em.execute("select 1 from durable_job where id = 'j' for update nowait");
          await world.jobs.in(em).cancel('j');
        } finally {
          await em.commit();
        }

        expect(await world.settled('j')).toMatchObject({ state: 'cancelled' });
      });
    }

    test('an executor does not start without the table of steps', async () => {
      const em = world.orm.em.fork();
      const handler = await given(world, ignore);
      await em.execute('alter table durable_job_step rename to renamed');

      const error: unknown = await world.start([handler]).catch((thrown: unknown) => thrown);
      await em.execute('alter table renamed rename to durable_job_step');

      expect(error).toMatchObject({ code: 'SCHEMA_MISSING', message: expect.stringContaining('durable_job_step') });
    });
  },
  { file: true },
  boardSchemas,
);
