import { afterEach, describe, expect, test } from '@jest/globals';
import type { Message } from '../../src/core/messages/message.ts';
import { jobEntities, Jobs, PermanentError, SnoozeError } from '../../src/index.ts';
import { sql } from '../../src/adapter/sql/statement.ts';
import { BrokerInbox } from '../../src/unit-of-work/broker-inbox.ts';
import type { Unit } from '../../src/unit-of-work/unit.ts';
import { Log } from '../executor/support/log.ts';
import { createOrm, dropOrm, type TestOrm } from '../support/orm.ts';
import { Random } from '../support/property.ts';
import { Connections, emptyTables, query } from './simulation/database.ts';
import { defaultSetup } from './simulation/setup.ts';
import { unitOfWorkOn, type Transaction } from './simulation/unit-of-work.ts';

type Em = TestOrm['em'];

const options = { consumer: 'billing', stopping: new AbortController().signal, concurrency: null };
const takeOver = sql`update durable_inbox_message set token = '00000000-0000-4000-8000-000000000000'`;
const messages = ['a', 'b'].map((id): Message => ({ id, name: 'order.changed', version: '1', content: id }));
const members = messages.map(message => ({ message }));
const batching = { size: 2, splitAfterMs: 60_000, groupOf: undefined };
let orm: TestOrm | undefined;

afterEach(async () => {
  if (orm) await dropOrm(orm);
  orm = undefined;
});

async function real() {
  const { em } = (orm = await createOrm('sqlite', jobEntities));
  await em.execute('create table effect (n integer)');

  return {
    inbox: new BrokerInbox<Em>(new Jobs({ orm, logger: new Log() }), options),
    write: async (unit: Unit<Em>) => void (await unit.em.execute('insert into effect values (1)')),
    loseLease: async (unit: Unit<Em>) => void (await unit.em.execute(takeOver.sql)),
    effects: async () => (await em.execute('select * from effect')).length,
  };
}

async function model(): ReturnType<typeof real> {
  emptyTables();
  const connections = new Connections({ reach: () => 'up', async sleep() {}, onStatement() {} }, new Random(0));
  let effects = 0;

  return {
    inbox: new BrokerInbox<Em>({ unitOfWork: unitOfWorkOn(connections, defaultSetup, new Log()) }, options),
    write: async (unit: Transaction) => void (unit.onCommit = () => effects++),
    loseLease: async () => void query(takeOver),
    effects: async () => effects,
  };
}

describe.each([
  { title: 'of `Jobs`', open: real },
  { title: 'of the simulation', open: model },
])('a transaction $title', ({ open }) => {
  test('commits its writes with the receipt', async () => {
    const { inbox, write, effects } = await open();

    expect(await inbox.attempt(messages[0]!, write)).toMatchObject({ outcome: 'processed' });
    expect(await inbox.attempt(messages[0]!, write)).toMatchObject({ outcome: 'already_processed' });
    expect(await effects()).toBe(1);
  });

  test.each([
    { outcome: 'failed', error: new Error('x') },
    { outcome: 'snoozed', error: new SnoozeError('1m') },
    { outcome: 'dead_lettered', error: new PermanentError('x') },
  ])('is rolled back for a message that is $outcome', async ({ outcome, error }) => {
    const { inbox, write, effects } = await open();
    const result = await inbox.attempt(messages[0]!, unit => write(unit).then(() => Promise.reject(error)));

    expect([result.outcome, await effects()]).toEqual([outcome, 0]);
  });

  test('is rolled back without its fencing token', async () => {
    const { inbox, write, loseLease, effects } = await open();
    const result = await inbox.attempt(messages[0]!, unit => write(unit).then(() => loseLease(unit)));

    expect([result.outcome, await effects()]).toEqual(['lost', 0]);
  });

  test('commits a batch with all its receipts', async () => {
    const { inbox, write, effects } = await open();

    expect(await inbox.attemptBatch(members, batching, write)).toMatchObject([{ reply: 'ack' }, { reply: 'ack' }]);
    expect(await inbox.attempt(messages[1]!, write)).toMatchObject({ outcome: 'already_processed' });
    expect(await effects()).toBe(1);
  });

  test('is aborted after `splitAfter`, and frees its members', async () => {
    const { inbox, write, effects } = await open();
    const untilAborted = async (unit: Unit<Em>) => {
      await Promise.all([write(unit), new Promise(resolve => unit.signal.addEventListener('abort', resolve))]);
    };

    const results = await inbox.attemptBatch(members, { ...batching, splitAfterMs: 50 }, untilAborted);

    expect([results, await effects()]).toEqual([[undefined, undefined], 0]);
    expect(await inbox.attempt(messages[1]!, write)).toMatchObject({ outcome: 'processed' });
  });
});
