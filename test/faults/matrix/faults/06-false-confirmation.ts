import type { Fault } from '../contracts.ts';
import { lease } from '../harness/cell.ts';
import { check, expectAlarm, expectLogged } from '../harness/invariants.ts';

export const faults: Fault[] = [
  {
    name: 'broker confirms a message without storing it',
    exemption: ({ name }) => (name === 'relay to NATS' ? null : "only JetStream's reply to a relay reveals it"),
    run: async cell => {
      const restore = await cell.receiver!.confirmWithoutStoring!();
      await cell.add(3);
      await cell.spawn();
      await cell.pass(cell.role.latency);

      check('Safety', await cell.role.audit(cell));
      await expectLogged(cell, /has not stored the message/);
      await expectAlarm(cell, 2 * lease);
      await restore();
    },
  },
];
