import { setTimeout as delay } from 'node:timers/promises';
import * as library from '../../../../src/index.ts';
import { count, record, type Em, type Entry, type EntryType } from './ledger.ts';
import { effectOf, memberOf, type Member } from './shared-transactions.ts';
import { chance, destination, type Shop } from './shop.ts';

const name = 'replayed';
const liveName = 'live';
const keysPerBurst = 2;
const positions = [0, 1, 2];

/**
 * The part of the application whose messages are dead-lettered until the operator has repaired their key. Their replays
 * and the live messages of that key all add to one balance, which only the order of the key protects.
 */
export function deadLetters({ jobs, fork }: Shop, onReplay: (subject: string) => void) {
  const definition = library.defineMessage<Member>()({ name, key: ({ key }) => key });
  const live = library.defineMessage<Member>()({ name: liveName, key: ({ key }) => key });
  const sendingKeys = new Set<string>();

  return {
    messageHandlers: [
      library.messageBatchHandler(definition, {}, async ({ em }, messages) => {
        for (const { payload } of messages) await bookDeadLetter(em as Em, payload, onReplay);
      }),
      library.messageHandler(live, ({ em }, { payload }) => deposit(em as Em, liveName, payload, () => delay(100))),
    ],

    burst: (request: string) =>
      fork().transactional(async em => {
        const keys = Array.from({ length: keysPerBurst }, (_, n) => `${request}:${n}`);
        const members = positions.flatMap(position => keys.map(key => ({ key, position })));

        await em.execute(`insert into balance (id, total) values ${keys.map(() => '(?, 0)').join()}`, keys);
        await record(em, 'expected', ...members.map(member => effectOf(name, member)));
        for (const member of members) {
          const id = effectOf(name, member).join(':');
          await jobs.outbox.add(em, definition.create(member, { id }), { destination });
        }
      }),

    /**
     * A key waits until all its messages are stored, because a replay can order only those. A letter holds its key if a kill has
     * struck before it was stored, and the later messages then wait behind it instead.
     */
    replay: async () => {
      const { messages } = await jobs.inbox.list({ names: [name] }, { limit: 200 });
      const storedKeys = messages.flatMap(({ stored }) => stored?.key ?? []);
      const keys: string[] = [];

      for (const key of new Set(storedKeys)) {
        const isComplete = storedKeys.filter(each => each === key).length === positions.length;
        const isHeld = messages.some(({ stored }) => stored?.key === key && stored.holdsKey);
        if (isComplete || isHeld) await record(fork(), 'observed', ['repair', key]);
        if (await isRepaired(fork(), key)) keys.push(key);
      }
      if (keys.length > 0) await jobs.inbox.replayAll({ keys }, { limit: 'all', actor: 'operator', outOfOrder: true });
    },

    /**
     * Sends a live message with the key of a running replay, unless that key still has one, as `replayCounts()`
     * assumes. Only one process may call it.
     */
    sendLive: async (subject: string) => {
      const member = memberOf(subject);
      if (sendingKeys.has(member.key)) return;

      sendingKeys.add(member.key);
      await fork()
        .transactional(async em => {
          if (!(await maySend(em, member))) return;
          await record(em, 'expected', effectOf(liveName, member));
          await jobs.outbox.add(em, live.create(member), { destination });
        })
        .finally(() => sendingKeys.delete(member.key));
    },
  };
}

export async function createBalances(em: Em): Promise<void> {
  await em.execute('create table balance (id varchar(64) primary key, total integer)');
}

export function isPlannedDeadLetter(messageId: unknown): boolean {
  return String(messageId).startsWith(`${name}:`);
}

/** Fails after its write, so that a missing rollback doubles the effect. */
async function bookDeadLetter(em: Em, member: Member, onReplay: (subject: string) => void): Promise<void> {
  if (!(await isRepaired(em, member.key))) {
    await record(em, 'booked', effectOf(name, member));
    throw new library.PermanentError('a planned dead letter');
  }

  await deposit(em, name, member, () => {
    onReplay(effectOf(name, member)[1]);
    // The live message arrives meanwhile.
    return delay(Math.random() * 1000);
  });
}

/** Reads, adds and writes without a lock, so that two calls at once lose an update. */
async function deposit(em: Em, kind: string, member: Member, meanwhile: () => Promise<void>): Promise<void> {
  const [balance] = await em.execute<Array<{ total: number }>>('select total from balance where id = ?', [member.key]);
  await meanwhile();
  await em.execute('update balance set total = ? where id = ?', [balance!.total + 1, member.key]);

  await record(em, 'booked', effectOf(kind, member));
  if (chance(0.05)) throw new Error('a planned failure');
}

/** Whether this live message is new, and all others of its key are booked. */
async function maySend(em: Em, { key, position }: Member): Promise<boolean> {
  const subjects = positions.map(each => effectOf(liveName, { key, position: each })[1]);
  const entries = await em.execute<Array<Pick<Entry, 'type' | 'subject'>>>(
    'select type, subject from ledger where kind = ? and subject in (?)',
    [liveName, subjects],
  );
  const total = (type: EntryType) => entries.filter(entry => entry.type === type).length;

  return total('expected') === total('booked') && !entries.some(({ subject }) => subject === subjects[position]);
}

async function isRepaired(em: Em, key: string): Promise<boolean> {
  return (await count(em, `ledger where kind = 'repair' and subject = '${key}'`)) > 0;
}
