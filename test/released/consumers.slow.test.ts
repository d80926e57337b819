import { afterAll, beforeAll, describe } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { rawServers, type RawServer } from '../brokers/support/raw-queues.ts';
import { describeWith } from '../support/describe-with.ts';
import { drivers } from '../support/orm.ts';
import { testUpgrade, type Queue } from './consumer-upgrade.ts';

for (const { title, program, find, start } of rawServers) {
  const programs = find();

  describeWith(program, programs !== null)(`the consumers of 1.6 on ${title}`, () => {
    let server: RawServer;
    beforeAll(async () => void (server = await start(programs!)));
    afterAll(() => server.stop());

    describe.each(drivers)('on %s', driver => {
      describe('with default settings', () => {
        testUpgrade(driver, { declare, stopsFirst: title === 'NATS' });
      });

      if (title !== 'NATS') return;

      describe('with `max_ack_pending: 1`', () => {
        testUpgrade(driver, { declare: () => declare({ max_ack_pending: 1 }), testsRollback: false });
      });
    });

    async function declare(durable?: object): Promise<Queue> {
      const queue = await server.declare(`billing-${randomUUID()}`, undefined, durable);

      return {
        ...(title === 'NATS'
          ? { transport: 'nats', connecting: { connection: { servers: server.url } } }
          : { transport: 'rabbitmq', connecting: { url: server.url } }),
        source: queue.source,
        send: (key, document) => queue.send(document, { 'ordering-key': key }),
      };
    }
  });
}
