import { expect, test } from '@jest/globals';
import { raw } from '@mikro-orm/core';
import { defineWorkflow } from '../../../src/index.ts';
import { latch } from '../../executor/support/latch.ts';
import { Note } from '../../executor/support/note.entity.ts';
import { Cart } from './shop-model.ts';
import { forEachShop, run, type Workflow } from './shop-workflow.ts';
import { forEachDatabase } from './support.ts';

type Change = (cart: Cart) => unknown;

const add: Change = cart => (cart.amount += 10);

forEachShop(world => {
  const amount = async () => (await world.orm.em.fork().findOneOrFail(Cart, 1)).amount;
  const load = (job: Workflow, id = 1) => job.em.findOneOrFail(Cart, id);

  /** Both steps load their cart before either commits. */
  function inParallel(first: Change, second: Change, secondId = 1) {
    const loaded = [latch(), latch()];
    const change = (job: Workflow, at: number) => async () => {
      const cart = await load(job, at === 0 ? 1 : secondId);
      loaded[at]!.open();
      await loaded[1 - at]!.opened;
      [first, second][at]!(cart);
    };

    return run(world, job => job.parallel([() => job.step('a', change(job, 0)), () => job.step('b', change(job, 1))]));
  }

  test('parallel steps that add to the same row fail the job, without a retry', async () => {
    const { state, errors } = await inParallel(add, add);

    expect([state, await amount()]).toEqual(['failed', 10]);
    expect(errors.map(String)).toEqual([expect.stringMatching(/overwrite `amount` of an entity Cart.*raw\(\)/)]);
  });

  test('a slow step cannot overwrite a branch that has written twice', async () => {
    const [loaded, written] = [latch(), latch()];
    const { state } = await run(world, job => {
      const slow = async () => {
        const cart = await load(job);
        loaded.open();
        await written.opened;
        add(cart);
      };
      const twice = async () => {
        await loaded.opened;
        for (const n of [1, 2]) await job.step(`a:${n}`, () => load(job).then(add));
        written.open();
      };
      return job.parallel([() => job.step('b', slow), twice]);
    });

    expect([state, await amount()]).toEqual(['failed', 20]);
  });

  test.each<[string, Change, number, number]>([
    ['add to different rows', add, 2, 10],
    ['change different properties', cart => (cart.shipping!.cents += 5), 1, 10],
  ])('parallel steps may %s', async (_, second, id, expected) => {
    expect([(await inParallel(add, second, id)).state, await amount()]).toEqual(['succeeded', expected]);
  });

  test('parallel steps may add with `raw()`', async () => {
    const addRaw: Change = cart => (cart.amount = raw('amount + 10'));

    expect([(await inParallel(addRaw, addRaw)).state, await amount()]).toEqual(['succeeded', 20]);
  });

  test('parallel transactional steps may add to the same row', async () => {
    const { state } = await run(world, job =>
      job.parallel([1, 2].map(n => () => job.transactionalStep(`a:${n}`, () => load(job).then(add)))),
    );

    expect([state, await amount()]).toEqual(['succeeded', 20]);
  });

  test('steps in turn may change a row from the same value, beside a long step', async () => {
    const ended = latch();
    const { state } = await run(world, job => {
      const inTurn = async () => {
        await job.step('a:1', () => load(job).then(add));
        await job.step('b', () => job.em.nativeUpdate(Cart, 1, { amount: 0 }));
        await job.step('a:2', () => load(job).then(add)).finally(() => ended.open());
      };
      return job.parallel([() => job.step('c', () => ended.opened), inTurn]);
    });

    expect([state, await amount()]).toEqual(['succeeded', 10]);
  });
});

forEachDatabase(world => {
  const flow = defineWorkflow<null>()({ name: 'annotate', steps: ['write'] });

  test.each([
    ['', ['reserved', 'charged'], 'succeeded'],
    ['new', ['renewing', 'renewing'], 'succeeded'],
    ['log', ['a log', 'b log'], 'failed'],
    ['log', ['log!', 'log!'], 'failed'],
    ['', ['done', 'done'], 'succeeded'],
    ['new', ['paid', 'sent'], 'succeeded'],
  ])('after parallel steps change the text "%s" to %j, the job has %s', async (text, texts, state) => {
    await world.orm.em.fork().insert(Note, { id: 'a', text });
    const { job } = await world.jobs.submit(flow.create(null));
    const loaded = [latch(), latch()];
    const handler = world.jobs.handler(flow, async ({ em, step, parallel }) => {
      const write = async (at: number) => {
        const note = await em.findOneOrFail(Note, 'a');
        loaded[at]!.open();
        await loaded[1 - at]!.opened;
        note.text = texts[at]!;
      };
      await parallel([0, 1].map(at => () => step(`write:${at}`, () => write(at))));
    });

    await world.drain(handler);

    expect(await world.stateOf(job.id)).toBe(state);
  });
});
