import { describe, expect, test } from '@jest/globals';
import { aSubmission } from '../../support/builders.ts';
import { dropOrm, forEachDriver, isMysql, type Driver } from '../../support/orm.ts';
import { createHost, jobIds, orderIds, type Host } from './host.ts';
import { anOrder } from './order.ts';

/** How an application's trigger treats a job in the queue 'guarded'. */
const skipping = {
  sqlite: [
    `create trigger guard before insert on durable_job when new.queue = 'guarded' begin select raise(ignore); end`,
  ],
  postgresql: [
    `create function guard() returns trigger language plpgsql as
     'begin if new.queue = ''guarded'' then return null; end if; return new; end'`,
    'create trigger guard before insert on durable_job for each row execute function guard()',
  ],
};

const signalling = [
  `create trigger guard before insert on durable_job for each row
   if new.queue = 'guarded' then signal sqlstate '45000' set message_text = 'not in my house'; end if`,
];

const raising: Record<Driver, string[]> = {
  mysql: signalling,
  mariadb: signalling,
  sqlite: [
    `create trigger guard before insert on durable_job when new.queue = 'guarded' begin select raise(abort, 'not in my house'); end`,
  ],
  postgresql: [
    `create function guard() returns trigger language plpgsql as
     'begin if new.queue = ''guarded'' then raise exception ''not in my house''; end if; return new; end'`,
    'create trigger guard before insert on durable_job for each row execute function guard()',
  ],
};

const guarded = () => aSubmission({ id: 'guarded', queue: 'guarded' });

forEachDriver(driver => {
  describe('when the database silently skips an insert', () => {
    // MySQL's triggers can't skip a row.
    if (!isMysql(driver)) {
      test('submit() fails with an error that names the job, and stores nothing of its batch', async () => {
        const host = await hostWith(driver, skipping[driver]);
        const refused = {
          code: 'INSERT_REFUSED',
          key: { scope: '', id: 'guarded' },
          message: expect.stringContaining('Check for a trigger'),
        };

        await expect(host.jobs.submit(guarded())).rejects.toMatchObject(refused);
        await expect(host.jobs.submit([aSubmission(), guarded()])).rejects.toMatchObject(refused);

        expect(await jobIds(host)).toEqual([]);
        await dropOrm(host.orm);
      });

      test('a large batch of similar jobs with explicit ids fails too, and stores nothing', async () => {
        const skippingOne = skipping[driver].map(ddl => ddl.replace('new.queue', 'new.id'));
        const host = await hostWith(driver, skippingOne);
        const batch = Array.from({ length: 100 }, (_, n) => aSubmission({ id: n === 50 ? 'guarded' : `job-${n}` }));

        await expect(host.jobs.submit(batch)).rejects.toMatchObject({ code: 'INSERT_REFUSED', key: { id: 'guarded' } });

        expect(await jobIds(host)).toEqual([]);
        await dropOrm(host.orm);
      });

      test('stage() undoes its batch and leaves the transaction usable', async () => {
        const host = await hostWith(driver, skipping[driver]);

        await host.orm.em.fork().transactional(async em => {
          await expect(host.jobs.stage(em, [aSubmission({ id: 'beside' }), guarded()])).rejects.toMatchObject({
            code: 'INSERT_REFUSED',
          });
          await host.jobs.stage(em, aSubmission({ id: 'after' }));
          em.persist(anOrder('order-1'));
        });

        expect([await jobIds(host), await orderIds(host)]).toEqual([['after'], ['order-1']]);
        await dropOrm(host.orm);
      });
    }

    test("a skip caused by the application's own unique index on the jobs table fails too", async () => {
      const host = await hostWith(driver, ['create unique index one_a_queue on durable_job (queue)']);
      await host.jobs.submit(aSubmission({ id: 'first', queue: 'guarded' }));

      await expect(host.jobs.submit(guarded())).rejects.toMatchObject({ code: 'INSERT_REFUSED' });

      expect(await jobIds(host)).toEqual(['first']);
      await dropOrm(host.orm);
    });
  });

  describe('when the database raises an error', () => {
    test('submit() and stage() fail with that error, and nothing is stored', async () => {
      const host = await hostWith(driver, raising[driver]);
      const raised = {
        name: expect.stringMatching(/Exception$/),
        code: expect.stringMatching(/^(P0001|SQLITE_CONSTRAINT|ER_SIGNAL_EXCEPTION)/),
        message: expect.stringContaining('not in my house'),
      };

      await expect(host.jobs.submit(guarded())).rejects.toMatchObject(raised);
      await expect(host.jobs.submit([aSubmission(), guarded()])).rejects.toMatchObject(raised);
      await expect(
        host.orm.em.fork().transactional(em => host.jobs.stage(em, [aSubmission(), guarded()])),
      ).rejects.toMatchObject(raised);

      expect(await jobIds(host)).toEqual([]);
      await dropOrm(host.orm);
    });
  });
});

async function hostWith(driver: Driver, ddl: readonly string[]): Promise<Host> {
  const host = await createHost(driver);
  for (const statement of ddl) await host.orm.em.execute(statement);

  return host;
}
