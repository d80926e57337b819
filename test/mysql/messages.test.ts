import { beforeEach, describe, expect, test } from '@jest/globals';
import type { EntityManager } from '@mikro-orm/postgresql';
import type { Message, Unit } from '../../src/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { idsIn, jobIds, openHost, orderIds, sentDuring, useHost } from '../adapter/staging/host.ts';
import { anOrder } from '../adapter/staging/order.ts';
import { Log } from '../executor/support/log.ts';
import { aMessage, ids, Receiver } from '../relay/world.ts';
import { closeOrm } from '../support/orm.ts';
import { until } from '../support/until.ts';
import { aJob, deadlock, forEachServer, forkOf, impatiently, insertOrder, withRival } from './staging-world.ts';

forEachServer(server => {
  const host = useHost(server, { jobsOptions: { logger: new Log() } });
  beforeEach(async () => {
    for (const box of ['inbox', 'outbox']) await forkOf(host).execute(`delete from durable_${box}_message`);
  });

  const messageIds = () => idsIn(host.orm, 'durable_outbox_message');
  const add = (messages: readonly Message[], key?: string) =>
    host.jobs.unitOfWork.execute(async ({ outbox }) => messages.forEach(message => outbox.add(message, { key })));

  /** Runs `work` in a REPEATABLE READ transaction whose snapshot is older than what `meanwhile` commits. */
  async function inOldSnapshot(meanwhile: () => Promise<void>, work: (em: EntityManager) => Promise<void>, on = host) {
    const em = forkOf(on);
    await em.begin();
    await em.execute('select count(*) from durable_outbox_message');
    await meanwhile();
    await work(em).finally(() => em.commit());
  }

  async function relayed(): Promise<Receiver> {
    const receiver = new Receiver();
    const relay = host.jobs.relay({ transport: receiver });
    await relay.start();
    await until(async () => (await host.jobs.outbox.counts()).pending === 0).finally(() => relay.stop());

    return receiver;
  }

  describe("outbox.add() in the caller's transaction", () => {
    const message = aMessage({ id: 'm' });

    test('finds a message that was committed after the snapshot', async () => {
      await inOldSnapshot(
        () => add([message]),
        async em => {
          await host.jobs.outbox.add(em, message);

          await expect(host.jobs.outbox.add(em, { ...message, content: 'other' })).rejects.toMatchObject({
            code: 'MESSAGE_CONTRACT',
          });
        },
      );

      expect(await messageIds()).toEqual(['m']);
    });

    test("doesn't keep the relay from sending a stored message that it repeats", async () => {
      await add([message]);

      await withRival(host, async rival => {
        await host.jobs.outbox.add(rival, message);

        expect((await relayed()).ids).toEqual(['m']);
      });
    });

    test('orders a message after one that was committed after the snapshot, although its clock lags', async () => {
      const lagging = await openHost(host);
      host.clock.advance(60_000);

      await inOldSnapshot(
        () => add([aMessage({ id: 'c' })], 'key'),
        async em => {
          for (const id of ['b', 'a']) await lagging.jobs.outbox.add(em, aMessage({ id }), { key: 'key' });
        },
        lagging,
      );
      await closeOrm(lagging.orm);

      expect((await relayed()).ids).toEqual(['c', 'b', 'a']);
    });

    test("doesn't wait for an open transaction with neighbouring ids and keys", async () => {
      const own = await openHost(host);
      const addTo = (em: EntityManager, id: string) =>
        impatiently(em, async () => {
          await own.jobs.outbox.add(em, aMessage({ id }), { key: id[0]! });
          // This inserts the message, as the commit would.
          await testJobs(own.jobs).staged(em);
        });

      await withRival(own, rival =>
        withRival(own, async em => {
          await addTo(rival, 'b1');
          for (const id of ['a1', 'b2', 'c1']) await addTo(em, id);
          for (const id of ['a2', 'd1']) await addTo(rival, id);

          const added = await em.execute('select id from durable_outbox_message order by id');
          expect(added).toEqual([{ id: 'a1' }, { id: 'b2' }, { id: 'c1' }]);
        }),
      );
      await closeOrm(own.orm);
    });
  });

  test('ids and ordering keys that differ only in case or a trailing space are different', async () => {
    const texts = ['A', 'a', 'a ', '😀', '😁'];
    for (const text of texts) await add([aMessage({ id: text })], text);

    expect((await relayed()).calls).toEqual([texts]);
  });

  test('documents that exceed the size of a statement together arrive unchanged', async () => {
    const content = `${'x'.repeat(1_000_000)}"'😀`;
    await add(ids(17).map(({ id }) => aMessage({ id, content })));

    expect((await relayed()).taken.map(message => message.content === content)).toEqual(Array(17).fill(true));
  });

  test('a document of more than 4 MiB is rejected before any SQL', async () => {
    const message = aMessage({ id: 'm', content: 'ü'.repeat(2 * 1024 * 1024) });
    const refusal = { code: 'INVALID_MESSAGE', message: expect.stringContaining('4194304 bytes') };

    await withRival(host, async em => {
      const sent = await sentDuring(host, () =>
        expect(host.jobs.outbox.add(em, message)).rejects.toMatchObject(refusal),
      );
      expect(sent).toEqual([]);
    });
    await expect(add([message])).rejects.toMatchObject(refusal);
  });

  describe('a unit of work whose callback swallows a deadlock', () => {
    async function swallowDeadlock({ em, stage, outbox }: Unit<unknown>): Promise<void> {
      const own = em as EntityManager;
      await stage(aJob('job'));
      outbox.add(aMessage({ id: 'out' }));
      await deadlock(host, own);
      await insertOrder(own, 'executed').catch(() => {});
    }
    const written = async () => [...(await orderIds(host)), ...(await jobIds(host)), ...(await messageIds())];

    test.each([false, true])('is rolled back, with an entity left to flush: %s', async hasEntity => {
      const execute = host.jobs.unitOfWork.execute(async unit => {
        await swallowDeadlock(unit);
        if (hasEntity) unit.em.persist(anOrder('flushed'));
      });

      await expect(execute).rejects.toMatchObject({ code: 'UNIT_ROLLED_BACK' });
      expect(await written()).toEqual([]);
    });

    test('counts as a failure of its incoming message, whose redelivery writes everything', async () => {
      const consume = (work: (unit: Unit<unknown>) => Promise<void>) =>
        host.jobs.unitOfWork.consume(aMessage({ id: 'in' }), 'billing', work);

      expect(await consume(swallowDeadlock)).toMatchObject({ outcome: 'failed', error: { code: 'UNIT_ROLLED_BACK' } });
      expect(await written()).toEqual([]);

      host.clock.advance(60_000);
      const again = await consume(async ({ em }) => void (await insertOrder(em as EntityManager, 'order')));
      expect([again.outcome, await written()]).toEqual(['processed', ['order']]);
    });
  });
});
