import { setTimeout as delay } from 'node:timers/promises';
import * as library from '../../../src/index.ts';
import { count, record, type Em } from './ledger.ts';
import { effectOf, type Member } from './shared-transactions.ts';
import { chance, destination, type Shop } from './shop.ts';

/** The application is also bundled with earlier releases, which refuse `keepDeadLetters` and lack its table. */
export const hasDeadLetters = 'InboxContent' in library;

const name = 'replayed';
const keysPerBurst = 2;
const positions = [0, 1, 2];

/** The part of the application whose messages are dead-lettered until the operator has repaired their key. */
export function deadLetters({ jobs, fork }: Shop) {
  const definition = library.defineMessage<Member>()({ name, key: ({ key }) => key });

  return {
    messageHandler: library.messageBatchHandler(definition, {}, async ({ em }, messages) => {
      for (const { payload } of messages) await book(em as Em, payload);
    }),

    burst: (request: string) =>
      fork().transactional(async em => {
        const members = positions.flatMap(position =>
          Array.from({ length: keysPerBurst }, (_, n) => ({ key: `${request}:${n}`, position })),
        );

        await record(em, 'expected', ...members.map(member => effectOf(name, member)));
        for (const member of members) {
          const id = effectOf(name, member).join(':');
          await jobs.outbox.add(em, definition.create(member, { id }), { destination });
        }
      }),

    /** A key waits until all its messages are stored, because a replay can order only those. */
    replay: async () => {
      const { messages } = await jobs.inbox.list({ names: [name] }, { limit: 200 });
      const storedKeys = messages.flatMap(({ stored }) => stored?.key ?? []);
      const keys: string[] = [];

      for (const key of new Set(storedKeys)) {
        const isComplete = storedKeys.filter(each => each === key).length === positions.length;
        if (isComplete) await record(fork(), 'observed', ['repair', key]);
        if (await isRepaired(fork(), key)) keys.push(key);
      }
      if (keys.length > 0) await jobs.inbox.replayAll({ keys }, { limit: 'all', actor: 'operator' });
    },
  };
}

export function isPlannedDeadLetter(messageId: unknown): boolean {
  return String(messageId).startsWith(`${name}:`);
}

/** Fails after its write, so that a missing rollback doubles the effect. */
async function book(em: Em, member: Member): Promise<void> {
  await record(em, 'booked', effectOf(name, member));
  if (!(await isRepaired(em, member.key))) throw new library.PermanentError('a planned dead letter');

  // A kill can strike meanwhile.
  await delay(Math.random() * 500);
  if (chance(0.05)) throw new Error('a planned failure');
}

async function isRepaired(em: Em, key: string): Promise<boolean> {
  return (await count(em, `ledger where kind = 'repair' and subject = '${key}'`)) > 0;
}
