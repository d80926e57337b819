import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import { EntitySchema } from '@mikro-orm/core';
import { jobEntities, Jobs, messageBatchHandler } from '../../src/index.ts';
import { latch } from '../executor/support/latch.ts';
import { eventually } from '../faults/processes/support/wait.ts';
import { describeWith } from '../support/describe-with.ts';
import { createOrm, drivers, dropOrm, type TestOrm } from '../support/orm.ts';
import { Billing, readWith, type Options } from './support/billing.ts';
import { rawServers, type RawServer } from './support/raw-queues.ts';
import { brokerAt } from './support/topic-clients.ts';

const Account = new EntitySchema<{ id: number; balance: number }>({
  name: 'Account',
  properties: { id: { type: 'integer', primary: true }, balance: { type: 'integer' } },
});

// The database keeps the two apart, so one broker is enough. The simulation covers the timing of the announcement.
const broker = rawServers.find(({ title }) => title === 'NATS')!;
const statements: string[] = [];
let server: RawServer;
let orm: TestOrm;
/** Two queues with one consumer name, so that each test decides which replica gets the live messages. */
let replaying: Billing;
let live: Billing;

describeWith(broker.program, broker.find() !== null)('the lock on the key of a replay', () => {
  beforeAll(async () => void (server = await broker.start(broker.find()!)));
  afterAll(() => server.stop());

  describe.each(drivers)('with %s', driver => {
    beforeAll(async () => {
      orm = await createOrm(driver, [...jobEntities, Account], {
        onQuery: (text: string) => (statements.push(text), text),
      });
    });
    afterEach(() => Promise.all([replaying.stop(), live.stop()]));
    afterAll(() => dropOrm(orm));

    test.each([
      ['no key', [null, null, null]],
      ['different keys', ['order:1', 'order:2', 'order:3']],
      ['one key, which a live message may not have', ['order:1', 'order:1', 'order:1']],
    ])('warns once that replays bypass `max_ack_pending: 1`, with %s', async (_, keys) => {
      await deadLettersOneAtATime(keys);
      expect(replaying.log.of('replay_may_overlap')).toEqual([]);

      await replaying.replayAll();
      await replaying.start();

      await replaying.untilNoContent();
      expect(replaying.log.of('replay_may_overlap').map(({ option }) => option)).toEqual(['max_ack_pending']);
    });

    test('runs all replays one at a time and in order if the consumer gives them one key', async () => {
      const options = { key: () => 'all' };
      await deadLettersOneAtATime([null, 'order:1', null], options);
      const handledBefore: string[][] = [];

      await replaying.replayAll();
      await replaying.start(() => void handledBefore.push(replaying.ids), options);

      await replaying.untilNoContent();
      expect(handledBefore).toEqual([[], ['m-0'], ['m-0', 'm-1']]);
    });

    if (driver === 'sqlite') {
      test('warns that replays bypass `concurrency: 1`', async () => {
        await deadLetters({ paid: 'order:42' });
        await replaying.start(undefined, { concurrency: 1 });

        await replaying.untilNoContent();
        expect(replaying.log.of('replay_may_overlap')).toMatchObject([{ option: 'concurrency' }]);
      });

      const unordered = { key: () => null };
      test.each([
        ['warns once if a `key` function was added', null, {}, { key: (_: unknown) => 'order:42' }, 1],
        ['warns once if all messages now share a key', null, {}, { key: () => 'all' }, 1],
        ["warns once if the consumer now orders by the sender's key", 'order:42', unordered, {}, 1],
        ["warns once if a `key` function replaces the sender's key", 'order:42', {}, { key: () => 'all' }, 1],
        ["warns once if the sender's key replaces a `key` function", 'order:42', { key: () => 'all' }, {}, 1],
        ["doesn't warn if the `key` function has stayed", null, { key: () => 'all' }, { key: () => 'all' }, 0],
        ["doesn't warn if the consumer no longer keeps an order", 'order:42', {}, unordered, 0],
        ["doesn't warn if the consumer still keeps no order", 'order:42', unordered, unordered, 0],
        ["doesn't warn if the sender sets no key", null, {}, {}, 0],
      ])('%s', async (_, key, before, after, warnings) => {
        replaying = live = await new Billing(server, orm).declare();
        await replaying.send(['placed', 'paid'], key);
        await replaying.reject(2, before);
        await replaying.replayAll();
        await replaying.start(undefined, after);

        await replaying.untilNoContent();
        expect(replaying.log.of('replay_may_overlap')).toHaveLength(warnings);
      });

      test.each([1, 10])(
        "gives a live retry what `read` returns, without its try's changes, at size %d",
        async size => {
          const seenBefore: number[] = [];
          const seen: number[] = [];
          const bodyOf = (message: unknown) => (message as { body: { amount: number } }).body;
          const unitOfWork: Options['unitOfWork'] = {
            requestContext: ({ message }, next) => (seenBefore.push(bodyOf(message).amount), next()),
          };
          replaying = live = await new Billing(server, orm, { unitOfWork }).declare();
          await live.send(['a'], 'order:1');
          await live.send(['b'], 'order:2');
          const handler = messageBatchHandler<TestOrm['em']>({ size, groupBy: () => '' }, async (_, batch) => {
            for (const body of batch.map(bodyOf)) seen.push((body.amount *= 100));
            if (seen.length <= 2) throw new Error('A deadlock');
          });
          await live.consume(handler, { read: readWith(() => ({ body: { amount: 25 } })) });

          await eventually(() => seen.length === 4);
          expect([seen, new Set(seenBefore)]).toEqual([[2500, 2500, 2500, 2500], new Set([25])]);
        },
      );

      test('gives a live retry the same message if its try has changed nothing, without calling `read` again', async () => {
        const tenant: Record<string, unknown> = Object.assign(Object.create(null), { since: new Date(), plans: [{}] });
        tenant.self = tenant;
        const seen: unknown[] = [];
        let reads = 0;
        replaying = live = await new Billing(server, orm).declare();
        await live.send(['a']);
        const failOnce = async (_: unknown, message: unknown) => {
          if (seen.push(message) === 1) throw new Error('A deadlock');
        };
        await live.consume(failOnce, { read: readWith(() => (reads++, { tenant })) });

        await eventually(() => seen.length === 2);
        expect([seen[1] === seen[0], reads]).toEqual([true, 1]);
      });

      test('gives a live retry the shared objects themselves, and the other values of the first `read`', async () => {
        const shared = { token: 'old' };
        const tenants = ['acme'];
        const seen: Array<{ shared?: object; tenant?: object }> = [];
        replaying = live = await new Billing(server, orm).declare();
        await live.send(['a']);
        const refresh = async (_: unknown, message: unknown) => {
          shared.token = 'new';
          if (seen.push(message as object) === 1) throw new Error('Unauthorized');
        };
        await live.consume(refresh, { read: readWith(() => ({ shared, tenant: { id: tenants.pop() ?? 'default' } })) });

        await eventually(() => seen.length === 2);
        expect([seen[1]!.shared === shared, seen[1]!.tenant]).toEqual([true, { id: 'acme' }]);
      });

      test('handles a message whose getter throws', async () => {
        const read = (delivery: object) =>
          Object.defineProperty(readWith(() => ({}))(delivery), 'body', {
            enumerable: true,
            get: () => JSON.parse(''),
          });
        replaying = live = await new Billing(server, orm).declare();
        await live.send(['a']);
        await live.start(undefined, { read, keepDeadLetters: false });

        expect(await eventually(() => live.ids[0])).toBe('a');
      });

      test('is not needed, and neither is an announcement', async () => {
        await deadLetters({ paid: 'order:42' });
        const rows: unknown[] = [];
        await replaying.consume(async ({ em }) => void rows.push(...(await em.execute(allRows))));

        await replaying.untilNoContent();
        expect(rows).toEqual([{ message_id: 'paid' }]);
      });
      return;
    }

    test.each([1, 10])('makes live messages wait, in batches of %d, but not other keys', async size => {
      await deadLetters({ paid: 'order:42' });
      const release = await hold('paid');
      const handled: string[] = [];
      const handler = messageBatchHandler<TestOrm['em']>({ size }, async (_, batch) => {
        handled.push(...batch.map(({ id }) => id));
      });
      await live.send(['refunded']);
      await live.send(['beside'], 'order:41');
      await untilLocking(() => live.consume(handler, { consumer: replaying.name }));
      await live.send(['other'], 'order:43');

      await eventually(() => handled.includes('other'));
      expect(handled).not.toContain('refunded');
      release();
      await eventually(() => handled.length === 3);
      expect(live.log.troubles).toEqual([]);
    });

    test('makes a replay wait for a live message, which may roll back', async () => {
      await deadLetters({ slow: 'order:1', paid: 'order:42' }, ['slow']);
      const releaseSlow = await hold('slow');
      const [running, release] = [latch(), latch()];
      await live.send(['refunded']);
      await live.start(() => (running.open(), release.opened.then(() => Promise.reject(new Error('x')))), {
        consumer: replaying.name,
      });
      await running.opened;
      await replaying.replay('paid');
      await untilLocking(() => replaying.start());

      expect(replaying.ids).toEqual([]);
      release.open();
      await eventually(() => replaying.ids.includes('paid'));
      releaseSlow();
    });

    test('rolls back a live message that began without it and outlasts the notice, so that no update is lost', async () => {
      await orm.em.fork().upsert(Account, { id: 1, balance: 0 });
      await deadLetters({ paid: 'order:42' }, []);
      const jobs = new Jobs({ orm, logger: live.log, notifications: false, unitOfWork: { maxFailures: 0 } });
      const source = { ...replaying.queue.source, keepDeadLetters: true };
      const other = await brokerAt(server.url, live.log).consume(jobs, source as never, addOne);
      const runs: string[] = [];
      const balance = async () => (await orm.em.fork().findOneOrFail(Account, 1)).balance;
      async function addOne({ em }: { em: TestOrm['em'] }, { id }: { id: string }) {
        const account = await em.findOneOrFail(Account, 1);
        if (runs.push(id) === 1) await eventually(async () => (await balance()) === 1, 30_000);
        account.balance++;
      }

      try {
        await live.send(['refunded']);
        await live.consume(addOne, { consumer: replaying.name });
        await eventually(() => runs.length === 1);
        await replaying.replay('paid');

        await eventually(async () => (await replaying.states('message')).refunded === 'processed', 40_000);
        expect([runs, await balance()]).toEqual([['refunded', 'paid', 'refunded'], 2]);
        expect(live.log.troubles).toEqual(['message_not_handled']);
      } finally {
        await other.stop();
      }
    }, 60_000);

    test.each([
      ['warns once if `requestContext` has loaded an entity, which may be stale', false, 1],
      ["doesn't warn if it has used a fork", true, 0],
    ])('%s', async (_, isForked, warnings) => {
      await orm.em.fork().upsert(Account, { id: 1, balance: 0 });
      await deadLetters({ placed: 'order:42', paid: 'order:42' }, undefined, {
        unitOfWork: {
          requestContext: ({ em }, next) => (isForked ? em.fork() : em).findOneOrFail(Account, 1).then(next),
        },
      });
      await replaying.start();

      await replaying.untilNoContent();
      expect(replaying.log.of('replay_may_overlap')).toHaveLength(warnings);
    });

    // MySQL can't limit the wait of one statement.
    (driver === 'mysql' ? () => {} : test)('frees the slot of a message whose key stays locked', async () => {
      await deadLetters({ paid: 'order:42' });
      const release = await hold('paid');
      await live.send(['refunded']);
      await live.send(['other'], 'order:43');
      await live.start(undefined, { consumer: replaying.name, concurrency: 1 });

      await eventually(() => live.ids.includes('other'), 20_000);
      release();
      await eventually(() => live.ids.includes('refunded'));
      expect(live.log.troubles).toEqual([]);
    });

    if (driver === 'postgresql') {
      test("leaves the transaction's `lock_timeout` unchanged", async () => {
        await deadLetters({ paid: 'order:42' });
        const rows: unknown[] = [];
        await replaying.consume(async ({ em }) => void rows.push(...(await em.execute('show lock_timeout'))));

        await replaying.untilNoContent();
        expect(rows).toEqual([{ lock_timeout: '0' }]);
      });

      test('is left out, with a warning, for a handler that sets its isolation level', async () => {
        await deadLetters({ paid: 'order:42' }, ['paid'], { unitOfWork: { maxFailures: 0 } });
        await replaying.consume(
          async ({ em }) => void (await em.execute('set transaction isolation level serializable')),
        );

        await replaying.untilNoContent();
        expect(replaying.log.of('replay_may_overlap')).toMatchObject([{ name: 'order.changed' }]);
      });

      test("is left out, with a warning, if the transaction's role may not insert its row", async () => {
        await deadLetters({ paid: 'order:42' }, ['paid'], { unitOfWork: { maxFailures: 0 } });
        await replaying.sql(`
          create function refuse() returns trigger language plpgsql as 'begin raise insufficient_privilege; end';
          create trigger refuse before insert on durable_inbox_content
            for each row when (new.state = 'unreadable') execute function refuse()
        `);
        await replaying.start();

        await replaying.untilNoContent().finally(() => replaying.sql('drop function refuse cascade'));
        expect(replaying.log.of('replay_may_overlap')).toMatchObject([{ name: 'order.changed' }]);
      });
    }

    test('blocks no statement of other replays in a small table, and leaves no row', async () => {
      const others = ['a', 'b', 'c', 'd', 'e', 'f'];
      await deadLetters({ slow: 'order:1', ...Object.fromEntries(others.map(id => [id, id])) }, ['slow']);
      const release = await hold('slow');
      await replaying.replayAll();
      await replaying.start();

      await eventually(async () => Object.keys(await replaying.states()).length === 1);
      expect(replaying.ids.toSorted()).toEqual(others);
      release();
      await eventually(async () => (await replaying.sql(allRows)).length === 0);
    });
  });
});

const allRows = 'select message_id from durable_inbox_content';

/** Stores a dead letter for each id and key, and requests some replays. */
async function deadLetters(keys: Record<string, string>, requested = Object.keys(keys), options?: Options) {
  [replaying, live] = [await new Billing(server, orm, options).declare(), await new Billing(server, orm).declare()];
  for (const [id, key] of Object.entries(keys)) await replaying.send([id], key);
  await replaying.reject(Object.keys(keys).length);
  for (const id of requested) await replaying.replay(id);
}

async function deadLettersOneAtATime(keys: ReadonlyArray<string | null>, options: object = {}): Promise<void> {
  replaying = live = await new Billing(server, orm).declare(undefined, { max_ack_pending: 1 });
  for (const [index, key] of keys.entries()) await replaying.send([`m-${index}`], key);
  await replaying.reject(keys.length, options);
}

/** Starts a replica, and returns the function that ends its replay of this message. */
async function hold(held: string): Promise<() => void> {
  const [running, release] = [latch(), latch()];
  await replaying.start(id => id === held && (running.open(), release.opened));
  await running.opened;

  return release.open;
}

async function untilLocking(start: () => Promise<unknown>): Promise<void> {
  statements.length = 0;
  await start();
  await eventually(() => statements.some(text => /insert into \S*content.*source = /s.test(text)));
}
