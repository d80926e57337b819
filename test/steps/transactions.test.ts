import { beforeEach, describe, expect, test } from '@jest/globals';
import { Collection, EntitySchema, raw, ScalarReference } from '@mikro-orm/core';
import v8 from 'node:v8';
import vm from 'node:vm';
import { jobEntities, OutboxMessage } from '../../src/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { latch } from '../executor/support/latch.ts';
import { Note } from '../executor/support/note.entity.ts';
import { untilBlocked } from '../support/lock-waits.ts';
import { closeOrm, dbNameOf, mikroOrmMajor, openOrm } from '../support/orm.ts';
import { errorOf, fail, flow, given, ignore, member, type Flow } from './flow.ts';
import { forEachDatabase, type Em } from './support.ts';

class Pin {
  id!: string;
  note?: Note;
  board?: Board;
  color?: string;
}

class Board {
  id!: string;
  cover?: Pin;
  pins = new Collection<Pin>(this);
  favorites = new Collection<Pin>(this);
}

const boardSchema = new EntitySchema<Board>({
  class: Board,
  properties: {
    id: { type: 'string', primary: true },
    cover: { kind: '1:1', entity: () => Pin, owner: true, nullable: true, deleteRule: 'set null' },
    pins: { kind: '1:m', entity: () => Pin, mappedBy: 'board' },
    favorites: { kind: 'm:n', entity: () => Pin, owner: true },
  },
});

const pinSchema = new EntitySchema<Pin>({
  class: Pin,
  properties: {
    id: { type: 'string', primary: true },
    note: { kind: 'm:1', entity: () => Note, nullable: true },
    board: { kind: 'm:1', entity: () => Board, nullable: true },
    color: { type: 'string', nullable: true },
  },
});

class Shape {
  id!: string;
  parent?: Shape;
}

class Circle extends Shape {}

const shapeSchema = new EntitySchema<Shape>({
  class: Shape,
  abstract: true,
  discriminatorColumn: 'type',
  properties: {
    id: { type: 'string', primary: true },
    parent: { kind: 'm:1', entity: () => Shape, nullable: true, deleteRule: 'set null' },
  },
});

const circleSchema = new EntitySchema<Circle, Shape>({ class: Circle, extends: shapeSchema });

class Vote {
  pin!: Pin;
  voter!: string;
}

const voteSchema = new EntitySchema<Vote>({
  class: Vote,
  properties: {
    pin: { kind: 'm:1', entity: () => Pin, primary: true, deleteRule: 'cascade' },
    voter: { type: 'string', primary: true },
  },
});

class Link {
  pin?: Pin;
}

class Card {
  id!: string;
  link!: Link;
}

const linkSchema = new EntitySchema<Link>({
  class: Link,
  embeddable: true,
  properties: { pin: { kind: 'm:1', entity: () => Pin, nullable: true, deleteRule: 'set null' } },
});

const cardSchema = new EntitySchema<Card>({
  class: Card,
  properties: { id: { type: 'string', primary: true }, link: { kind: 'embedded', entity: () => Link } },
});

class Money {
  cents!: number;
}

class Account {
  id!: string;
  balance!: Money;
  paidAt?: Date;
  closedAt?: ScalarReference<Date>;
  version?: number;
}

const moneySchema = new EntitySchema<Money>({
  class: Money,
  embeddable: true,
  properties: { cents: { type: 'number' } },
});

const accountSchema = new EntitySchema<Account>({
  class: Account,
  properties: {
    id: { type: 'string', primary: true },
    balance: { kind: 'embedded', entity: () => Money },
    paidAt: { type: 'Date', nullable: true },
    closedAt: { type: 'Date', nullable: true, ref: true },
    version: { type: 'number', version: true },
  },
});

class Invoice {
  year!: number;
  serial!: number;
}

class Payment {
  invoice!: Invoice;
  amount!: Money;
}

const invoiceSchema = new EntitySchema<Invoice>({
  class: Invoice,
  properties: { year: { type: 'number', primary: true }, serial: { type: 'number', primary: true } },
});

const paymentSchema = new EntitySchema<Payment>({
  class: Payment,
  properties: {
    invoice: { kind: '1:1', entity: () => Invoice, owner: true, primary: true },
    amount: { kind: 'embedded', entity: () => Money },
  },
});

type Transact = (job: Flow, work: (em: Em) => Promise<undefined>) => Promise<unknown>;

const stepKinds: Array<[string, Transact]> = [
  ['step', (job, work) => job.transactionalStep('a', work)],
  ['page', (job, work) => job.iterate('pages', 0, work)],
];

function write(em: Em, id: string, text = ''): void {
  em.persist(em.create(Note, { id, text }));
}

function addFilter(em: Em, name: string, cond: object): void {
  const args = mikroOrmMajor === 6 ? [name, cond] : [{ name, cond }];
  (em as { addFilter(...args: unknown[]): void }).addFilter(...args);
}

forEachDatabase(
  world => {
    async function drainTwice(handler: Awaited<ReturnType<typeof given>>) {
      const first = await world.drain(handler);
      const notes = await world.notes();
      world.clock.advance(1000);

      return { first, notes, second: await world.drain(handler) };
    }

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

    test('a transactional step shares the identity map of `job.em`; a page has its own, with the filters', async () => {
      const seen: Record<string, unknown> = {};
      const injected = world.orm.em.getRepository(Note);
      const handler = await given(world, async job => {
        await job.em.insertMany(Note, [
          { id: 'mine', text: 'a' },
          { id: 'more', text: 'a' },
          { id: 'theirs', text: 'b' },
        ]);
        addFilter(job.em, 'tenant', { text: 'a' });
        const note = await job.em.findOneOrFail(Note, 'mine');

        await job.transactionalStep('a', async em => (seen.isShared = (await em.findOne(Note, 'mine')) === note));
        await job.iterate('pages', 0, async (em, page) => {
          const loaded = em.getUnitOfWork().getIdentityMap().values().length;
          seen[page] = [loaded, (await injected.findAll()).length, em.getUnitOfWork().getIdentityMap().values().length];
          return page === 0 ? 1 : null;
        });
        seen.left = job.em.getUnitOfWork().getIdentityMap().values().length;
      });

      expect(await world.drain(handler)).toEqual({ succeeded: 1, failed: 0 });
      expect(seen).toEqual({ isShared: true, 0: [0, 2, 2], 1: [0, 2, 2], left: 1 });
    });

    test.each<[string, (job: Flow, work: () => Promise<null>) => Promise<unknown>]>([
      ['transactional step', (job, work) => job.transactionalStep('a', work)],
      ['page', (job, work) => job.iterate('pages', 0, work)],
    ])('an injected repository writes in the transaction of a %s', async (_, step) => {
      const injected = world.orm.em.getRepository(Note);
      const work = (job: Flow) =>
        injected.insert({ id: 'n', text: '' }).then(() => (job.attempt === 1 ? fail() : null));

      expect(await drainTwice(await given(world, job => step(job, () => work(job))))).toMatchObject({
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

      expect(await drainTwice(handler)).toMatchObject({ first: { rescheduled: 1 }, second: { succeeded: 1 } });
      expect(await world.notes()).toEqual(notes);
    });

    test("a flush after a rollback writes the handler's changes, and not those of the step", async () => {
      const handler = await given(world, async job => {
        const [balance, failures] = await job.em.find(Note, {}, { orderBy: { id: 'asc' } });
        const debit = async () => {
          balance!.text += 'debited';
          if (job.attempt === 1) fail();
        };
        await job.transactionalStep('a', debit).catch(() => ((failures!.text += 'failed'), job.em.flush()));
      });
      await world.orm.em.fork().insertMany(Note, [
        { id: 'balance', text: '' },
        { id: 'failures', text: '' },
      ]);

      await drainTwice(handler);

      const notes = await world.orm.em.fork().find(Note, {}, { orderBy: { id: 'asc' } });
      expect(notes.map(({ text }) => text)).toEqual(['debited', 'failed']);
    });

    test('a flush after a rollback inserts no entity that the step had related to a loaded one', async () => {
      await world.orm.em.fork().insert(Pin, { id: 'pin' });

      const error = await errorOf(world, async job => {
        const pin = await job.em.findOneOrFail(Pin, 'pin');
        const attach = async (em: Em) => ((pin.note = em.create(Note, { id: 'n', text: '' })), fail());
        await job.transactionalStep('a', attach).catch(() => job.em.flush());
      });

      expect([error, await world.notes()]).toMatchObject([{ message: 'boom' }, []]);
    });

    describe.each(stepKinds)('after a failed %s', (kind, transact) => {
      test('a flush writes no change to what it or an earlier page has loaded into a relation', async () => {
        const setup = world.orm.em.fork();
        const ids = [`${kind} early`, `${kind} late`];
        ids.forEach(id => setup.create(Board, { id, pins: [setup.create(Pin, { id, color: 'gray' })] }));
        await setup.flush();

        const error = await errorOf(world, async job => {
          const boards = await job.em.find(Board, ids);
          await job.iterate('b', 0, async () => void (await boards[0]!.pins.loadItems()));
          await transact(job, async () => {
            for (const board of boards) (await board.pins.loadItems())[0]!.color = 'blue';
            return fail();
          }).finally(() => job.em.flush());
        });

        expect([error, await setup.count(Pin, { id: ids, color: 'gray' })]).toMatchObject([{ message: 'boom' }, 2]);
      });

      test('a fork that refers to an entity of `job.em` writes nothing that was added to its collections', async () => {
        const setup = world.orm.em.fork();
        const id = `${kind} import`;
        await setup.insert(Board, { id });
        await setup.insert(Pin, { id });

        await errorOf(world, async job => {
          const board = await job.em.findOneOrFail(Board, id, { populate: ['pins', 'favorites'] });
          await transact(job, async em => {
            board.favorites.add(await em.findOneOrFail(Pin, id));
            em.create(Pin, { id: `${id} row`, board });
            return fail();
          }).catch(() => {
            const fork = job.em.fork();
            fork.create(Pin, { id: `${id} failure`, board });
            return fork.flush();
          });
        });

        const { pins, favorites } = await setup.findOneOrFail(Board, id, { populate: ['pins', 'favorites'] });
        expect([pins.getIdentifiers(), favorites.getIdentifiers()]).toEqual([[`${id} failure`], []]);
      });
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
        const { pin } = await job.em.findOneOrFail(Vote, { voter }, { populate: ['pin'] });
        await transact(job, async em => void em.remove(pin));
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

    describe('with a stored note', () => {
      beforeEach(async () => void (await world.orm.em.fork().insert(Note, { id: 'n', text: '' })));

      const load = (em: Em) => em.findOneOrFail(Note, 'n');
      const append = (text: string) => async (em: Em) => void ((await load(em)).text += text);
      const storedText = async () => (await load(world.orm.em.fork())).text;

      test("a step that refreshes an entity keeps another writer's change to it", async () => {
        await errorOf(world, async job => {
          await job.transactionalStep('a', append('a'));
          await world.orm.em.fork().transactional(append('-'));
          await job.transactionalStep(
            'b',
            async em => ((await em.findOneOrFail(Note, 'n', { refresh: true })).text += 'b'),
          );
        });

        expect(await storedText()).toBe('a-b');
      });

      test('a page that changes an entity of `job.em` is rolled back', async () => {
        const error = await errorOf(world, async job => {
          const note = await load(job.em);
          const page = async (em: Em) => void ((note.text = 'lost'), write(em, 'other'));
          await job.iterate('pages', 0, page).catch(() => job.em.flush());
        });

        expect(error).toMatchObject({ code: 'STEP', message: expect.stringContaining('in its callback') });
        expect([await world.notes(), await storedText()]).toEqual([['n'], '']);
      });

      test.each([
        ['first', 0],
        ['previous', 2],
      ])('a page that changes an entity of the %s page is rolled back', async (_, loadingPage) => {
        const error = await errorOf(world, job => {
          let note: Note;
          return job.iterate('pages', 0, async (em, page) => {
            if (page === loadingPage) note = await load(em);
            if (page < 3) return page + 1;
            note.text = 'lost';
            return void write(em, 'other');
          });
        });

        expect(error).toMatchObject({ code: 'STEP', message: expect.stringContaining('in its callback') });
        expect([await world.notes(), await storedText()]).toEqual([['n'], '']);
      });

      test('a later step does not insert an entity of `job.em` that a page has removed', async () => {
        const error = await errorOf(world, async job => {
          const note = await load(job.em);
          await job.iterate('pages', 0, async em => void em.remove(note));
          await job.transactionalStep('a', async em => write(em, 'other'));
        });

        expect([error, await world.notes()]).toEqual([undefined, ['other']]);
      });

      test.each(['handler', 'first page'])('a page may remove a related entity that the %s loaded', async id => {
        const setup = world.orm.em.fork();
        const [old, next] = ['old', 'next'].map(name => setup.create(Pin, { id: `${id} ${name}` }));
        await setup.flush();
        setup.create(Board, { id, cover: old!, favorites: [old!, next!] });
        await setup.flush();
        const loadBoard = (em: Em) => em.findOneOrFail(Board, id, { populate: ['cover', 'favorites'] });

        const error = await errorOf(world, async job => {
          let board = id === 'handler' ? await loadBoard(job.em) : undefined;
          await job.iterate('pages', 0, async (em, page) => {
            board ??= await loadBoard(em);
            if (page === 1) em.remove(board.cover!);
            if (page === 2) await em.nativeUpdate(Board, id, { cover: next!.id });
            return page < 2 ? page + 1 : undefined;
          });
          await job.em.flush();
        });

        const { cover, favorites } = await loadBoard(world.orm.em.fork());
        expect([error, cover?.id, favorites.getIdentifiers()]).toEqual([undefined, next!.id, [next!.id]]);
        expect(await setup.count(Pin, { id: old!.id })).toBe(0);
      });

      test("the handler's unflushed change does not overwrite a foreign key that a page has replaced", async () => {
        await world.orm.em.fork().insert(Pin, { id: 'changed', note: 'n' });

        const error = await errorOf(world, async job => {
          const pin = await job.em.findOneOrFail(Pin, 'changed', { populate: ['note'] });
          pin.color = 'blue';
          await job.iterate('pages', 0, async em => {
            (await em.findOneOrFail(Pin, pin.id)).note = em.create(Note, { id: 'next', text: '' });
            em.remove(pin.note!);
          });
          await job.em.flush();
        });

        const { color, note } = await world.orm.em.fork().findOneOrFail(Pin, 'changed');
        expect([error, color, note?.id]).toEqual([undefined, 'blue', 'next']);
      });

      test('a later step does not insert an item that a page has loaded into an outside collection and removed', async () => {
        const setup = world.orm.em.fork();
        setup.create(Board, { id: 'outside', favorites: [setup.create(Pin, { id: 'removed' })] });
        await setup.flush();

        const error = await errorOf(world, async job => {
          const board = await job.em.findOneOrFail(Board, 'outside');
          await job.iterate('pages', 0, async em => void em.remove(await board.favorites.loadItems()));
          await job.transactionalStep('a', async em => write(em, 'other'));
        });

        expect([error, await setup.count(Pin, { id: 'removed' })]).toEqual([undefined, 0]);
      });

      test.each(['cover', 'favorites'] as const)(
        'a later step does not insert a removed entity that it reaches through the %s of a middle page',
        async relation => {
          const setup = world.orm.em.fork();
          const removed = setup.create(Pin, { id: `deep ${relation}` });
          const holder = setup.create(Board, {
            id: `holder ${relation}`,
            ...(relation === 'cover' ? { cover: removed } : { favorites: [removed] }),
          });
          const link = setup.create(Pin, { id: `link ${relation}`, board: holder });
          const root = setup.create(Board, { id: `root ${relation}`, favorites: [link] });
          await setup.flush();

          const error = await errorOf(world, async job => {
            const board = await job.em.findOneOrFail(Board, root.id);
            await job.iterate('pages', 0, async (em, page) => {
              if (page === 1) await board.favorites.loadItems({ populate: ['board.cover', 'board.favorites'] });
              if (page < 3) return page + 1;

              const { cover, favorites } = board.favorites[0]!.board!;
              return void em.remove(cover ?? favorites[0]!);
            });
            await job.transactionalStep('a', async em => write(em, 'other'));
          });

          expect([error, await setup.count(Pin, { id: removed.id })]).toEqual([undefined, 0]);
          expect(await setup.count(Pin, { id: link.id, board: holder.id })).toBe(1);
        },
      );

      test.each(['pins', 'favorites'] as const)(
        "a flush of job.em does not write a failed page's change to the %s that it loaded",
        async relation => {
          const setup = world.orm.em.fork();
          const id = `failed ${relation}`;
          setup.create(Board, { id, [relation]: [setup.create(Pin, { id, color: 'gray' })] });
          await setup.flush();

          const error = await errorOf(world, async job => {
            const board = await job.em.findOneOrFail(Board, id);
            const pages = job.iterate('pages', 0, async () => {
              (await board[relation].loadItems())[0]!.color = 'blue';
              throw new Error('The page fails.');
            });
            await pages.catch(() => job.em.flush());
          });

          expect(error).toMatchObject({ message: 'The page fails.' });
          expect(await setup.count(Pin, { id, color: 'gray' })).toBe(1);
        },
      );

      test("pages that change the items of an outside entity's collection lose no change", async () => {
        await world.orm.em.fork().insert(Board, { id: 'board' });
        await world.orm.em.fork().insertMany(
          Pin,
          ['first', 'second'].map(id => ({ id, board: 'board' })),
        );
        const handler = await given(world, async job => {
          const board = await job.em.findOneOrFail(Board, 'board');
          await job.iterate('pages', 0, async (_, page) => {
            const pins = await board.pins.loadItems({ orderBy: { id: 'asc' } });
            pins[page]!.color = 'red';
            return page === 0 ? 1 : undefined;
          });
        });

        await drainTwice(handler);

        expect(await world.orm.em.fork().count(Pin, { color: 'red' })).toBe(2);
      });

      test("a collection of an earlier page's entity is loaded in the current page's transaction", async () => {
        await world.orm.em.fork().insert(Board, { id: 'lazy' });
        let pins: Pin[] = [];

        const error = await errorOf(world, job => {
          let board: Board | undefined;
          return job.iterate('pages', 0, async (em, page) => {
            board ??= await em.findOneOrFail(Board, 'lazy');
            if (page === 0) return 1;
            await em.insert(Pin, { id: 'uncommitted', board: 'lazy' });
            return void (pins = await board.pins.loadItems());
          });
        });

        expect([error, pins.map(({ id }) => id)]).toEqual([undefined, ['uncommitted']]);
      });

      test('an iteration keeps the entities of only a few pages', async () => {
        v8.setFlagsFromString('--expose-gc');
        const notes: Array<WeakRef<Note>> = [];
        let alive = Infinity;

        await errorOf(world, job => {
          return job.iterate('pages', 0, async (em, page) => {
            notes.push(new WeakRef(await load(em)));
            if (page < 40) return page + 1;
            // A new WeakRef keeps its target until the current task ends.
            await new Promise(setImmediate);
            vm.runInNewContext('gc()');
            return void (alive = notes.filter(note => note.deref()).length);
          });
        });

        expect(alive).toBeLessThan(20);
      });

      test('a page may refer to an entity of an earlier page, and change its own copy of one', async () => {
        const error = await errorOf(world, job => {
          let board: Board | undefined;
          return job.iterate('pages', 0, async (em, page) => {
            board ??= em.create(Board, { id: 'cached' });
            em.create(Pin, { id: `cached-${page}`, board });
            await append(String(page))(em);
            return page < 3 ? page + 1 : undefined;
          });
        });

        expect([error, await storedText()]).toEqual([undefined, '0123']);
        expect(await world.orm.em.fork().count(Pin, { board: 'cached' })).toBe(4);
      });

      test("a page may refer to an entity of `job.em`, and leaves the handler's earlier changes alone", async () => {
        const error = await errorOf(world, async job => {
          const note = await load(job.em);
          await job.iterate('a', 0, async em => void em.create(Pin, { id: 'related', note }));
          note.text = 'kept';
          await job.iterate('b', 0, async em => void write(em, 'other'));
          await job.em.flush();
        });

        expect([error, await storedText()]).toEqual([undefined, 'kept']);
      });

      test("`job.em` uses the step's transaction also inside a test's transaction", async () => {
        const handlers = [await given(world, job => job.transactionalStep('a', () => append('a')(job.em)))];

        await world.orm.em.fork().transactional(em => testJobs(world.jobs).drain({ em, handlers }));

        expect(await storedText()).toBe('a');
      });

      test.each(['commits', 'fails'])('a page that %s leaves a parallel step its changes', async ending => {
        const changed = latch();
        const error = await errorOf(world, async job => {
          const note = await load(job.em);
          const a = job.iterate('a', 0, () => changed.opened.then(() => (ending === 'fails' ? fail() : undefined)));
          await job.step('b', async () => {
            note.text = 'b';
            changed.open();
            await a.catch(ignore);
            await job.em.flush();
          });
        });

        expect([error !== undefined, await storedText()]).toEqual([ending === 'fails', 'b']);
      });
    });

    test('a step that leaves a transaction open fails, and is not stored', async () => {
      const error = await errorOf(world, job => job.step('a', () => job.em.begin()));

      expect(error).toMatchObject({ code: 'STEP', message: expect.stringContaining('open transaction') });
      expect(await world.history('j')).toEqual([]);
    });

    test('changes that are not flushed when the job is suspended are logged', async () => {
      const forgetful = (job: Flow) => (write(job.em, 'n'), job.sleep('nap', '1h'));

      await world.start([await given(world, forgetful)]);
      await world.settled('j');

      expect(world.log.troubles).toEqual(['unflushed_work']);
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
  [
    pinSchema,
    boardSchema,
    shapeSchema,
    circleSchema,
    voteSchema,
    linkSchema,
    cardSchema,
    moneySchema,
    accountSchema,
    invoiceSchema,
    paymentSchema,
  ],
);
