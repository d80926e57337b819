import { expect, test } from '@jest/globals';
import { planBatches, type Member } from '../../src/unit-of-work/batch-plan.ts';
import { spawnNode } from '../support/child.ts';
import { createOrm, dbNameOf, dropOrm, forEachDriver } from '../support/orm.ts';
import { forSeeds } from '../support/property.ts';
import { aMessage, entities } from './world.ts';

test('planned batches keep groups and equal ids apart, and keys in order', () =>
  forSeeds(300, random => {
    const handlers = [{ size: random.integer(1, 8) }, { size: 5 }];
    const members = random.array(0, 40, () => ({
      message: aMessage({ id: String(random.integer(1, 30)) }),
      key: random.oneOf([null, null, 'a', 'b']),
      group: random.oneOf([null, '', '', '', 'x']),
      batching: random.oneOf(handlers),
    })) as Array<Member<never>>;
    const batches = planBatches(members);
    const planned = batches.flat();

    expect([planned.length, new Set(planned).size]).toEqual([members.length, members.length]);
    for (const key of ['a', 'b']) {
      expect(planned.filter(each => each.key === key)).toEqual(members.filter(each => each.key === key));
    }
    for (const batch of batches) {
      const { group, batching } = batch[0]!;
      expect(batch.length).toBeLessThanOrEqual(group === null ? 1 : batching!.size);
      expect(batch.every(each => each.group === group && each.batching === batching)).toBe(true);
      expect(new Set(batch.map(({ message }) => message.id)).size).toBe(batch.length);
    }
  }));

forEachDriver(driver => {
  async function rowsAfter(mode: string, seed: number) {
    const orm = await createOrm(driver, entities, { file: true });
    try {
      for (const [run, exit] of ['SIGKILL', 'SIGKILL', 'SIGKILL', 0].entries()) {
        const args = [driver, dbNameOf(orm), mode, seed, run].map(String);
        const { signal, code } = await spawnNode('test/unit-of-work/random-batches-child.ts', args).exited;
        expect(signal ?? code).toBe(exit);
      }
      const select = (what: string) => orm.em.fork().execute(`select ${what} order by 1`);

      return {
        accounts: await select('id, amount from payment'),
        jobs: await select('payload from durable_job'),
        outbox: await select('id, document from durable_outbox_message'),
        inbox: await select('message_id, name, state from durable_inbox_message'),
      };
    } finally {
      await dropOrm(orm);
    }
  }

  test.each([driver === 'sqlite' ? 1 : 2])(
    'duplicates, failures and kills leave the same rows with and without batches (seed %d)',
    async seed => {
      const rows = await rowsAfter('batches', seed);

      expect(rows).toEqual(await rowsAfter('singly', seed));
      expect(rows.inbox).toHaveLength(120);
      expect(rows.jobs).toHaveLength(rows.inbox.filter(({ name }) => name === 'good' || name === 'flaky').length);
    },
    180_000,
  );
});
