import { setTimeout as delay } from 'node:timers/promises';
import * as library from '../../../../src/index.ts';
import { record, unbooked, type Effect, type Em } from './ledger.ts';
import { chance, destination, requeue, type Shop } from './shop.ts';

/** A job or a message. Its subject in the ledger is `<key>/<position>`. */
export interface Member {
  readonly key: string;
  readonly position: number;
}

const keysPerBurst = 4;
const positions = [0, 1, 2];

/** The part of the application that handles several jobs or messages in one transaction. */
export function sharedTransactions({ jobs, fork, hasBroker }: Shop) {
  const { defineJob, defineMessage, messageBatchHandler, transactionalBatch } = library;
  const key = (member: Member) => member.key;
  const definitions = [
    defineJob<Member>()({ name: 'batched.job', ...requeue }),
    defineJob<Member>()({ name: 'batched.ordered', limit: { key, ordered: true }, ...requeue }),
  ];
  const relayed = defineMessage<Member>()({ name: 'batched.relayed', key });
  const polled = defineMessage<Member>()({ name: 'batched.polled', key });
  const handlerOf = (definition: typeof relayed) =>
    messageBatchHandler(definition, {}, ({ em }, messages) => bookAll(em as Em, messages));

  return {
    handlers: definitions.map(definition => jobs.handler(definition, transactionalBatch<Member, Em>({}, bookAll))),
    messageHandler: handlerOf(relayed),

    /** Enqueues enough at once for batches to form. */
    burst: (request: string) =>
      fork().transactional(async em => {
        const members = positions.flatMap(position =>
          Array.from({ length: keysPerBurst }, (_, n) => ({ key: `${request}:${n}`, position })),
        );
        const kinds = [...definitions, polled, ...(hasBroker ? [relayed] : [])].map(({ name }) => name);

        await record(em, 'expected', ...kinds.flatMap(kind => members.map(member => effectOf(kind, member))));
        await jobs.stage(
          em,
          definitions.flatMap(definition => members.map(member => definition.create(member))),
        );
        for (const member of hasBroker ? members : []) {
          await jobs.outbox.add(em, relayed.create(member), { destination });
        }
      }),

    /** Reads the ledger as a log of messages. Processes that poll at the same time get the same ones. */
    poll: async () => {
      const rows = await fork().execute<Array<{ subject: string }>>(
        `select subject from ${unbooked(polled.name)} order by seq limit 200`,
      );
      const messages = rows.map(({ subject }) => polled.create(memberOf(subject), { id: subject }));

      await jobs.unitOfWork.consumeBatch(messages, 'poller', handlerOf(polled), { key: ({ id }) => memberOf(id).key });
    },
  };
}

/** Fails after its writes, so that a missing rollback doubles the effects. */
async function bookAll(em: Em, batch: ReadonlyArray<{ name: string; payload: Member }>): Promise<void> {
  await record(em, 'booked', ...batch.map(({ name, payload }) => effectOf(name, payload)));
  if (batch.length > 1) {
    await record(em, 'observed', [batch[0]!.name, '', batch.length]);
    // A kill can strike meanwhile.
    await delay(Math.random() * 200);
  }
  if (batch.some(() => chance(0.02))) throw new Error('a planned failure');
}

export function effectOf(kind: string, { key, position }: Member): Effect {
  return [kind, `${key}/${position}`];
}

export function memberOf(subject: string): Member {
  const [key, position] = subject.split('/');
  return { key: key!, position: Number(position) };
}
