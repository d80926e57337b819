import { afterEach, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { jobEntities, Jobs } from '../../src/index.ts';
import type { HandleMessage } from '../../src/transports/message-handler.ts';
import { Billing } from '../brokers/support/billing.ts';
import { rawServers, type RawServer } from '../brokers/support/raw-queues.ts';
import { brokerAt } from '../brokers/support/topic-clients.ts';
import { Log } from '../executor/support/log.ts';
import { eventually } from '../faults/processes/support/wait.ts';
import { describeWith } from '../support/describe-with.ts';
import { closeOrm, createOrm, dbNameOf, drivers, dropOrm, openOrm, postgresUrl, type TestOrm } from '../support/orm.ts';
import { PgBouncer } from './support/pgbouncer.ts';

type Replica = Awaited<ReturnType<typeof createReplica>>;

const broker = rawServers.find(({ title }) => title === 'NATS')!;
const cleanups: Array<() => Promise<unknown>> = [];
let direct: TestOrm;

if (drivers.includes('postgresql')) {
  const isInstalled = PgBouncer.isInstalled && broker.find() !== null;

  describeWith(`pgbouncer ${broker.program}`, isInstalled)('replays behind PgBouncer in transaction mode', () => {
    afterEach(async () => {
      for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
    });

    test('with only the documented privileges, replays and live messages of a key on two replicas lose no update', async () => {
      const [replaying, live] = await twoReplicas();
      await replaying.billing.send(['replay-1', 'replay-2']);
      await replaying.billing.reject(2);

      let [running, hasOverlapped] = [0, false];
      const start = (own: Replica, other: Replica) =>
        // A queue for each replica decides which of them replays. Keys belong to the consumer name.
        own.consume(replaying.billing.name, async ({ em }, { id }) => {
          hasOverlapped ||= ++running > 1;
          const [account] = await em.execute('select balance from account');
          // The other replica's next message gets its chance between the read and the write.
          await eventually(async () => hasOverlapped || other.ids.length === 2 || (await isLockAwaited()));
          await em.execute('update account set balance = ?', [account!.balance + 1]);
          own.ids.push(id);
          running--;
        });
      const consumers = await Promise.all([start(replaying, live), start(live, replaying)]);
      await replaying.billing.replayAll();
      await eventually(() => running > 0);
      await live.billing.send(['live-1', 'live-2']);
      await eventually(() => replaying.ids.length + live.ids.length === 4);
      await Promise.all(consumers.map(consumer => consumer.stop()));

      expect(await execute('select balance from account')).toEqual([{ balance: 4 }]);
      expect(replaying.ids).toEqual(['replay-1', 'replay-2']);
      expect(live.ids).toEqual(['live-1', 'live-2']);
      expect([...replaying.log.troubles, ...live.log.troubles]).toEqual([]);
      expect(await execute('select message_id from durable_inbox_content')).toEqual([]);
    });
  });
}

async function twoReplicas() {
  direct = await createOrm('postgresql', jobEntities);
  cleanups.push(() => dropOrm(direct));
  await execute('create table account as select 0 as balance');
  const bouncer = await PgBouncer.start(await createRole());
  cleanups.push(() => bouncer.stop());
  const server = await broker.start(broker.find()!);
  cleanups.push(() => server.stop());

  return [await createReplica(server, bouncer), await createReplica(server, bouncer)] as const;
}

/** The consumers of a `Billing` start their replays without the notice, so each replica has a `Jobs` of its own. */
async function createReplica(server: RawServer, bouncer: PgBouncer) {
  const orm = await openOrm('postgresql', jobEntities, { dbName: dbNameOf(direct), clientUrl: bouncer.url } as never);
  cleanups.push(() => closeOrm(orm));
  const billing = await new Billing(server, orm).declare();
  const log = new Log();
  const jobs = new Jobs({ orm, logger: log, notifications: false });

  const consume = async (consumer: string, handle: HandleMessage<TestOrm['em']>) => {
    const options = { ...billing.queue.source, consumer, keepDeadLetters: true };
    const running = await brokerAt(server.url, log).consume(jobs, options as never, handle);
    cleanups.push(() => running.stop());
    return running;
  };
  return { billing, log, consume, ids: [] as string[] };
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

async function isLockAwaited(): Promise<boolean> {
  const waiters = `select 1 from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`;

  return (await execute(waiters)).length > 0;
}

function execute(statement: string) {
  return direct.em.fork().execute(statement);
}
