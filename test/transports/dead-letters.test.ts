import { describe, expect, test } from '@jest/globals';
import { reviveReceipts } from '../../src/adapter/sql/inbox.ts';
import { sql, type Statement } from '../../src/adapter/sql/statement.ts';
import { SchemaMissingError } from '../../src/index.ts';
import { query, tables } from './simulation/database.ts';
import { replay, times, unprocessed } from './simulation/scripts.ts';
import { consumerName, type Sent } from './simulation/setup.ts';
import { World } from './simulation/world.ts';

describe('storing', () => {
  test("a consumer doesn't start without the table", () =>
    new World().run(async world => {
      world.onStatement = text => {
        if (text.includes(tables.content.sql)) throw new SchemaMissingError({ missing: [tables.content.sql] });
      };
      const sent = world.send();
      await world.time.sleep(5000);

      expect(world.broker.unfinished()).toEqual([sent]);
    }));

  test("a rejection is logged with the handler's error, although the first write of its content failed", () =>
    new World().run(async world => {
      await world.time.sleep(1000);
      world.failToStore(1);
      world.send({ defect: 'rejected' });
      await world.time.sleep(10_000);

      expect(world.logged('message_rejected')).toMatchObject([{ error: { message: 'The handler refused it.' } }]);
    }));

  test("a record that can't be stored is logged once, and blocks its consumer until the partition is revoked", () =>
    new World({ broker: 'partitioned' }).run(async world => {
      world.send({ defect: 'unstorable' });
      await world.time.sleep(60_000);
      expect(world.logged('dead_letter_not_kept')).toHaveLength(1);
      expect(world.replicas[0]!.problems).toEqual(['consumer_blocked']);

      world.setBroker('down');
      await world.time.sleep(6000);
      expect(world.replicas[0]!.problems).toEqual(['consumer_disconnected']);
    }));
});

describe('replays', () => {
  test("a key's replays follow each other without waiting for a poll", () =>
    new World().run(async world => {
      const letters = await replay(world, times(10, { key: 'a' }));
      await world.time.sleep(20_000);

      expect(unprocessed(world, letters)).toEqual([]);
    }));

  test('a failed replay is retried after its backoff, not after its claim has expired', () =>
    new World().run(async world => {
      const letters = await replay(world, [{}]);
      letters[0]!.setbacks.push('fail');
      await world.time.sleep(15_000);

      expect(unprocessed(world, letters)).toEqual([]);
    }));

  test('a replay keeps its claim for as long as it runs', () =>
    new World().run(async world => {
      await replay(world, [{ defectAfterFix: 'hanging' }]);
      await world.time.sleep(200_000);

      const claims = query(sql<{ due_at: number }>`select due_at from ${tables.content} where consumer <> ''`);
      expect(claims[0]!.due_at).toBeGreaterThan(Date.now() * 1000);
      world.replicas[0]!.crash();
    }));

  test('a replay goes before the waiting messages of its key, but not beside a running one', () =>
    new World().run(async world => {
      const letters = [world.send({ key: 'a', defect: 'rejected' })];
      world.send({ key: 'a', setbacks: ['slow'], defect: 'snoozing', defectAfterFix: 'snoozing' });
      await world.time.sleep(1000);
      world.fix();
      world.replay();
      await world.time.sleep(19_000);
      expect(unprocessed(world, letters)).toEqual(letters);

      await world.time.sleep(10_000);
      expect(unprocessed(world, letters)).toEqual([]);
    }));

  test('a new consumer replays content whose receipt was reset without it', () =>
    new World().run(async world => {
      const sent = world.send({ defect: 'rejected' });
      await world.time.sleep(1000);
      world.fix();
      query(reviveReceipts(tables, [sent.id], consumerName, 0) as Statement);
      await world.deploy();
      await world.time.sleep(10_000);

      expect(unprocessed(world, [sent])).toEqual([]);
    }));

  test('a failed poll is logged once per outage', () =>
    new World().run(async world => {
      for (const reach of ['down', 'up', 'down', 'up'] as const) {
        world.setDatabase(reach);
        await world.time.sleep(30_000);
      }

      expect(world.logged('replay_poll_failed')).toHaveLength(2);
    }));

  test('scans pause longer while passing a blocked backlog is slow, and only then', () =>
    new World({ concurrency: 1 }).run(async world => {
      await replay(world, times(10, { key: 'a', defectAfterFix: 'snoozing' }));
      const scansWith = async (latencyMs: number) => {
        let scans = 0;
        world.addedLatencyMs = latencyMs;
        world.onStatement = text => void (text.includes('then ordering_key end') && scans++);
        await world.time.sleep(600_000);
        return scans;
      };

      // A pass takes two scans.
      expect(await scansWith(3000)).toBeLessThan(60);
      expect(await scansWith(0)).toBeGreaterThan(180);
    }));
});

describe('the replay of an unreadable record', () => {
  const stillUnreadable = [{ id: expect.stringMatching(/^unreadable:/), state: 'stored' }];

  test.each<{ title: string; traits: Partial<Sent>; letters: object[]; rejections: number }>([
    { title: 'is retried after a failure', traits: { setbacks: ['fail'] }, letters: [], rejections: 1 },
    { title: 'deletes it if `filter` skips it', traits: { defectAfterFix: 'filtered' }, letters: [], rejections: 1 },
    {
      title: 'stores its message if that is rejected',
      traits: { defectAfterFix: 'rejected' },
      letters: [{ id: 'm1', state: 'stored' }],
      rejections: 2,
    },
    {
      title: "keeps it if its message can't be stored",
      traits: { defectAfterFix: 'unstorable' },
      letters: stillUnreadable,
      rejections: 2,
    },
    { title: "keeps it if it has another message's id", traits: { id: 'm0' }, letters: stillUnreadable, rejections: 2 },
    {
      title: 'keeps it if `read` still throws',
      traits: { defectAfterFix: 'unreadable' },
      letters: stillUnreadable,
      rejections: 2,
    },
  ])('$title', ({ traits, letters, rejections }) =>
    new World({ broker: 'partitioned' }).run(async world => {
      world.send();
      const sent = (await replay(world, [{ defect: 'unreadable', ...traits }]))[0]!;
      await world.time.sleep(20_000);

      expect(world.database.lettersOf(sent)).toEqual(letters);
      expect(world.logged('message_rejected')).toHaveLength(rejections);
      expect(world.rules.fateOf(sent).hasEffect).toBe('setbacks' in traits);
    }),
  );
});
