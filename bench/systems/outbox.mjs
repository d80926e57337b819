// Adds outbox messages, and sends them with a relay whose transport returns immediately.
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { defineMessage, Jobs } from '../dist/index.mjs';
import { range } from '../measure/numbers.mjs';

export { ormOptions } from './ours.mjs';

export function open({ orm, hasKeys }) {
  const jobs = new Jobs({ orm });
  const charged = defineMessage()({ name: 'order.charged', key: hasKeys ? ({ id }) => `order:${id}` : null });
  let unsent = 0;
  const publish = async messages => void (unsent -= messages.length);
  const relay = jobs.relay({ transport: { publish }, timeout: '1s' });

  return {
    prepare: () => orm.migrator.up(),
    startRelay: () => relay.start(),
    stopRelay: () => relay.stop(),

    async add({ count, perTransaction = 1, gapMs = 0 }) {
      for (let added = 0; added < count; added += perTransaction) {
        const messages = range(Math.min(perTransaction, count - added)).map(() => charged.create({ id: randomUUID() }));
        unsent += messages.length;
        await jobs.unitOfWork.execute(async unit => messages.forEach(message => unit.outbox.add(message)));
        await sleep(gapMs);
      }
      while (relay.isStarted && unsent > 0) await sleep(10);

      return { done: count };
    },
  };
}
