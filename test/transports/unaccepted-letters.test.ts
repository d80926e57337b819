import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { z } from 'zod';
import { defineMessage, jobEntities, Jobs, messageHandler } from '../../src/index.ts';
import { UnacceptedLetters } from '../../src/transports/held/unaccepted-letters.ts';
import { inboxAccess, type DeadLetterAccess, type InboxAccess } from '../../src/unit-of-work/broker-call.ts';
import { Log } from '../executor/support/log.ts';
import { createOrm, drivers, dropOrm, type TestOrm } from '../support/orm.ts';

const refusing = messageHandler(defineMessage({ name: 'paid', schema: z.never(), key: null }), () => {});
let orm: TestOrm;
let jobs: Jobs<TestOrm['em']>;
let store: DeadLetterAccess;
let consumer: string;
let [count, offsetMs] = [0, 0];

describe.each(drivers)('the search for accepted letters with %s', driver => {
  beforeAll(async () => void (orm = await createOrm(driver, jobEntities)));
  beforeEach(() => {
    const now = performance.now.bind(performance);
    jest.spyOn(performance, 'now').mockImplementation(() => now() + offsetMs);
    const clock = { now: () => (Date.now() + offsetMs) * 1000 };
    jobs = new Jobs({ orm, clock, logger: new Log(), notifications: false });
    consumer = `billing-${++count}`;
    store = (Reflect.get(jobs.unitOfWork, inboxAccess) as InboxAccess).deadLettersOf(consumer, { addresses: ['own'] });
  });
  afterEach(() => void jest.restoreAllMocks());
  afterAll(() => dropOrm(orm));

  test('reads an old letter that nobody accepts once, and again after a restart', async () => {
    await refuse('old');
    offsetMs += 61_000;
    const examined: string[] = [];
    const letters = new UnacceptedLetters(store, ({ message }) => (examined.push(message.id), false));

    await letters.request(5);
    await refuse('new');
    await letters.request(5);
    letters.restart();
    await letters.request(5);

    expect(examined).toEqual(['old', 'new', 'new', 'old']);
  });

  test('requests no more than the limit at once, and no letter of another source', async () => {
    for (const id of ['a', 'b', 'c']) await refuse(id);
    await refuse('d', 'foreign');
    const letters = new UnacceptedLetters(store, () => true);

    expect([await requested(letters, 2), await requested(letters, 2)]).toEqual([['b', 'c'], ['a']]);
  });

  test('leaves a letter to the owner of its partition, until the partition is assigned here', async () => {
    await refuse('a');
    offsetMs += 61_000;
    const owned: string[] = [];
    const inbox = Reflect.get(jobs.unitOfWork, inboxAccess) as InboxAccess;
    const member = inbox.deadLettersOf(consumer, { addresses: ['own'], ownPartition: () => owned[0] });
    const letters = new UnacceptedLetters(member, () => true);
    expect(await requested(letters, 5)).toEqual([]);

    owned.push('0');
    letters.restart();
    expect(await requested(letters, 5)).toEqual(['a']);
  });

  test('waits ever longer with a letter that an older replica claims and refuses again', async () => {
    await refuse('a');
    const letters = new UnacceptedLetters(store, () => true);
    const seconds: number[] = [];

    for (let second = 0; second <= 500; second += 10, offsetMs += 10_000) {
      if ((await requested(letters, 5)).length === 0) continue;

      seconds.push(second);
      await store.claim(['a']);
      await jobs.unitOfWork.consume(messageOf('a'), consumer, refusing);
      await store.abandon('a', { freesKey: false, isFirst: false });
    }

    expect(seconds).toEqual([0, 10, 30, 110, 430]);
  });
});

function messageOf(id: string) {
  return { id, name: 'paid', version: '1', content: '{}' };
}

async function refuse(id: string, source = 'own'): Promise<void> {
  const message = messageOf(id);
  const place = { source, position: undefined, sentAt: undefined, arrivedAt: 1, isRedelivery: false };
  await jobs.unitOfWork.consume(message, consumer, refusing);
  await store.store(
    { message, key: null, isOrdered: false, copy: { fields: {}, body: Buffer.alloc(0) }, ...place },
    'failed',
  );
}

async function requested(letters: UnacceptedLetters, limit: number): Promise<string[]> {
  return (await letters.request(limit)).map(({ message }) => message.id).sort();
}
