import { afterEach, expect, test } from '@jest/globals';
import { consistingOf } from '../../src/adapter/sql/statement-patterns.ts';
import { withoutData } from '../../src/adapter/sql/database-errors.ts';
import { defineJob, SavepointConflictError } from '../../src/index.ts';
import { latch } from '../executor/support/latch.ts';
import { World } from '../executor/support/world.ts';
import { commented, commentInClients } from '../support/comments.ts';
import { forEachDriver, isMysql, mikroOrmMajor } from '../support/orm.ts';

const plain = defineJob<null>()({ name: 'plain' });
const insert = (id: string) => `insert into note (id, text) values ('${id}', 'secret')`;

test.each([
  ['ROLLBACK;', true],
  ['/* a\n**/ -- b\r\n # c\n rollback /* d */; -- e', true],
  ['rollback /* a */ to trx1 /* b */', false],
  ['/* rollback */ commit', false],
  ['-- rollback', false],
  ['rollback -- a\nto trx1', false],
])('%j is a rollback: %s', (sql, isRollback) => {
  expect(consistingOf(/rollback/).test(sql)).toBe(isRollback);
});

forEachDriver(driver => {
  let world: World;
  afterEach(() => world.close());

  async function open() {
    world = await World.open(driver, { onQuery: commented, pool: { min: 1, max: 1 } });
    await commentInClients(world.orm);

    return world.orm.em.fork();
  }

  test('a logged error does not quote the values of a commented statement', async () => {
    const em = await open();
    await em.execute(insert('a'));

    const error: unknown = await em.execute(insert('a')).catch(withoutData);

    expect(String(error)).toMatch(/unique|duplicate/i);
    expect(String(error)).not.toContain('secret');
  });

  test("the commit fails if a savepoint's rollback has undone a parallel call", async () => {
    const outcome = (await open()).transactional(async em => {
      await world.jobs.stage(em, plain.create(null));
      const [begun, staged] = [latch(), latch()];
      const nested = em.transactional(async () => {
        begun.open();
        await staged.opened;
        throw new Error('declined');
      });
      await begun.opened;
      await world.jobs.stage(em, plain.create(null));
      staged.open();
      await expect(nested).rejects.toThrow('declined');
    });

    await expect(outcome).rejects.toThrow(SavepointConflictError);
  });

  if (mikroOrmMajor === 7) {
    test('a savepoint that was rolled back still reads, and refuses writes', async () => {
      await (
        await open()
      ).transactional(async em => {
        let savepoint: unknown;
        await em
          .transactional(inner => Promise.reject(((savepoint = inner.getTransactionContext()), new Error())))
          .catch(() => {});
        const send = (sql: string) => em.getConnection().execute(sql, [], 'all', savepoint);

        expect(await send('select id from note')).toEqual([]);
        await expect(send(insert('a'))).rejects.toThrow('rolled back');
      });
    });
  }

  if (isMysql(driver)) {
    test('a transaction whose call has failed is rolled back', async () => {
      const fork = await open();
      await fork.execute(`create trigger refuse before insert on durable_job for each row signal sqlstate '45000'`);

      const outcome = fork.transactional(async em => {
        await em.execute(insert('a'));
        await expect(world.jobs.stage(em, plain.create(null))).rejects.toThrow();
      });

      await expect(outcome).rejects.toMatchObject({ code: 'TRANSACTION_ENDED' });
      expect(await world.notes()).toEqual([]);
    });
  }
});
