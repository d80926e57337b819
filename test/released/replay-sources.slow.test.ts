// Runs the SQL of CHANGELOG-1.md, "Upgrade from 1.4", for two tenants whose virtual hosts have a queue of the same name.
import { afterAll, beforeAll, expect } from '@jest/globals';
import { connect } from 'amqplib';
import { jobEntities, Jobs } from '../../src/index.ts';
import { rabbitmq } from '../../src/transports/rabbitmq/index.ts';
import { bodyOf, fail } from '../brokers/support/billing.ts';
import { RabbitmqServer } from '../brokers/support/rabbitmq-server.ts';
import { haveReplaysFinished, runScript, sectionOf, sqlIn } from '../project/docs/support/procedures.ts';
import { Log } from '../executor/support/log.ts';
import { hasCommit, libraryAt } from '../faults/matrix/harness/libraries.ts';
import { spawnNode } from '../support/child.ts';
import { describeWith, testIf } from '../support/describe-with.ts';
import { createOrm, dbNameOf, drivers, dropOrm, type Driver } from '../support/orm.ts';
import { until } from '../support/until.ts';

const release = '1f7c1628';
const defaultHost = '%2f';
const programs = RabbitmqServer.find();
const [upgrade] = sqlIn(sectionOf('CHANGELOG-1.md', 'Upgrade from 1.4'));

describeWith('rabbitmq-server', programs !== null)('1.4.0', () => {
  let server: RabbitmqServer;
  beforeAll(async () => {
    server = await RabbitmqServer.start(programs!);
    await server.control('add_vhost', 'acme');
    await server.control('set_permissions', '--vhost', 'acme', 'guest', '.*', '.*', '.*');
  });
  afterAll(() => server.stop());

  testIf(hasCommit(release)).each(drivers)(
    'on %s, its dead letters go to their tenant after an upgrade',
    async driver => {
      const orm = await createOrm(driver, jobEntities, { file: true });
      const logger = new Log();
      const jobs = new Jobs({ orm, logger, notifications: false });
      const target = { driver, orm, jobs };
      const consume = (tenant: string, handle: (id: string) => unknown) =>
        rabbitmq({ url: `${server.url}/${tenant}`, logger }).consume(
          jobs,
          { queue: 'billing', consumer: 'billing' },
          async (_, { id }) => void handle(id),
        );
      const reject = async (ids: readonly string[]) => {
        await send('acme', ids);
        const consumer = await consume('acme', fail);
        await until(async () => (await jobs.inbox.get(ids.at(-1)!, 'billing')) !== null);
        await consumer.stop();
      };
      const replayAll = () => jobs.inbox.replayAll({ consumers: ['billing'] }, { limit: 'all', outOfOrder: true });

      await send(defaultHost, ['other']);
      await rejectWithRelease(driver, dbNameOf(orm), 1, defaultHost);
      await send('acme', ['m-2', 'm-1']);
      await rejectWithRelease(driver, dbNameOf(orm), 2);
      await reject(['m-0']);
      const ofDefaultHost = upgrade!.replace('acme', '/').replace("'m-1', 'm-2'", "'other'");
      expect(await runScript(target, upgrade + ofDefaultHost)).toEqual([]);
      await replayAll();
      const handled: string[] = [];
      const consumers = [];
      for (const tenant of [defaultHost, 'acme']) {
        consumers.push(await consume(tenant, id => handled.push(`${tenant} ${id}`)));
      }
      await until(() => haveReplaysFinished(target, 'billing'));
      await Promise.all(consumers.map(consumer => consumer.stop()));
      expect(handled).toEqual([`${defaultHost} other`, 'acme m-2', 'acme m-1', 'acme m-0']);
      await dropOrm(orm);
    },
  );

  async function send(tenant: string, ids: readonly string[]): Promise<void> {
    const client = await connect(`${server.url}/${tenant}`);
    const channel = await client.createConfirmChannel();
    await channel.assertQueue('billing');
    for (const id of ids) channel.sendToQueue('billing', Buffer.from(bodyOf(id)), { headers: { 'ordering-key': 'k' } });
    await channel.waitForConfirms();
    await client.close();
  }

  async function rejectWithRelease(driver: Driver, dbName: string, total: number, tenant = 'acme') {
    const args = [libraryAt(release), driver, dbName, `${server.url}/${tenant}`, String(total)];
    const program = spawnNode('test/released/reject-with-1.4.ts', args);
    expect([(await program.exited).code, program.stderr()]).toEqual([0, '']);
  }
});
