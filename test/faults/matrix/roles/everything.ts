import { setTimeout as delay } from 'node:timers/promises';
import { kafka, rabbitmqQuorum } from '../brokers/brokers.ts';
import type { App, Flaw, ItemState, QueueBroker, Role, Service } from '../contracts.ts';
import type { Cell } from '../harness/cell.ts';
import {
  acknowledgedCommits,
  breakBroker,
  consumerOn,
  consumerStopLimit,
  dependsOnDatabase,
  maxMessageLag,
  numberOf,
  together,
} from '../harness/messaging.ts';
import { definitionsOf, role as executor } from './executor.ts';

/**
 * An executor, a relay and a consumer of one `Jobs`, on MikroORM's default pool. An item is an outbox message, whose callback stages
 * a job, whose handler writes the effect. A flawed item is a job from the start. A slow one is both, so that callbacks and handlers
 * compete for connections.
 */
export const roles = [
  everythingOn(rabbitmqQuorum, 'everything in one process'),
  everythingOn(kafka, 'everything in one process with Kafka'),
];

function everythingOn(broker: QueueBroker, name: string): Role {
  return {
    ...executor,
    name,
    // The budget lets fewer handlers and callbacks run than each part would alone.
    latency: 120,
    alarmDelay: maxMessageLag,
    stopLimit: consumerStopLimit,
    exemptions: { ...executor.exemptions, 'failover that loses the last commits': acknowledgedCommits },
    exemptionOn: (database, fault) => {
      if (broker === kafka && database.name !== 'postgresql') return "the broker doesn't matter; it runs with RabbitMQ";
      return database.name === 'sqlite' && !dependsOnDatabase(fault)
        ? "the database doesn't matter; it runs on PostgreSQL"
        : null;
    },
    broker,
    breakBroker: async (cell, outage) => {
      // Time doesn't stand still for Kafka, so the deletion would take records that are sent, but not yet consumed.
      if (broker === kafka && outage === 'queue deleted') {
        await cell.until('Progress: the first items', 240, async () => (await cell.itemsIn('pending')).length === 0);
      }
      return breakBroker(cell, outage);
    },
    create: app => create(app, broker),

    add: async (cell, ids, flaw) => {
      if (flaw !== null) await executor.add(cell, ids, flaw);
      // A slow callback would hold SQLite's write lock.
      if (flaw === null || (flaw === 'slow' && !cell.database.hasSingleWriter)) await addMessages(cell, ids, flaw);
    },

    states: async cell => {
      const messages = await cell.sql<{ id: string; state: string | null }>(
        'select o.id, i.state from durable_outbox_message o left join durable_inbox_message i on i.message_id = o.id',
      );
      const unprocessed = messages.filter(({ state }) => state !== 'processed');

      return new Map<string, ItemState>([
        ...(await executor.states(cell)),
        ...unprocessed.map(({ id, state }) => [id, state === 'dead_lettered' ? 'failed' : 'pending'] as const),
      ]);
    },
  };
}

async function create(app: App, broker: QueueBroker): Promise<Service> {
  const { work } = definitionsOf(app.library);
  const client = await broker.connect(app);
  const consumer = consumerOn(app, client, async (unit, { id, name, content }) => {
    if (name === 'wait') return delay(Number(content) * 1000, undefined, { signal: unit.signal });

    const onInterrupt = numberOf(id) % 2 === 0 ? 'requeue' : 'hold';
    await unit.stage(work.create({ flaw: null, seconds: Number(content) }, { id, onInterrupt }));
  });

  return together([await executor.create(app), app.jobs.relay({ transport: client }), consumer]);
}

async function addMessages(cell: Cell, ids: readonly string[], flaw: Flaw | null): Promise<void> {
  const slow = { name: 'wait', content: '150' };

  await cell.jobs.unitOfWork.execute(async ({ outbox }) => {
    for (const id of ids) {
      const message = flaw === 'slow' ? slow : { name: 'stage', content: String(2 + (numberOf(id) % 3)) };
      outbox.add({ id, version: '1', ...message }, { destination: cell.receiver!.name });
    }
  });
}
