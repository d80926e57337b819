import { afterEach, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { jobEntities } from '../../src/index.ts';
import { Billing } from '../brokers/support/billing.ts';
import { rawServers } from '../brokers/support/raw-queues.ts';
import { eventually } from '../faults/processes/support/wait.ts';
import { describeWith } from '../support/describe-with.ts';
import { closeOrm, createOrm, dbNameOf, drivers, dropOrm, openOrm, postgresUrl, type TestOrm } from '../support/orm.ts';
import { PgBouncer } from './support/pgbouncer.ts';

const broker = rawServers.find(({ title }) => title === 'NATS')!;
const cleanups: Array<() => Promise<unknown>> = [];
let direct: TestOrm;

if (drivers.includes('postgresql')) {
  const isInstalled = PgBouncer.isInstalled && broker.find() !== null;

  describeWith(`pgbouncer ${broker.program}`, isInstalled)('replays behind PgBouncer in transaction mode', () => {
    afterEach(async () => {
      for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
    });

    test('with only the documented privileges, a held key passes to another replica, and drains in order', async () => {
      const billing = await openBilling();
      const receiver = await billing.start(() => Promise.reject(new Error('a bad deployment')));
      await billing.send(['failed', 'waiting']);
      await eventually(async () => (await billing.states()).waiting === 'queued');
      const standby = await billing.consume(async ({ em }, { id }) => {
        const [account] = await em.execute('select history from account');
        await em.execute('update account set history = ?', [`${account!.history} ${id}`]);
      });

      await receiver.stop();
      await billing.replay('failed');
      await billing.send(['live']);
      await eventually(async () => (await billing.states('message')).live === 'processed');
      await standby.stop();

      expect(await execute('select history from account')).toEqual([{ history: 'opened failed waiting live' }]);
      expect(billing.log.troubles).toEqual(['message_not_handled', 'message_rejected']);
      expect(await billing.states()).toEqual({});
    });
  });
}

async function openBilling(): Promise<Billing> {
  direct = await createOrm('postgresql', jobEntities);
  cleanups.push(() => dropOrm(direct));
  await execute(`create table account as select 'opened'::text as history`);
  const bouncer = await PgBouncer.start(await createRole());
  cleanups.push(() => bouncer.stop());
  const server = await broker.start(broker.find()!);
  cleanups.push(() => server.stop());
  const orm = await openOrm('postgresql', jobEntities, { dbName: dbNameOf(direct), clientUrl: bouncer.url } as never);
  cleanups.push(() => closeOrm(orm));
  const billing = new Billing(server, orm, { unitOfWork: { maxFailures: 1 } });
  cleanups.push(() => billing.stop());

  return billing.declare();
}

/** Returns the address of a role with the privileges of docs/tables.md, and those for the application's table. */
async function createRole(): Promise<string> {
  const role = `billing_${randomUUID().slice(0, 8)}`;
  await execute(`
    create role ${role} login password 'secret';
    grant select, insert, update, delete on all tables in schema public to ${role}
  `);
  cleanups.push(() => execute(`drop owned by ${role}; drop role ${role}`));

  return Object.assign(new URL(postgresUrl()), { username: role, password: 'secret' }).href;
}

function execute(statement: string) {
  return direct.em.fork().execute(statement);
}
