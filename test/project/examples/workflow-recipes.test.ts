import { describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { defineJob, defineWorkflow, type RegisteredHandler } from '../../../src/index.ts';
import { testJobs } from '../../../src/testing/index.ts';
import { runSample, sampleWith } from '../docs/support/run-sample.ts';
import { fail, hour } from '../../features/steps/flow.ts';
import { forEachDatabase, forEachStore, type Em } from '../../features/steps/support.ts';
import { refusedAnswer } from '../../support/refused-signal.ts';

type Handler = RegisteredHandler<Em>;
type CartSample = { handleCart: Handler; addToCart: (em: Em, id: string, item: string) => Promise<void> };

forEachStore(world => {
  describe('the deadline of docs/steps.md', () => {
    const undo = defineJob<unknown>()({ name: 'undo' });
    const pack = defineJob<null>()({ name: 'pack' });
    const fulfil = defineWorkflow<{ orderId: string }>()({
      name: 'order.fulfil',
      steps: ['stage', 'parcels'],
      onCancel: undo,
    });

    /** Runs the sample, whose workflow waits for a member with this delay, and lets three days pass. */
    async function statesWith(delay: '1d' | '9d', outcome = () => {}) {
      const { jobs } = world;
      const kit = testJobs(jobs);
      const code = sampleWith('docs/steps.md', 'handleDeadline');
      const handlers = [
        await runSample<Handler>(code, { jobs, defineJob, fulfil }, 'handleDeadline'),
        jobs.handler(fulfil, async job => {
          await job.transactionalStep('stage', em => job.stageBatch(em, 'parcels', [pack.create(null, { delay })]));
          await job.waitForBatch('parcels', { timeout: '30d' });
          outcome();
        }),
        jobs.handler(pack, () => {}),
        jobs.handler(undo, () => {}),
      ];
      for (let day = 0; day <= 3; day++) await kit.drain({ handlers }).then(() => kit.clock.advance('1d'));
      kit.clock.restore();

      return (await jobs.admin.list({})).jobs.map(({ name, state }) => `${name} ${state}`).sort();
    }

    test('cancels a late workflow with its members, and runs its cancel job', async () => {
      expect(await statesWith('9d')).toEqual(
        ['order.fulfil cancelled', 'pack cancelled', 'undo succeeded', 'workflow.deadline succeeded'], // prettier-ignore
      );
    });

    test('cancels a workflow that is being retried', async () => {
      expect(await statesWith('1d', fail)).toEqual(
        ['order.fulfil cancelled', 'pack succeeded', 'undo succeeded', 'workflow.deadline succeeded'], // prettier-ignore
      );
    });

    test('leaves a punctual workflow alone', async () => {
      expect(await statesWith('1d')).toEqual(
        ['order.fulfil succeeded', 'pack succeeded', 'workflow.deadline succeeded'], // prettier-ignore
      );
    });
  });
});

forEachDatabase(
  world => {
    describe('the signal-with-start of docs/signals.md', () => {
      /** Runs the samples, which add tea to `cart-1`. */
      async function carts(onReminder = async () => {}) {
        const { jobs, orm } = world;
        const reserved: string[] = [];
        const warehouse = { reserve: async (item: string) => void reserved.push(item) };
        const { handleCart, addToCart } = await runSample<CartSample>(
          ['handleCart', 'addToCart'].map(text => sampleWith('docs/signals.md', text)).join('\n'),
          { jobs, orm, z, defineWorkflow, warehouse, mailer: { send: onReminder } },
          '{ handleCart, addToCart }',
        );

        return {
          reserved,
          run: () => world.drain(handleCart),
          add: (id: string, item: string) => orm.em.fork().transactional(em => addToCart(em, id, item)),
        };
      }

      test('starts one cart, and refuses an item while that cart is closing', async () => {
        let refusal: unknown;
        const { reserved, run, add } = await carts(async () => {
          refusal = await add('cart-1', 'late').catch(refusedAnswer);
        });
        await run();
        await add('cart-1', 'cup');
        await run();
        world.clock.advance(hour);
        await run();

        expect([reserved, refusal]).toEqual([['tea', 'cup'], 'timed_out']);
        expect((await world.jobs.admin.list({})).jobs).toMatchObject([{ id: 'cart-1', state: 'succeeded' }]);
      });

      test.each([
        ['a new cart', 'cart-2'],
        ['a waiting cart', 'cart-1'],
      ])('delivers the items of concurrent senders to %s', async (_, id) => {
        const items = ['a', 'b', 'c', 'd', 'e', 'f'];
        const { reserved, run, add } = await carts();
        await run();

        await Promise.all(items.map(item => add(id, item)));
        await run();

        expect(reserved.sort()).toEqual([...items, 'tea']);
      });
    });
  },
  { file: true },
);
