import { expect, test } from '@jest/globals';
import { UniqueConstraintViolationException, type EventSubscriber } from '@mikro-orm/core';
import { StepError, StepFailedError } from '../../../src/index.ts';
import { untilBlocked } from '../../support/lock-waits.ts';
import { mikroOrmMajor } from '../../support/orm.ts';
import { until } from '../../support/until.ts';
import { fail } from './flow.ts';
import { Notice } from './shop-model.ts';
import { forEachShop, run, workflow, type Workflow } from './shop-workflow.ts';

const create = (job: Workflow, id: number) => void job.em.create(Notice, { id, amount: 0 });
const subscribe = (job: Workflow, subscriber: EventSubscriber) =>
  job.em.getEventManager().registerSubscriber(subscriber);

/** Records the highest number of transactions that were open at once. */
function transactionCounter() {
  const counter = {
    open: 0,
    most: 0,
    beforeTransactionStart: () => void (counter.most = Math.max(counter.most, ++counter.open)),
    afterTransactionCommit: () => void counter.open--,
  };
  return counter;
}

forEachShop(world => {
  test('a parallel saga charges once, however often its other branch fails', async () => {
    const bank: string[] = [];
    const { written } = await run(world, async job => {
      try {
        await job.parallel([
          () => job.step('a', () => (bank.push('charge'), create(job, 9)), { maxAttempts: 1 }),
          () => job.step('b', () => until(() => bank.length > 0).then(() => fail()), { maxAttempts: 3 }),
        ]);
      } catch (error) {
        if (error instanceof StepFailedError) await job.step('c', () => bank.push('refund'));
      }
    });

    expect({ bank, written }).toEqual({ bank: ['charge', 'refund'], written: ['notice 9,0'] });
  });

  test('a step that returns what em.persist() returns gets an error that names the EntityManager', async () => {
    const result = await run(world, job =>
      job.transactionalStep('a', async em => em.persist(em.create(Notice, { id: 9, amount: 0 }))),
    );

    expect(result).toMatchObject({ state: 'failed', written: [] });
    expect(result.errors[0]!.message).toContain('it is an EntityManager. `em.persist()`');
  });

  test.each([1, 2])(
    "a step whose commit fails runs %i time(s), as its maxAttempts say, and isn't compensated",
    async maxAttempts => {
      const bank: string[] = [];
      const { state, errors } = await run(world, job =>
        job
          .step('a', () => (bank.push('charge'), create(job, 1)), { maxAttempts })
          .catch(() => job.step('b', () => bank.push('refund'))),
      );

      expect({ state, bank, errors }).toEqual({
        state: 'failed',
        bank: Array(maxAttempts).fill('charge'),
        errors: [expect.any(StepError)],
      });
      expect(errors[0]!.cause).toBeInstanceOf(UniqueConstraintViolationException);
    },
  );

  test("without its own attempts, such a step is retried with the job, which gets the database's error", async () => {
    const result = await run(world, job => job.step('a', () => create(job, job.attempt === 1 ? 1 : 9)));

    expect(result).toMatchObject({ state: 'succeeded', errors: [expect.any(UniqueConstraintViolationException)] });
  });

  test.each(['beforeTransactionStart', 'afterTransactionCommit'])(
    'an error in %s neither repeats a step nor fails its job',
    async event => {
      let [calls, errors] = [0, 0];
      const { state, written } = await run(world, job => {
        subscribe(job, { [event]: () => void (errors++ === 0 && fail()) });
        return job.step('a', () => (calls++, create(job, 9)), { maxAttempts: 1 });
      });

      expect({ state, written, calls }).toEqual({ state: 'succeeded', written: ['notice 9,0'], calls: 1 });
    },
  );

  test('the commits of parallel steps take one connection', async () => {
    const counter = transactionCounter();
    const { written } = await run(world, job => {
      subscribe(job, counter);
      return job.parallel([3, 4, 5, 6, 7].map(id => () => job.step(`a:${id}`, () => create(job, id))));
    });

    expect({ rows: written.length, most: counter.most }).toEqual({ rows: 5, most: 1 });
  });

  test("a plain step's commit survives the rollback of a parallel transaction", async () => {
    let [calls, hasBegun] = [0, false];
    const { written } = await run(world, job =>
      job.parallel([
        () => job.transactionalStep('a', () => ((hasBegun = true), until(() => calls > 0).then(() => fail()))),
        () => job.step('b', () => until(() => hasBegun).then(() => (calls++, create(job, 9)))),
      ]),
    );

    expect({ written, calls }).toEqual({ written: ['notice 9,0'], calls: 1 });
  });

  test.each([false, true])(
    'a later step that a transaction awaits is stored once (it rolls back: %s)',
    async rollsBack => {
      let [calls, hasBegun] = [0, false];
      const { state } = await run(world, async job => {
        const first = job.transactionalStep('a', async () => {
          hasBegun = true;
          await later;
          if (rollsBack && job.attempt === 1) fail();
        });
        const later = job.step('b', () => until(() => hasBegun).then(() => calls++));
        await first;
        await job.sleep('nap', '1s');
      });

      expect({ state, calls }).toEqual({ state: 'succeeded', calls: 1 });
    },
  );

  if (world.driver !== 'postgresql') return;

  test('transactions that await plain steps share one spare connection for their commits', async () => {
    const counter = transactionCounter();
    const ids = ['3', '4', '5'];
    const handler = world.jobs.handler(workflow, async job => {
      subscribe(job, counter);
      const plain = job.step('a', () =>
        until(() => counter.most >= ids.length).then(() => create(job, Number(job.id))),
      );
      await job.transactionalStep('b', () => plain);
    });
    await world.jobs.submit(ids.map(id => workflow.create(null, { id })));
    await world.start([handler]);

    for (const id of ids) expect(await world.settled(id)).toMatchObject({ state: 'succeeded' });
    expect(counter.most).toBe(ids.length + 1);
  });

  if (mikroOrmMajor === 6) return;

  test('a cancel interrupts both a transaction and a commit beside it that wait for a lock', async () => {
    const locker = world.orm.em.fork();
    const handler = world.jobs.handler(workflow, async job => {
      await job.parallel([
        () => job.transactionalStep('a', async () => create(job, 8)),
        () => job.step('b', () => untilBlocked(world.orm).then(() => create(job, 9))),
      ]);
    });
    await locker.begin();
    try {
      await locker.execute('lock table notice');
      await world.jobs.submit(workflow.create(null, { id: 'j' }));
      await world.start([handler]);
      await untilBlocked(world.orm, 2);
      await world.jobs.cancel('j');

      expect(await world.settled('j')).toMatchObject({ state: 'cancelled' });
    } finally {
      await locker.rollback();
    }
  });
});
