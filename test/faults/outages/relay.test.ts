import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { eventually } from '../processes/support/wait.ts';
import { latch } from '../../executor/support/latch.ts';
import { forEachDriver } from '../../support/orm.ts';
import { aMessage, ids, Receiver } from '../../relay/world.ts';
import { outagesOf, type Outage } from './support/outage.ts';

forEachDriver(driver => {
  describe.each(outagesOf(driver))('a database that $title', ({ open, hangs = false }) => {
    let outage: Outage;
    beforeEach(async () => void (outage = await open()));
    afterEach(async () => {
      await outage.world.close();
      await outage.close();
    });

    test('after the receiver accepted messages causes no resend: their outcomes are written when it is back', async () => {
      const { jobs } = outage.world;
      await jobs.unitOfWork.execute(async ({ outbox }) => ids(5).forEach(({ id }) => outbox.add(aMessage({ id }))));
      const [published, away] = [latch(), latch()];
      const receiver = new Receiver();
      const transport = {
        publish: async (messages: Parameters<Receiver['publish']>[0]) => {
          await receiver.publish(messages);
          published.open();
          await away.opened;
        },
      };
      const relay = jobs.relay({ transport, pollInterval: '100ms' });
      await relay.start();
      await published.opened;
      await outage.begin();
      away.open();
      if (!hangs) {
        await eventually(() => outage.world.log.of('relay_failed').length > 0);
      }
      await outage.end();

      // Connections that hung are cut, this one's too.
      await eventually(async () => (await jobs.outbox.counts().catch(() => null))?.pending === 0);
      expect(receiver.ids).toEqual(ids(5).map(({ id }) => id));
      await relay.stop();
    });
  });
});
