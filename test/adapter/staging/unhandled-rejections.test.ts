import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import type { EntityManager } from '@mikro-orm/core';
import { nextTurn } from '../../../src/core/loops/waiting.ts';
import { aSubmission } from '../../support/builders.ts';
import { forEachDriver, mikroOrmMajor } from '../../support/orm.ts';
import { jobIds, orderIds, useHost, type Host } from './host.ts';
import { anOrder, Order } from './order.ts';

interface Forgotten {
  readonly title: string;
  /** Called without an `await`. */
  readonly call: (host: Host, em: EntityManager) => unknown;
  readonly error: object;
}

const taken = 'order-1:charge';
const conflict = { code: 'JOB_IDENTITY_CONFLICT' };
const refusedStage = ({ jobs }: Host, em: EntityManager) => jobs.stage(em, aSubmission({ id: taken, queue: 'other' }));

const forgotten: readonly Forgotten[] = [
  { title: 'a stage with a conflict', call: refusedStage, error: conflict },
  {
    title: 'a stage with a then() but no catch()',
    call: (host, em) => refusedStage(host, em).then(({ job }) => job.id),
    error: conflict,
  },
  {
    title: 'a stage without the EntityManager',
    call: ({ jobs }) => jobs.stage(aSubmission() as never, undefined as never),
    error: { code: 'INVALID_SUBMISSION' },
  },
  {
    title: 'a cancel with an unknown option',
    call: ({ jobs }, em) =>
      jobs
        .scope('')
        .in(em)
        .cancel(taken, { because: 'withdrawn' } as never),
    error: { option: 'because' },
  },
];

forEachDriver(driver => {
  const host = useHost(driver);

  beforeEach(() => host.jobs.submit(aSubmission({ id: taken })));
  // Jest fails a test with an unhandled rejection only if the rejection surfaces before the test ends.
  afterEach(() => nextTurn());

  describe('an unhandled rejection', () => {
    test.each(forgotten)('rolls the transaction back, which rejects with it: $title', async ({ call, error }) => {
      const order = host.orm.em.fork().transactional(async em => {
        em.persist(anOrder('order-1'));
        void call(host, em);
      });

      await expect(order).rejects.toMatchObject(error);
      expect([await orderIds(host), await jobIds(host)]).toEqual([[], [taken]]);
    });

    test('makes every commit() after a begin() reject', async () => {
      const em = host.orm.em.fork();
      await em.begin();
      em.persist(anOrder('order-1'));
      void refusedStage(host, em);

      await expect(em.commit()).rejects.toMatchObject(conflict);
      await expect(em.commit()).rejects.toMatchObject(conflict);
      await em.rollback();
      expect(await orderIds(host)).toEqual([]);
    });

    test('in a hook fails the flush', async () => {
      const em = host.orm.em.fork({ freshEventManager: true });
      em.getEventManager().registerSubscriber({
        afterCreate: args => void (args.entity instanceof Order && refusedStage(host, args.em)),
      });

      await expect(em.persist(anOrder('order-1')).flush()).rejects.toMatchObject(conflict);
      expect(await orderIds(host)).toEqual([]);
    });

    test('fails a unit of work', async () => {
      const unit = host.jobs.unitOfWork.execute(async ({ em, stage }) => {
        em.persist(anOrder('order-1'));
        void stage(aSubmission({ id: taken, queue: 'other' }));
      });

      await expect(unit).rejects.toMatchObject({ cause: conflict });
      expect(await orderIds(host)).toEqual([]);
    });

    test('is discarded with a savepoint that is rolled back for another reason', async () => {
      await host.orm.em.fork().transactional(async outer => {
        outer.persist(anOrder('order-1'));
        const inner = outer.transactional(async em => {
          void refusedStage(host, em);
          await em.execute('select 1');
          throw new Error('declined');
        });
        await expect(inner).rejects.toThrow('declined');
      });

      expect(await orderIds(host)).toEqual(['order-1']);
    });

    // MikroORM 6 has no event for the end of a savepoint, so the whole transaction is rejected there.
    test('rolls back the savepoint in which it was made', async () => {
      const order = host.orm.em.fork().transactional(async outer => {
        await outer.persist(anOrder('order-1')).flush();
        await outer
          .transactional(async em => {
            em.persist(anOrder('order-2'));
            void refusedStage(host, em);
          })
          .catch(() => {});
      });

      await (mikroOrmMajor === 6 ? expect(order).rejects.toMatchObject(conflict) : order);
      expect(await orderIds(host)).toEqual(mikroOrmMajor === 6 ? [] : ['order-1']);
    });
  });

  test.each([
    ['without a handler', () => {}],
    ['with a catch()', (call: Promise<unknown>) => void call.catch(() => {})],
  ])('an unawaited stage in a savepoint is committed with the business row, %s', async (_, forget) => {
    const after = [aSubmission({ id: taken })];

    await host.orm.em.fork().transactional(outer =>
      outer.transactional(async em => {
        await em.persist(anOrder('order-1')).flush();
        // Each call takes several statements, so both outlast the callback.
        forget(host.jobs.stage(em, [aSubmission({ id: 'a' }), aSubmission({ id: 'b', after })]));
        forget(host.jobs.stage(em, aSubmission({ id: 'c', after })));
      }),
    );

    expect([await orderIds(host), await jobIds(host)]).toEqual([['order-1'], ['a', 'b', 'c', taken]]);
  });

  test.each([
    ['caught at once', (em: EntityManager) => refusedStage(host, em).catch(() => {})],
    [
      'caught later',
      async (em: EntityManager) => {
        const staged = refusedStage(host, em);
        await em.getConnection().execute('select 1', [], 'all', em.getTransactionContext());
        await staged.catch(() => {});
      },
    ],
    ['handled by Promise.allSettled()', (em: EntityManager) => Promise.allSettled([refusedStage(host, em)])],
  ])('a rejection that is %s leaves the transaction to the caller', async (_, work) => {
    await host.orm.em.fork().transactional(async em => {
      em.persist(anOrder('order-1'));
      await work(em);
    });

    expect(await orderIds(host)).toEqual(['order-1']);
  });
});
