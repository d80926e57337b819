import { afterAll, beforeAll, expect } from '@jest/globals';
import { Billing, bodyOf } from '../brokers/support/billing.ts';
import { rawServers, type RawServer } from '../brokers/support/raw-queues.ts';
import { hasCommit, libraryAt } from '../faults/matrix/harness/libraries.ts';
import { hostWithList } from '../migrations/host.ts';
import { spawnNode } from '../support/child.ts';
import { describeWith, testIf } from '../support/describe-with.ts';
import { dbNameOf, drivers, dropOrm } from '../support/orm.ts';

const release = 'ab4af04b';
const nats = rawServers.find(({ title }) => title === 'NATS')!;

describeWith(nats.program, nats.find() !== null)('1.3.0', () => {
  let server: RawServer;
  beforeAll(async () => void (server = await nats.start(nats.find()!)));
  afterAll(() => server.stop());

  testIf(hasCommit(release)).each(drivers)(
    'on %s works beside stored dead letters, and each that it replays takes effect once',
    async driver => {
      const orm = await hostWithList(driver, { file: true });
      await orm.migrator.up();
      const billing = await new Billing(server, orm).declare();
      await billing.send(['redelivered', 'only-stored']);
      await billing.reject(2);

      const args = [libraryAt(release), driver, dbNameOf(orm), billing.name, bodyOf('redelivered')];
      const old = spawnNode('test/released/beside-1.3.ts', args);
      expect([(await old.exited).code, old.stderr()]).toEqual([0, '']);
      await billing.start();
      await billing.untilNoContent();
      await billing.stop();

      expect(JSON.parse(old.stdout())).toEqual({
        replays: ['waits_for_delivery', 'waits_for_delivery'],
        outcome: 'processed',
        state: 'succeeded',
        status: 'ok',
      });
      expect(billing.ids).toEqual(['only-stored']);
      expect(await billing.states('message')).toEqual({ redelivered: 'processed', 'only-stored': 'processed' });
      await dropOrm(orm);
    },
  );
});
