import { setTimeout as delay } from 'node:timers/promises';
import type { TestOrm } from '../../../support/orm.ts';
import { kafka, natsOneAtATime, rabbitmqSingleActive } from '../brokers/brokers.ts';
import { partitionCount } from '../brokers/kafka-pace.ts';
import type { App, QueueBroker, Role, Service } from '../contracts.ts';
import { accountOf, isDeadLetter } from '../harness/accounts.ts';
import { batching } from '../harness/batches.ts';
import type { Cell } from '../harness/cell.ts';
import { consumerOn, overtakers, together } from '../harness/messaging.ts';
import { auditEffects, consumerOf, publish } from './consumer.ts';
import { statesOf } from './dead-letters.ts';
import { role as executor } from './executor.ts';

interface Setup {
  readonly broker: QueueBroker;
  readonly hasBatches?: boolean;
  readonly options?: object;
}

/** Longer than a worker's turn, so that the callbacks of different replicas can overlap. */
const workMs = 1500;

/**
 * The setups for order of docs/brokers.md, with `keepDeadLetters`. An item is a deposit, whose callback reads its account's
 * balance, adds to it and writes it, without a lock of its own. NATS delivers one message at a time, so it has no batches.
 */
export const roles = [
  { broker: rabbitmqSingleActive, options: { prefetch: 1000 } },
  { broker: rabbitmqSingleActive, options: { prefetch: 1000 }, hasBatches: true },
  { broker: natsOneAtATime },
  { broker: kafka },
  { broker: kafka, hasBatches: true },
].map(replicasOf);

function replicasOf(setup: Setup): Role {
  const consumer = consumerOf(setup.broker);

  return {
    ...consumer,
    name: `replaying replicas of ${setup.broker.name}${setup.hasBatches ? ' with batches' : ''}`,
    isSampled: false,
    hasAccounts: true,
    cancelConnections: setup.hasBatches ? batching.cancelConnections : 0,
    // It also waits up to three seconds to return its claims.
    stopLimit: consumer.stopLimit! + 3,
    exemptionOn: (database, { name }) => {
      if (!name.startsWith('during a replay')) return 'the roles with dead letters cover it';
      if (database.hasSingleWriter) return "SQLite's write lock keeps all callbacks apart";

      // A batch locks several keys in one statement, which differs between the dialects.
      const isNeeded = database.name === 'postgresql' || setup.broker === natsOneAtATime;
      return isNeeded || (setup.hasBatches && setup.broker !== kafka)
        ? null
        : "the broker doesn't matter; it runs with NATS, and with RabbitMQ for batches";
    },
    create: app => create(app, setup),
    add: (cell, ids) => {
      // Each of Kafka's partitions gets two keys, so that every replica can form a batch.
      for (const id of ids) cell.placements.set(id, { key: keyOf(id), partition: accountOf(id) % partitionCount });
      return publish(cell, ids);
    },
    states: async cell => statesOf(cell, await consumer.states(cell)),
    audit: async cell => [
      ...(await lostUpdates(cell)),
      ...(await auditEffects(cell)),
      ...(await outOfOrder(cell)),
      ...(await leftovers(cell)),
      ...unprotectedCallbacks(cell),
      ...missedCases(cell, setup),
    ],
  };
}

/** The handler relies only on the order of each key, so the warning that replays bypass `max_ack_pending` is no fault. */
function unprotectedCallbacks(cell: Cell): string[] {
  const warnings = cell.log.filter(({ event }) => event === 'replay_may_overlap').map(({ text }) => text);
  return warnings.filter(text => !text.includes('`max_ack_pending` is 1'));
}

async function create(app: App, { broker, hasBatches, options }: Setup): Promise<Service> {
  const { defineMessage, messageBatchHandler, messageHandler } = app.library;
  const work = defineMessage<object>()({ name: 'work', key: null });
  const handler = hasBatches
    ? messageBatchHandler(work, {}, ({ em }, batch) => deposit(app, em as TestOrm['em'], batch))
    : messageHandler(work, ({ em }, message) => deposit(app, em as TestOrm['em'], [message]));

  return together([
    await executor.create(app),
    consumerOn(app, await broker.connect(app), handler, { ...options, keepDeadLetters: true }),
  ]);
}

/** An effect's `attempt` is the balance that it has written. */
async function deposit(app: App, em: TestOrm['em'], messages: ReadonlyArray<{ readonly id: string }>): Promise<void> {
  const accounts = await em.execute<Array<{ id: number; balance: number }>>('select id, balance from account');
  if (accounts.length === 0) throw new app.library.PermanentError('an unknown account');

  messages.forEach(({ id }) => app.recordStart(id, 0, messages.length));
  await delay(workMs);
  for (const { id } of messages) {
    const account = accounts.find(each => each.id === accountOf(id))!;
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

async function outOfOrder(cell: Cell): Promise<string[]> {
  const effects = await cell.sql<{ item: string }>('select item from effect order by attempt, item');
  const ids = effects.map(({ item }) => item);
  const live = cell.mayReorder ? [] : ids.filter(id => !isDeadLetter(id));

  return [
    ...overtakers(ids.filter(isDeadLetter), keyOf).map(id => `${id} overtook an earlier replay of its key`),
    ...overtakers(live, keyOf).map(id => `${id} overtook an earlier live message of its key`),
  ];
}

/** An announcement that stayed would make every live message lock its key. */
async function leftovers(cell: Cell): Promise<string[]> {
  const rows = await cell.sql('select message_id, consumer, state from durable_inbox_content');

  return rows.map(row => `${JSON.stringify(row)} is left in durable_inbox_content`);
}

/** A process keeps its own callbacks of a key apart, so a cell proves nothing unless two replicas have shared a key. */
function missedCases({ workers }: Cell, { hasBatches }: Setup): string[] {
  const starts = workers.flatMap(worker => worker.starts.map(start => ({ ...start, worker })));
  const beside = starts.filter(({ id, at, worker }) => {
    const replays = starts.filter(other => isDeadLetter(other.id) && keyOf(other.id) === keyOf(id));
    return (
      !isDeadLetter(id) &&
      replays.some(replay => replay.at < at && replay.worker !== worker) &&
      replays.some(replay => replay.at > at)
    );
  });

  if (beside.length === 0) return ["no live message ran between its key's replays on another replica"];
  return hasBatches && beside.every(({ batchSize }) => batchSize === 1) ? ['no batch ran between replays'] : [];
}
