import type { Fault } from '../contracts.ts';
import { lease } from '../harness/cell.ts';
import { expectLogged, expectProgress } from '../harness/invariants.ts';

export const faults: Fault[] = [
  {
    name: 'broker topic deleted and created again at once',
    exemption: ({ broker }) => (broker?.name === 'Kafka' ? null : "only Kafka's clients keep a position in a topic"),
    run: async cell => {
      cell.mayReorder = true;
      const old = await cell.addBacklog();
      await cell.spawn();
      await expectProgress(cell, old);

      const create = await cell.receiver!.delete!();
      await create();
      // The new topic soon reaches beyond the old offsets, so they look valid.
      await expectProgress(cell, [...(await cell.addBacklog()), ...(await cell.addBacklog())]);
      if (!cell.role.name.startsWith('relay')) await expectLogged(cell, /topic_recreated/, lease);
    },
  },
];
