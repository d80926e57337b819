import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { Jobs } from '../../../src/jobs.ts';
import { Log } from '../../executor/support/log.ts';
import { ManualClock } from '../../executor/support/manual-clock.ts';
import { aMessage } from '../../relay/world.ts';
import { adapterOf } from '../../support/adapter.ts';
import { dropOrm, type TestOrm } from '../../support/orm.ts';
import { until } from '../../support/until.ts';
import { databases } from './databases/index.ts';
import { addMessages } from './rows.ts';

const sent = 10_000;

describe.each(databases.filter(({ driver }) => driver === 'postgresql'))('on $driver', ({ database }) => {
  describe.each([
    ['with keys', 'md5(i::text)', (): string | null => randomUUID()],
    ['without keys', 'null', () => null],
  ])(`after ${sent} messages %s were sent under a held snapshot`, (_, keyOfRow, nextKey) => {
    const clock = new ManualClock();
    let orm: TestOrm;
    let report: TestOrm['em'];
    let cost = 0;
    const costOf = async (work: () => Promise<unknown>) => {
      cost = 0;
      await work();
      return cost;
    };

    beforeAll(async () => {
      orm = await database.create();
      await addMessages(orm, 'old', sent, { ordering_key: keyOfRow, next_send_at: 'i', created_at: 'i' });
      report = orm.em.fork();
      await report.begin();
      await report.execute('set transaction isolation level repeatable read; select 1');
      await orm.em.fork().execute(`
        update durable_outbox_message
        set state = 'sending', lock_token = 'token', lease_until = 1, next_send_at = 1 + random() * ${sent}
      `);
      await orm.em.fork().execute(`
        update durable_outbox_message set state = 'sent', lock_token = null, lease_until = null, finished_at = 1
      `);
      await database.analyze(orm);
      await database.measure(orm, reading => void (cost += reading.cost));
    });
    afterAll(async () => {
      await report.rollback();
      await dropOrm(orm);
    });

    test('adding and sending a message reads none of their index entries, except once a second', async () => {
      const jobs = new Jobs({ orm, clock, logger: new Log(), notifications: false });
      const store = adapterOf(orm.em, clock, { notifications: { connectionString: null } }).makeOutbox();
      let isListening = false;
      const unsubscribe = store.subscribe(({ kind }) => void (isListening ||= kind === 'missed'));
      const claim = (isOrdered: boolean) => store.claim({ isOrdered, limit: 500, leaseMs: 60_000 });
      const sendAll = async () => {
        const ids: string[] = [];
        for (const isOrdered of [false, true, false, true]) {
          const { token, messages } = await claim(isOrdered);
          ids.push(...messages.map(({ id }) => id));
          await store.settle(
            token,
            messages.map(({ id }) => ({ id, state: 'sent', receipt: null })),
          );
        }
        return ids;
      };
      const adders = {
        transaction: (id: string, key: string | null) =>
          orm.em.fork().transactional(em => jobs.outbox.add(em, aMessage({ id }), key === null ? {} : { key })),
        unit: (id: string, key: string | null) =>
          jobs.unitOfWork.execute(async ({ outbox }) => outbox.add(aMessage({ id }), key === null ? {} : { key })),
      };

      try {
        await until(() => isListening);
        // The first call also looks up the tables.
        await adders.unit('first', nextKey());
        await sendAll();

        for (const [id, add] of Object.entries(adders)) {
          clock.advance(100);
          expect(await costOf(() => add(id, nextKey()))).toBeLessThan(50);
          expect(await costOf(async () => expect(await sendAll()).toEqual([id]))).toBeLessThan(150);
        }

        // The scan for lost notifications visits the rows in the order of their pages, not at random.
        clock.advance(1000);
        const fromBeginning = await costOf(sendAll);
        expect(fromBeginning).toBeGreaterThan(150);
        expect(fromBeginning).toBeLessThan(sent / 4);

        // A blocked key makes each claim repeat that scan, but no costlier one.
        await addMessages(orm, 'head', 1, {
          ordering_key: `'x'`,
          state: `'review'`,
          stop_code: `'refused'`,
          created_at: 1,
        });
        await addMessages(orm, 'follower', 1, { ordering_key: `'x'`, next_send_at: 2, created_at: 2 });
        clock.advance(1001);
        await sendAll();
        expect(await costOf(sendAll)).toBeLessThan(3 * fromBeginning);
      } finally {
        await unsubscribe();
      }
    });
  });
});
