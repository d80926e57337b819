import { describe, expect, test } from '@jest/globals';
import { StepError } from '../../../src/index.ts';
import { until } from '../../support/until.ts';
import { fail, ignore } from './flow.ts';
import { Cart, Line, Notice, Remark, Tag } from './shop-model.ts';
import type { Em } from './support.ts';
import { cartOf, forEachShop, run, workflow, type Workflow } from './shop-workflow.ts';

type Work = (em: Em) => unknown;

const places: Array<[string, (job: Workflow, work: Work) => Promise<unknown>]> = [
  ['the step "b"', (job, work) => job.step('b', async () => void (await work(job.em)))],
  ['the step "c"', (job, work) => job.transactionalStep('c', async em => void (await work(em)))],
  ['the step "pages"', (job, work) => job.iterate('pages', 0, async em => void (await work(em)))],
  ['`job.transactional()`', (job, work) => job.transactional(async em => void (await work(em)))],
];

const writes: Array<[string, (em: Em, kept: Cart) => unknown]> = [
  ['changes a column of', (_, kept) => kept.amount++],
  ['changes an embeddable of', (_, kept) => kept.shipping!.cents++],
  ['changes an item of', (_, kept) => kept.lines[0]!.amount++],
  ['persists and flushes a change to', (em, kept) => (kept.amount++, em.persist(kept).flush())],
  ['removes', (em, kept) => em.remove(kept)],
  ['orphans an item of', (_, kept) => kept.lines.remove(kept.lines[0]!)],
  ['empties a many-to-many collection of', (_, kept) => kept.tags.removeAll()],
];

const assignments: typeof writes = [
  ['creates a child of', (em, cart) => em.create(Line, { id: 9, amount: 0, cart })],
  [
    'adds to a many-to-many collection',
    async (em, kept) => (await cartOf(em, 2)).tags.add(kept.tags.find(tag => tag.id === 2)!),
  ],
];

forEachShop(world => {
  /** Expects that the job fails on its first run without a write, and returns the error's message. */
  async function refused(handler: (job: Workflow) => unknown) {
    const result = await run(world, handler);
    expect(result).toMatchObject({ state: 'failed', errors: [expect.any(StepError)], written: [], gone: [] });

    return result.errors[0]!.message;
  }

  async function keep(job: Workflow, load = cartOf) {
    let kept!: Cart;
    await job.step('a', async () => void (kept = await load(job.em)));
    return kept;
  }

  describe.each(places)('%s', (subject, place) => {
    test.each([...writes, ...assignments])("is refused if it %s an earlier step's entity", async (_, write) => {
      const message = await refused(async job => {
        const kept = await keep(job);
        await place(job, em => (em.create(Notice, { id: 9, amount: 0 }), write(em, kept)));
      });

      expect(message).toMatch(/entity (Cart|Line|Tag) from the step "a"/);
      expect(message.toLowerCase()).toContain(subject);
      expect(await world.history('j')).toEqual(['a done']);
    });

    test.each(writes)("is refused if it %s an entity of the handler's fork", async (_, write) => {
      const message = await refused(async job => {
        const outside = await cartOf(job.em.fork());
        await place(job, em => write(em, outside));
      });

      expect(message).toMatch(/entity (Cart|Line|Tag) from outside the steps/);
    });

    test("doesn't begin while job.em holds an entity", async () => {
      const message = await refused(async job => {
        await job.em.findOne(Tag, 1);
        await place(job, () => fail());
      });

      expect(message.toLowerCase()).toContain(`${subject} can't begin, because \`job.em\` holds an entity tag`);
    });

    test("is refused if MikroORM drops a hook's entity", async () => {
      const { state, errors, warnings } = await run(world, job =>
        place(job, em => (em.create(Remark, { id: 9, amount: 0, cart: 1 }), em.flush())),
      );

      expect({ state, warnings }).toEqual({ state: 'failed', warnings: [] });
      expect(errors.map(String)).toEqual([expect.stringContaining('NoticeCopy that a hook persisted')]);
    });
  });

  test('a wait is refused before it begins, not days later', async () => {
    await refused(job => cartOf(job.em).then(() => job.sleep('nap', '7d')));

    expect(await world.history('j')).toEqual([]);
  });

  test.each<[string, typeof cartOf]>([
    ['cleared', em => cartOf(em).finally(() => em.clear())],
    ['loaded without the identity map', em => em.findOneOrFail(Cart, 1, { disableIdentityMap: true })],
    ['loaded in a nested transaction', em => em.transactional(each => cartOf(each))],
  ])('a change to an entity that its step has %s is found', async (_, load) => {
    await refused(async job => {
      const kept = await keep(job, load);
      await job.step('b', () => kept.amount++);
    });
  });

  test("a step can't flush a change to an entity of the application's cache", async () => {
    const cached = await cartOf(world.orm.em.fork());

    await refused(job => job.transactionalStep('a', async em => void (cached.amount++, em.persist(cached))));
  });

  test("a page can't change an earlier page's entity", async () => {
    let kept: Cart;
    const message = await refused(job =>
      job.iterate('pages', 0, async (em, page) => {
        kept ??= await cartOf(em);
        return page < 5 ? page + 1 : void kept.amount++;
      }),
    );

    expect(message).toContain('Cart from an earlier page');
  });

  test('a change to an entity of a middle round is found when the loop has ended', async () => {
    const message = await refused(async job => {
      const carts: Cart[] = [];
      for (const round of [1, 2, 3, 4]) await job.step(`a:${round}`, async () => carts.push(await cartOf(job.em)));
      carts[1]!.amount++;
    });

    expect(message).toContain('after that step had ended');
  });

  test("a round of a short loop that changes a middle round's entity is not stored", async () => {
    await refused(async job => {
      const carts: Cart[] = [];
      for (const round of [1, 2, 3]) await job.step(`a:${round}`, async () => carts.push(await cartOf(job.em)));
      await job.step('a:4', () => carts[1]!.amount++);
    });

    expect(await world.history('j')).toHaveLength(3);
  });

  test('a step that catches its refusal is not stored', async () => {
    await refused(async job => {
      const kept = await keep(job);
      await job.step('b', () => job.em.fork().remove(kept).flush().catch(ignore));
    });

    expect(await world.history('j')).toEqual(['a done']);
  });

  test.each<[string, (job: Workflow, kept: Cart) => unknown]>([
    [
      'translates the error',
      (job, kept) =>
        job.em
          .remove(kept)
          .flush()
          .catch(() => fail()),
    ],
    ['throws after its change', (_, kept) => (kept.amount++, fail())],
  ])("a refusal never becomes a saga's failure, although the step %s", async (_, work) => {
    await refused(async job => {
      const kept = await keep(job);
      await job.step('b', () => work(job, kept), { maxAttempts: 1 }).catch(() => job.step('c', ignore));
    });

    expect(await world.history('j')).toEqual(['a done']);
  });

  test("a sibling's earlier error doesn't turn a refusal into a retry", async () => {
    await refused(async job => {
      const kept = await keep(job);
      let [hasBegun, hasFailed] = [false, false];
      await Promise.all([
        job.step('b', () => until(() => hasBegun).then(() => fail())).catch(() => (hasFailed = true)),
        job.step('c', () => until(() => ((hasBegun = true), hasFailed)).then(() => void job.em.remove(kept))),
      ]);
    });
  });

  test("middleware that translates errors doesn't turn a refusal into a retry", async () => {
    const handler = world.jobs.handler(workflow, job => cartOf(job.em).then(() => job.step('a', ignore)));
    await world.start([handler], { middleware: [(_, next) => next().catch(() => fail())] });
    await world.jobs.submit(workflow.create(null, { id: 'j' }));

    expect(await world.settled('j')).toMatchObject({ state: 'failed' });
  });

  test("a step that doesn't await its flush is not stored", async () => {
    let flush: Promise<void> | undefined;
    const { state, errors } = await run(world, job =>
      job
        .step('a', async () => {
          (await job.em.findOneOrFail(Tag, 1)).amount++;
          flush = job.em.flush().catch(ignore);
        })
        .finally(() => flush),
    );

    expect(state).toBe('failed');
    expect(errors.map(String)).toEqual([expect.stringContaining('Await each flush')]);
    expect(await world.history('j')).toEqual([]);
  });

  test('a step that repeats a rolled-back change on a newer row is not stored without it', async () => {
    const { state, errors } = await run(world, job =>
      job.step('a', async () => {
        const tag = await job.em.findOneOrFail(Tag, 1);
        await job.em.transactional(() => ((tag.amount = 5), fail())).catch(ignore);
        await job.em.nativeUpdate(Tag, 1, { amount: 2 });
        await job.em.refresh(tag);
        tag.amount = 5;
      }),
    );

    expect(state).toBe('failed');
    expect(errors.map(String)).toEqual([expect.stringContaining('Call `job.em.clear()`')]);
  });

  test('a handler that ends with an unflushed change fails', async () => {
    expect(await refused(async job => (await cartOf(job.em)).amount++)).toContain('unflushed change to an entity Cart');
  });

  test.each<[string, (job: Workflow, work: () => Promise<void>) => unknown]>([
    ['The handler', (_, work) => work()],
    ['The step "a"', (job, work) => job.step('a', work)],
  ])('%s fails if it leaves a transaction open', async (subject, place) => {
    const write = (em: Em) => em.begin().then(async () => void (await em.nativeUpdate(Tag, 1, { amount: 1 })));

    expect(await refused(job => place(job, () => write(job.em)))).toContain(
      `${subject} ended with an open transaction`,
    );
  });

  test.each<[string, (em: Em, cart: Cart) => Promise<unknown>]>([
    [
      'changes the entity again',
      (em, cart) => em.transactional(() => (cart.amount++, fail())).catch(() => cart.amount++),
    ],
    [
      'changes another entity',
      (em, cart) => em.transactional(() => (cart.amount++, fail())).catch(() => cart.lines[0]!.amount++),
    ],
    [
      'had changed an entity that the transaction flushed',
      (em, cart) => (cart.amount++, em.transactional(each => each.flush().then(() => fail())).catch(ignore)),
    ],
  ])('a step that catches a rollback is refused if it %s', async (_, work) => {
    const message = await refused(job => job.step('a', async () => void (await work(job.em, await cartOf(job.em)))));

    expect(message).toContain('Call `job.em.clear()`');
  });
});
