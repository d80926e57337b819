import type { OutgoingMessage, Transport } from '../../../../src/index.ts';
import { bullmq, kafka, nats, rabbitmqClassic, webhook } from '../brokers/brokers.ts';
import type { App, Broker, Database, Fault, Flaw, ItemState, Role } from '../contracts.ts';
import type { Cell } from '../harness/cell.ts';
import { breakBroker, dependsOnDatabase, maxMessageLag, numberOf, overtakers } from '../harness/messaging.ts';

const capacity = 500;
/** A message with one of these flaws is addressed to a destination of that name, until it is repaired. */
const lastingFlaws: readonly Flaw[] = ['throws', 'hangs', 'kills', 'rejected', 'unwritable'];
const oneCall = 'the relay cuts every call of its transport at `timeout`, a quarter of its lease';

/** An item is an outbox message. It is done when it is marked as sent. */
export const roles = [
  relayTo(rabbitmqClassic, 'RabbitMQ', { oversized: /max size|too large/i, rejected: /No queue is bound/ }),
  relayTo(nats, 'NATS', { oversized: /too large/, rejected: /No stream matches/ }),
  relayTo(bullmq, 'BullMQ', { oversized: null }),
  relayTo(webhook, 'webhooks', { oversized: null, rejected: /404/ }),
  relayTo(kafka, 'Kafka', { oversized: /too large/, rejected: kafka.causes['queue deleted']! }),
  writingRelayTo(rabbitmqClassic, 'RabbitMQ'),
  writingRelayTo(nats, 'NATS'),
  writingRelayTo(kafka, 'Kafka'),
];

function relayTo(broker: Broker, name: string, refusals: Role['flaws']): Role {
  return {
    name: `relay to ${name}`,
    capacity,
    concurrency: 1,
    latency: 30,
    write: { verb: 'update', table: 'durable_outbox_message' },
    hasCheckpoint: true,
    flaws: {
      throws: /the transport is broken/,
      hangs: /did not respond/,
      kills: /messages_recovered/,
      edited: /damaged/,
      ...refusals,
    },
    lastingFlaws,
    signs: {
      takeover: /messages_recovered/,
      leaseLost: /relay_lease_expired/,
      blocked: /relay_lease_expired/,
      silence: /The database did not respond/,
    },
    alarmDelay: maxMessageLag,
    exemptions: {
      'many items kill the process': 'a message has no `onInterrupt`, so each one is like the one of its own row',
      'many items hang without a timeout': oneCall,
      'callbacks take longer than the lease': oneCall,
      ...(broker === bullmq && { 'broker queue deleted': 'BullMQ creates a queue with its first job' }),
    },
    exemptionOn: (database, fault) => exemptionOn(broker, database, fault),
    broker,
    breakBroker: async (cell, outage) => {
      const deletesTopic = broker === kafka && outage === 'queue deleted';
      // Time doesn't stand still for Kafka, so a send could land between the reading and the deletion.
      if (deletesTopic) {
        await cell.until('Progress: the first sends', 120, async () => (await cell.itemsIn('pending')).length === 0);
      }
      // What a deleted queue had received was delivered.
      await cell.receiver!.received();
      const { cause, restore } = await breakBroker(cell, outage);
      // The client takes a moment to find the topic again. A message that fails meanwhile can back off for 384 s.
      const restoreTopic = async () => {
        await restore();
        await cell.pass(30);
      };
      return { cause, restore: deletesTopic ? restoreTopic : restore };
    },

    create: async app => app.jobs.relay({ transport: withFlaws(app, await broker.connect(app)) }),
    add,
    repair: async cell => {
      await cell.sql(
        `update durable_outbox_message
         set destination = ?, next_send_at = case when state = 'pending' then created_at else next_send_at end
         where id like 'bad-%'`,
        [cell.receiver!.name],
      );
    },
    states,
    audit,
  };
}

function writingRelayTo(broker: Broker, name: string): Role {
  const write = ({ destination, document }: OutgoingMessage) => {
    if (destination === 'unwritable') throw new Error('no format');
    return { body: Buffer.from(document) };
  };

  return {
    ...relayTo(broker, `${name} with write`, { unwritable: /`write` option threw Error: no format/ }),
    isSampled: false,
    exemptionOn: (database, { flaw }) =>
      flaw === 'unwritable' && database.name === 'postgresql'
        ? null
        : 'it runs only under a failing `write`, on PostgreSQL',
    create: async app => app.jobs.relay({ transport: await broker.connect(app, { write }) }),
  };
}

/** A fault that never reaches the transport runs with one of them. */
function exemptionOn(broker: Broker, database: Database, fault: Fault): string | null {
  if (database.name === 'sqlite' && !dependsOnDatabase(fault)) {
    return "the database doesn't matter; it runs on PostgreSQL";
  }

  const reachesTransport = /^broker|^a batch|^a backlog|rejected|oversized|SIGKILL|SIGTERM|^0\.2\.0/.test(fault.name);
  const isRun = broker === nats || (reachesTransport && database.name === 'postgresql');
  return isRun ? null : "the transport doesn't matter; it runs with NATS";
}

/** One flawed message breaks the whole call, like a bug in a transport. */
function withFlaws(app: App, transport: Transport): Transport {
  return {
    close: async () => transport.close?.(),
    publish: async (messages, signal) => {
      const has = (flaw: Flaw) => messages.some(({ destination }) => destination === flaw);
      if (has('throws')) throw new Error('the transport is broken');
      if (has('kills')) process.kill(process.pid, 'SIGKILL');
      if (has('hangs')) await app.hang();

      signal.throwIfAborted();
      const answers = await transport.publish(messages, signal);
      // The receiver has the batch, and the database doesn't know that yet.
      app.checkpoint();
      return answers;
    },
  };
}

async function add(cell: Cell, ids: readonly string[], flaw: Flaw | null): Promise<void> {
  const destination = flaw !== null && lastingFlaws.includes(flaw) ? flaw : cell.receiver!.name;
  const content = 'x'.repeat(flaw === 'oversized' ? (cell.role.broker!.maxBytes ?? 1024 ** 2) : 1);
  await cell.jobs.unitOfWork.execute(async ({ outbox }) => {
    ids.forEach(id => outbox.add({ id, name: 'work', version: '1', content }, { destination, key: keyOf(cell, id) }));
  });

  if (flaw === 'edited') {
    await cell.sql(`update durable_outbox_message set document = '{not json' where id like 'bad-%'`);
  }
}

function keyOf(cell: Cell, id: string): string | null {
  if (cell.placements.has(id)) return cell.placements.get(id)!.key;

  return id.startsWith('good-') && numberOf(id) % 101 === 100 ? `key-${numberOf(id) % 2}` : null;
}

const itemStates: Record<string, ItemState> = { sent: 'done', review: 'failed' };

async function states(cell: Cell): Promise<Map<string, ItemState>> {
  const messages = await cell.sql<{ id: string; state: string }>('select id, state from durable_outbox_message');

  return new Map(messages.map(({ id, state }) => [id, itemStates[state] ?? 'pending']));
}

async function audit(cell: Cell): Promise<string[]> {
  const received = await cell.receiver!.received();
  const distinct = new Set(received);
  const duplicates = received.length - distinct.size;

  return [
    ...(await cell.itemsIn('done')).filter(id => !distinct.has(id)).map(id => `${id} is sent, but never arrived`),
    ...overtakers(received, id => keyOf(cell, id)).map(id => `${id} overtook an earlier message of its key`),
    ...(duplicates > 2 * capacity ? [`${duplicates} duplicates are more than two batches`] : []),
  ];
}
