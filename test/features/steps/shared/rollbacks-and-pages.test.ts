import { beforeEach, describe, expect, test } from '@jest/globals';
import v8 from 'node:v8';
import vm from 'node:vm';
import { testJobs } from '../../../../src/testing/index.ts';
import { latch } from '../../../executor/support/latch.ts';
import { Note } from '../../../executor/support/note.entity.ts';
import { addFilter, Board, boardSchemas, drainTwice, Pin, stepKinds, write } from '../board-model.ts';
import { errorOf, fail, given, ignore } from '../flow.ts';
import { forEachDatabase, type Em } from '../support.ts';

forEachDatabase(
  world => {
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

      await drainTwice(world, handler);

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

        await drainTwice(world, handler);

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
  },
  { file: true },
  boardSchemas,
);
