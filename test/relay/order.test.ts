import { expect, test } from '@jest/globals';
import type { Clock } from '../../src/core/basics/clock.ts';
import { jobEntities } from '../../src/entities/index.ts';
import { Jobs } from '../../src/jobs.ts';
import { createOrm, dbNameOf, dropOrm, forEachDriver, openOrm, type TestOrm } from '../support/orm.ts';
import { randomNumbers } from '../support/random.ts';
import { until } from '../support/until.ts';
import { Log } from '../executor/support/log.ts';
import { aMessage, ids, Receiver } from './world.ts';

const keys = 30;
const perKey = 10;

/** Each process has a clock of its own. */
function clockAhead(ms: number): Clock {
  return { now: () => (Date.now() + ms) * 1000 };
}

forEachDriver(driver => {
  test('relays with skewed clocks keep the order of each key, whichever messages are refused', async () => {
    const random = randomNumbers(11);
    const first = await createOrm(driver, jobEntities, { file: true });
    const orms: TestOrm[] = [first];
    while (orms.length < 4) orms.push(await openOrm(driver, jobEntities, { dbName: dbNameOf(first) }));
    const hosts = orms.map((orm, index) => new Jobs({ orm, logger: new Log(), clock: clockAhead(index * 700) }));

    for (let turn = 0; turn < perKey; turn++) {
      const { unitOfWork } = hosts[Math.floor(random() * hosts.length)]!;
      await unitOfWork.execute(async ({ outbox }) => {
        for (const { id: key } of ids(keys, 'k')) outbox.add(aMessage({ id: `${key}:${turn}` }), { key });
      });
    }

    // All relays publish to one receiver, which refuses one message in ten, and accepts some batches without confirming
    // them.
    const receiver = new Receiver();
    let calls = 0;
    receiver.answer = messages => {
      if (++calls % 7 === 0) {
        receiver.taken.push(...messages);
        throw new Error('the connection was cut');
      }
      return messages.map(() => (random() < 0.1 ? new Error('busy') : undefined));
    };
    const relays = hosts.map(jobs =>
      jobs.relay({ transport: receiver, batchSize: 20, pollInterval: 20, retry: { base: 10, cap: 10 } }),
    );
    await Promise.all(relays.map(relay => relay.start()));
    await until(async () => (await hosts[0]!.outbox.counts()).pending === 0);
    await Promise.all(relays.map(relay => relay.stop()));

    const arrived = new Map<string, number[]>();
    for (const id of receiver.ids) {
      const [key, turn] = id.split(':') as [string, string];
      const turns = arrived.get(key) ?? [];
      arrived.set(key, turns.includes(Number(turn)) ? turns : [...turns, Number(turn)]);
    }
    expect(arrived.size).toBe(keys);
    for (const turns of arrived.values()) {
      expect(turns).toEqual(Array.from({ length: perKey }, (_, turn) => turn));
    }

    for (const orm of orms.slice(1).reverse()) await orm.close();
    await dropOrm(first);
  });
});
