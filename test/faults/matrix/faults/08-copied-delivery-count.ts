import type { Fault, Queue } from '../contracts.ts';
import { check, expectAlarm, expectLogged, expectProgress } from '../harness/invariants.ts';
import { keyOf } from '../roles/consumer.ts';

/** The default `x-delivery-limit` of a quorum queue. */
const deliveryLimit = 20;

export const faults: Fault[] = [
  {
    name: 'broker delivers messages with the delivery count of another queue',
    exemption: ({ name }) =>
      name.startsWith('consumer of RabbitMQ') ? null : "only RabbitMQ's consumer reads the count from a header",
    run: async cell => {
      const restore = (cell.receiver as Queue).copyDeliveryCount!(deliveryLimit);
      const ids = await cell.addBacklog();
      await restore();
      // The first message fails for a while, so the later ones of its key must wait.
      const ofKey = ids.filter(id => keyOf(cell, id) === keyOf(cell, ids[0]!));
      const others = ids.filter(id => !ofKey.includes(id));
      await cell.refuse(`$row.item = '${ids[0]}'`);
      await cell.spawn();

      await expectProgress(cell, others);
      await expectLogged(cell, cell.role.flaws.rejected!);
      await expectAlarm(cell);
      await cell.endRefusal();
      await expectProgress(cell, ofKey);

      const falseAlarms = cell.log.filter(({ event }) => event === 'message_near_delivery_limit');
      check('Safety', await cell.role.audit(cell));
      check(
        'Visibility',
        falseAlarms.map(({ id }) => `${id} was reported as near its delivery limit`),
      );
    },
  },
];
