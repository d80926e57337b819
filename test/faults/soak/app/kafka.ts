import { setTimeout as delay } from 'node:timers/promises';
import * as library from '../../../../src/index.ts';
import { kafka } from '../../../../src/transports/kafka/index.ts';
import type { brokerAt } from '../../../brokers/programs/broker-at.ts';
import { count, record, type Em } from './ledger.ts';
import { effectOf, type Member } from './shared-transactions.ts';
import { chance, customerIds, destination, oneOf, type Shop } from './shop.ts';

const name = 'sequenced';
const messagesPerRequest = 3;
/** Kills aim at these callbacks, and hit about every second try. Without a limit, some messages would be dead-lettered. */
const maxExposedFailures = 3;
/** With the default of 20 s, the group would always be waiting for a killed member, and no new one would get a partition. */
const config = { 'session.timeout.ms': 3000, 'heartbeat.interval.ms': 500 };

export function kafkaAt(url: string, logger: library.Logger): ReturnType<typeof brokerAt> {
  const broker = kafka({ connection: { 'bootstrap.servers': new URL(url).host }, logger });

  return {
    transport: broker,
    consume: (jobs, handle) => broker.consume(jobs, { group: destination, topics: [destination], config }, handle),
  };
}

/** Numbered messages whose keys last for the whole run, so that each key's order must survive many owners of its partition. */
export function sequences({ jobs, fork }: Shop, onCallback: (phase: 'began' | 'ended') => void) {
  const definition = library.defineMessage<Member>()({ name, key: ({ key }) => key });

  return {
    messageHandler: library.messageHandler(definition, async ({ em }, { id, payload }) => {
      if (await isSpared(em as Em, id)) return void (await record(em as Em, 'booked', effectOf(name, payload)));

      onCallback('began');
      await book(em as Em, payload).finally(() => onCallback('ended'));
    }),

    serve: () =>
      fork().transactional(async em => {
        const key = oneOf(customerIds);
        await em.execute('update account set entries = entries + ? where id = ?', [messagesPerRequest, key]);
        const [account] = await em.execute<Array<{ entries: number }>>('select entries from account where id = ?', [
          key,
        ]);

        for (let position = account!.entries - messagesPerRequest; position < account!.entries; position++) {
          await record(em, 'expected', effectOf(name, { key, position }));
          await jobs.outbox.add(em, definition.create({ key, position }), { destination });
        }
      }),
  };
}

async function isSpared(em: Em, id: string): Promise<boolean> {
  const receipt = `durable_inbox_message where consumer = '${destination}' and message_id = '${id}'`;
  return (await count(em, `${receipt} and failure_count >= ${maxExposedFailures}`)) > 0;
}

/** Fails after its write, so that a missing rollback doubles the effect. */
async function book(em: Em, member: Member): Promise<void> {
  await record(em, 'booked', effectOf(name, member));
  // A kill can strike meanwhile.
  await delay(Math.random() * 2000);
  if (chance(0.02)) throw new Error('a planned failure');
}
