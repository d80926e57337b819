import { expect, test } from '@jest/globals';
import type { EntityManager } from '@mikro-orm/postgresql';
import { openHost, useHost, type Host } from '../adapter/staging/host.ts';
import { aJob, keyed } from '../features/limits/keyed-queue.ts';
import { onMysqlServer } from '../support/mysql.ts';
import { closeOrm, dbNameOf } from '../support/orm.ts';
import { forEachServer, forkOf, impatiently, withRival } from './staging-world.ts';

const ordered = keyed({ ordered: true });

forEachServer(server => {
  const ahead = useHost(server);
  const order = async () => {
    const rows = await forkOf(ahead).execute('select id from durable_job order by created_at');
    return rows.map(({ id }) => id as string);
  };

  /** Stages `a2` and `a1` with a lagging clock, in a transaction whose snapshot is older than the commit of `a3`. */
  async function stageLate(lagging: Host): Promise<void> {
    ahead.clock.advance(60_000);
    await forkOf(lagging).transactional(async em => {
      await em.execute('select count(*) from durable_job');
      await ahead.jobs.submit(aJob(ordered, 'a3'));
      await lagging.jobs.stage(em, aJob(ordered, 'a2'));
      await lagging.jobs.stage(em, aJob(ordered, 'a1'));
    });
  }

  test("an ordered job follows one that was committed after the transaction's snapshot, with a pool of one", async () => {
    const lagging = await openHost(ahead, { pool: { min: 0, max: 1 } });

    await stageLate(lagging);

    expect(await order()).toEqual(['a3', 'a2', 'a1']);
    expect(lagging.statements.join()).not.toMatch(/limit 1 lock in share mode/);
    await closeOrm(lagging.orm);
  });

  test('it also does if the server allows no connection outside the pool', async () => {
    const user = dbNameOf(ahead.orm);
    await onMysqlServer(server, `create user ${user} identified by 'one' with max_user_connections 1`);

    try {
      await onMysqlServer(server, `grant all on ${user}.* to ${user}`);
      const lagging = await openHost(ahead, { user, password: 'one', pool: { min: 0, max: 1 } });

      await stageLate(lagging);

      expect(await order()).toEqual(['a3', 'a2', 'a1']);
      expect(lagging.statements.join()).toMatch(/limit 1 lock in share mode/);
      await closeOrm(lagging.orm);
    } finally {
      await onMysqlServer(server, `drop user ${user}`);
    }
  });

  test("open transactions that stage ordered jobs don't wait for each other, whatever their keys", async () => {
    const stage = (em: EntityManager, id: string) => impatiently(em, () => ahead.jobs.stage(em, aJob(ordered, id)));

    await withRival(ahead, async rival => {
      await stage(rival, 'b1');
      const em = forkOf(ahead);
      await em.begin();
      for (const id of ['a1', 'b2', 'c1']) await stage(em, id);
      await stage(rival, 'a2');
      await em.commit();
    });

    expect(await order()).toEqual(['a1', 'b2', 'c1']);
  });
});
