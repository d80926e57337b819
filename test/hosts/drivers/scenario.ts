import { defineEntity, p, type EntityManager, type MikroORM } from '@mikro-orm/core';
import assert from 'node:assert/strict';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type * as Library from '../../../src/index.ts';

class Booking {
  id!: string;
}

export const bookingSchema = defineEntity({
  class: Booking,
  name: 'Booking',
  properties: { id: p.string().primary() },
});

const orders = ['a', 'b', 'c'];

/**
 * What every supported driver must do: messages stage jobs with limits, which write in `job.transactional()` and in
 * steps, fail once, and send messages. Every row must exist once.
 *
 * @param library the installed package, or the source
 * @param orm has the tables of `jobEntities` and `bookingSchema`
 */
export async function runScenario(library: typeof Library, orm: Pick<MikroORM, 'em'>): Promise<void> {
  const { defineJob, defineWorkflow, Jobs } = library;
  const problems: object[] = [];
  const log = (fields: { event: string }) => void (fields.event === 'attempt_settled' || problems.push(fields));
  const jobs = new Jobs({ orm, logger: { info: () => {}, warn: log, error: log } });
  const options = { maxAttempts: 2, retry: { base: 1 } };
  const charge = defineJob<string>()({ ...options, name: 'charge', limit: { concurrency: 1 } });
  const ship = defineWorkflow<string>()({ ...options, name: 'ship', queue: 'shipping', steps: ['pack', 'label'] });
  const seen = { charging: 0, mostCharging: 0, packed: [] as string[], published: [] as string[] };

  const handleCharge = jobs.handler(charge, async job => {
    seen.mostCharging = Math.max(seen.mostCharging, ++seen.charging);
    await job.transactional(async em => {
      await book(em, `${job.payload}:charged`);
      await jobs.outbox.add(em, { id: job.payload, name: 'order.charged', version: '1', content: '{}' });
      seen.charging--;
      assert.equal(job.attempt, 2, 'the first attempt rolls back');
    });
  });
  const handleShip = async (job: Library.JobOf<typeof ship, EntityManager>) => {
    const packed = job.step('pack', () => nextTurn(seen.packed.push(job.payload)));
    // With one connection, this transaction must not begin before the step that it awaits has stored its checkpoint.
    await job.transactionalStep('label', em => packed.then(() => book(em, `${job.payload}:labelled`)));
    assert.equal(job.attempt, 2, 'the second attempt skips both steps');
  };
  const handlers = [handleCharge, jobs.handler(ship, handleShip)];
  const executor = jobs.executor({ handlers, concurrency: 4 });
  const relay = jobs.relay({
    transport: { publish: async messages => void seen.published.push(...messages.map(({ id }) => id)) },
  });

  await jobs.queues.limit('shipping', 2);
  for (const id of [...orders, ...orders]) {
    const { reply } = await jobs.unitOfWork.consume(
      { id, name: 'order.placed', version: '1', content: '{}' },
      'shop',
      async unit => {
        await book(unit.em, `${id}:placed`);
        await unit.stage(charge.create(id, { id: `charge:${id}` }));
        await unit.stage(ship.create(id, { id: `ship:${id}` }));
      },
    );
    assert.equal(reply, 'ack');
  }

  try {
    await executor.start();
    await relay.start();
    for (const id of orders.flatMap(order => [`charge:${order}`, `ship:${order}`])) {
      const { state, lastError } = await jobs.wait(id, { timeout: '50s' });
      assert.equal(state, 'succeeded', lastError ?? undefined);
    }
    while (seen.published.length < orders.length && problems.length === 0) await nextTurn();
  } finally {
    await Promise.all([executor.stop(), relay.stop()]);
    assert.deepEqual(problems, []);
  }

  const rows = await orm.em.fork().findAll(Booking, { orderBy: { id: 'asc' } });
  assert.equal(rows.map(({ id }) => id).join(), orders.map(id => `${id}:charged,${id}:labelled,${id}:placed`).join());
  assert.deepEqual([seen.mostCharging, seen.packed.sort(), seen.published.sort()], [1, orders, orders]);
}

async function book(em: EntityManager, id: string): Promise<void> {
  await em.persist(em.create(Booking, { id })).flush();
}
