import { MikroORM } from '@mikro-orm/postgresql';
import { inFreshDatabase, settleDown } from '../database/databases.mjs';
import { insertMessages } from '../growth/outgoing-messages.mjs';

const logger = { info: () => {}, warn: () => {}, error: console.error };

/** Calls `work` with a `Jobs` on a fresh database whose outbox contains `crowds`. */
export async function withOutbox(server, { Jobs, jobEntities }, crowds, work) {
  return inFreshDatabase(server.url, 'relay', async url => {
    const orm = await MikroORM.init({ clientUrl: url, entities: jobEntities });
    await orm.schema.create();
    for (const [index, { isHeld, isWaiting, ...crowd }] of crowds.entries()) {
      await insertMessages(orm.em, { prefix: `${index}-`, ...crowd });
      if (isHeld) {
        await orm.em.execute(
          `update durable_outbox_message set state = 'review', stop_code = 'refused' where id = '${index}-1'`,
        );
      }
      if (isWaiting) {
        await orm.em.execute(
          `update durable_outbox_message set failure_count = 8, send_count = 8, next_send_at = ? where id like '${index}-%'`,
          [(Date.now() + 3_600_000) * 1000],
        );
      }
    }
    await settleDown(server.url, 'relay');

    try {
      return await work(new Jobs({ orm, logger }));
    } finally {
      await orm.close();
    }
  });
}

/** Messages per second that a relay sends to `transport`, over the first `count`. */
export async function relayRate(jobs, count, transport = { publish: async () => {} }) {
  const sent = countdown(count);
  const relay = jobs.relay({
    transport: {
      publish: async (messages, ...rest) => {
        const answers = await transport.publish(messages, ...rest);
        sent.add(messages.length);
        return answers;
      },
    },
  });

  await relay.start();
  const rate = await sent.rate;
  await relay.stop();
  return rate;
}

/** Messages per second that a consumer with an empty callback handles, each with its inbox receipt. */
export async function consumerRate(jobs, count, { transport, source }, onMessage = () => {}) {
  const handled = countdown(count);
  const consumer = await transport.consume(jobs, source, async () => onMessage(handled.add(1)));

  const rate = await handled.rate;
  await consumer.stop();
  return rate;
}

function countdown(total) {
  const startedAt = performance.now();
  const { promise: rate, resolve } = Promise.withResolvers();
  let count = 0;

  return {
    rate,
    add: more => {
      count += more;
      if (count >= total) resolve(count / ((performance.now() - startedAt) / 1000));
      return count;
    },
  };
}
