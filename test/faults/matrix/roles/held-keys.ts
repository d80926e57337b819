import { setTimeout as delay } from 'node:timers/promises';
import type { TestOrm } from '../../../support/orm.ts';
import { kafka, nats, rabbitmqClassic, rabbitmqQuorum } from '../brokers/brokers.ts';
import { partitionCount } from '../brokers/kafka-pace.ts';
import type { App, QueueBroker, Role, Service } from '../contracts.ts';
import { accountOf, isOfHeldKey } from '../harness/accounts.ts';
import { batching } from '../harness/batches.ts';
import type { Cell } from '../harness/cell.ts';
import { consumerOn, overtakers, together } from '../harness/messaging.ts';
import { auditEffects, consumerOf, publish, type Content } from './consumer.ts';
import { statesOf } from './dead-letters.ts';
import { role as executor } from './executor.ts';

interface Setup {
  readonly broker: QueueBroker;
  readonly hasBatches?: boolean;
}

/** Longer than a worker's turn, so that the callbacks of different replicas can overlap. */
const workMs = 1500;

/**
 * Replicas on a queue without any setup for order. An item is a deposit, whose callback reads its account's balance, adds to
 * it and writes it, without a lock of its own.
 */
export const roles = [
  ...[rabbitmqClassic, rabbitmqQuorum, nats, kafka].map(broker => ({ broker })),
  ...[rabbitmqQuorum, nats, kafka].map(broker => ({ broker, hasBatches: true })),
].map(replicasOf);

function replicasOf(setup: Setup): Role {
  const consumer = consumerOf(setup.broker);

  return {
    ...consumer,
    name: `held keys of ${setup.broker.name}${setup.hasBatches ? ' with batches' : ''}`,
    isSampled: false,
    hasAccounts: true,
    // With the default of ten retries, each cell would spend most of its time waiting for its dead letters.
    unitOfWork: { maxFailures: 3 },
    cancelConnections: setup.hasBatches ? batching.cancelConnections : 0,
    exemptionOn: (database, { name }) => {
      if (!/^(while keys are held|during a replay)/.test(name)) return 'the roles with dead letters cover it';
      if (database.hasSingleWriter) return "SQLite's write lock keeps all callbacks apart";

      const isNeeded = database.name === 'postgresql' || setup.broker === nats;
      return isNeeded ? null : "the broker doesn't matter; it runs with NATS";
    },
    create: app => create(app, setup),
    add: (cell, ids) => {
      // Each of Kafka's partitions gets a held key and a free one.
      for (const id of ids) cell.placements.set(id, { key: keyOf(id), partition: accountOf(id) % partitionCount });
      return publish(cell, ids);
    },
    states: async cell => statesOf(cell, await consumer.states(cell)),
    audit: async cell => [
      ...(await lostUpdates(cell)),
      ...(await auditEffects(cell)),
      ...(await outOfOrder(cell)),
      ...(await leftovers(cell)),
      ...(setup.hasBatches ? missedBatches(cell) : []),
    ],
  };
}

async function create(app: App, { broker, hasBatches }: Setup): Promise<Service> {
  const { defineMessage, messageBatchHandler, messageHandler } = app.library;
  const work = defineMessage<Content>()({ name: 'work', key: ({ key }) => key });
  const handler = hasBatches
    ? messageBatchHandler(work, {}, ({ em }, batch) => deposit(app, em as TestOrm['em'], batch))
    : messageHandler(work, ({ em }, message) => deposit(app, em as TestOrm['em'], [message]));

  return together([await executor.create(app), consumerOn(app, await broker.connect(app), handler)]);
}

/** An effect's `attempt` is the balance that it has written. A callback that misses an account reports no start. */
async function deposit(app: App, em: TestOrm['em'], messages: ReadonlyArray<{ readonly id: string }>): Promise<void> {
  const accounts = await em.execute<Array<{ id: number; balance: number }>>('select id, balance from account');
  const find = (id: string) => accounts.find(each => each.id === accountOf(id));
  if (!messages.every(({ id }) => find(id))) throw new Error('an unknown account');

  messages.forEach(({ id }) => app.recordStart(id, 0, messages.length));
  await delay(workMs);
  for (const { id } of messages) {
    const account = find(id)!;
    await em.execute('update account set balance = ? where id = ?', [++account.balance, account.id]);
    await em.execute('insert into effect (item, attempt) values (?, ?)', [id, account.balance]);
  }
}

function keyOf(id: string): string {
  return `account:${accountOf(id)}`;
}

async function lostUpdates(cell: Cell): Promise<string[]> {
  const accounts = await cell.sql<{ id: number; balance: number }>('select id, balance from account');

  return accounts.flatMap(({ id, balance }) => {
    const deposits = [...cell.items.keys()].filter(item => accountOf(item) === id).length;
    return balance === deposits ? [] : [`account ${id} has a balance of ${balance} after ${deposits} deposits`];
  });
}

/** Dead letters, waiting messages and live ones share one order. */
async function outOfOrder(cell: Cell): Promise<string[]> {
  const effects = await cell.sql<{ item: string }>('select item from effect order by attempt, item');
  const ids = effects.map(({ item }) => item);

  return overtakers(ids, keyOf).map(id => `${id} overtook an earlier message of its key`);
}

/** The rows without a consumer are leases, which stay. */
async function leftovers(cell: Cell): Promise<string[]> {
  const rows = await cell.sql(`select message_id, state from durable_inbox_content where consumer <> ''`);

  return rows.map(row => `${JSON.stringify(row)} is left in durable_inbox_content`);
}

function missedBatches({ starts }: Cell): string[] {
  return starts.some(({ id, batchSize }) => !isOfHeldKey(id) && batchSize > 1) ? [] : ['no batch has run'];
}
