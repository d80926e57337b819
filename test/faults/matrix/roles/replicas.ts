import { setTimeout as delay } from 'node:timers/promises';
import type { TestOrm } from '../../../support/orm.ts';
import {
  kafka,
  nats,
  natsOneAtATime,
  rabbitmqClassic,
  rabbitmqQuorum,
  rabbitmqSingleActive,
} from '../brokers/brokers.ts';
import type { App, Incoming, ItemState, Queue, QueueBroker, Role, Service } from '../contracts.ts';
import type { Cell } from '../harness/cell.ts';
import { consumerOn, numberOf, together } from '../harness/messaging.ts';
import { consumerOf } from './consumer.ts';

interface Event {
  readonly id: string;
  readonly order: number;
  readonly step: number;
  /** Until this time, in milliseconds since the epoch, the event fails. */
  readonly failsUntil: number;
}

interface Setup {
  readonly name: string;
  readonly broker: QueueBroker;
  /** Whether the replicas compete. An early event then throws, and relies on its retry. */
  readonly isKeyless?: boolean;
  readonly stagesJobs?: boolean;
  readonly hasBatches?: boolean;
}

const stepsPerOrder = 3;

/**
 * An item is an event of an order, which needs the order's earlier events. Only `executor.stopOnSignals()` stops the process.
 * The queues have default settings, except for the two setups that 1.6 needed for order.
 */
export const roles = [
  ...[rabbitmqClassic, rabbitmqQuorum, nats, kafka].map(broker => ({ name: 'in order', broker })),
  ...[rabbitmqQuorum, nats, kafka].map(broker => ({ name: 'in order with batches', broker, hasBatches: true })),
  ...[rabbitmqQuorum, nats, kafka].map(broker => ({ name: 'with ordered jobs', broker, stagesJobs: true })),
  ...[rabbitmqQuorum, nats].map(broker => ({ name: 'without keys', broker, isKeyless: true })),
  { name: 'with a single active consumer', broker: rabbitmqSingleActive },
  { name: 'with max_ack_pending 1', broker: natsOneAtATime },
].map(replicasOf);

function replicasOf(setup: Setup): Role {
  const consumer = consumerOf(setup.broker);

  return {
    ...consumer,
    name: `replicas of ${setup.broker.name} ${setup.name}`,
    isSampled: false,
    hasReplicas: true,
    itemsAfterFault: stepsPerOrder,
    exemptionOn: (database, { name }) => {
      if (!name.startsWith('deployment: rolling restart')) return 'the role of a single consumer covers it';
      return database.hasSingleWriter ? "a slow callback would hold SQLite's write lock" : null;
    },
    create: app => create(app, setup),
    add: (cell, ids) => (cell.receiver as Queue).publish(ids.map(id => incoming(id, cell.now))),
    states: async cell => {
      const applied = new Set((await effectsOf(cell)).map(({ item }) => item));
      const isUnapplied = (id: string, state: ItemState) => state === 'done' && cell.items.has(id) && !applied.has(id);
      const states = [...(await consumer.states(cell))];

      return new Map(states.map(([id, state]) => [id, isUnapplied(id, state) ? 'pending' : state]));
    },
    audit: async cell => {
      const effects = await effectsOf(cell);
      const countOf = (id: string) => effects.filter(({ item }) => item === id).length;
      const early = effects.filter(({ item, attempt }) => attempt !== eventOf(item, 0).step);

      return [
        ...[...cell.items.keys()].filter(id => countOf(id) !== 1).map(id => `${id} has ${countOf(id)} effects`),
        ...early.map(({ item }) => `${item} overtook an earlier event of its order`),
      ];
    },
  };
}

async function create(app: App, { broker, isKeyless, stagesJobs, hasBatches }: Setup): Promise<Service> {
  const { jobs, library } = app;
  const apply = async (em: TestOrm['em'], events: readonly Event[]) => {
    await delay(2000);
    for (const { id, order, step, failsUntil } of events) {
      if (Date.now() < failsUntil) throw new Error('a temporary failure');
      const earlier = await em.execute('select 1 from effect where tenant = ?', [order]);
      if (earlier.length < step && isKeyless) throw new Error('an earlier event is missing');
      await em.execute('insert into effect (item, attempt, tenant) values (?, ?, ?)', [id, earlier.length, order]);
    }
  };

  const key = ({ order }: Event) => `order:${order}`;
  const event = library.defineMessage<Event>()({ name: 'event', key });
  const limit = { key, ordered: true };
  const options = isKeyless ? { key: () => null } : {};
  const applyEvent = library.defineJob<Event>()({ name: 'apply', onInterrupt: 'requeue', limit });
  const handler = hasBatches
    ? library.messageBatchHandler(event, {}, ({ em }, batch) => apply(em as TestOrm['em'], batch.map(each => each.payload)))
    : library.messageHandler(event, async (unit, { payload }) => {
        await (stagesJobs ? unit.stage(applyEvent.create(payload)) : apply(unit.em as TestOrm['em'], [payload]));
      }); // prettier-ignore
  const executor = jobs.executor({
    handlers: [jobs.handler(applyEvent, job => job.transactional(em => apply(em as TestOrm['em'], [job.payload])))],
  });

  return {
    ...together([executor, consumerOn(app, await broker.connect(app), handler, options)]),
    stopOnSignals: () => executor.stopOnSignals(),
  };
}

/** The first event of every third order fails for 20 s, so that a restart finds it waiting for its retry. */
function eventOf(id: string, now: number): Event {
  const [order, step] = [Math.floor(numberOf(id) / stepsPerOrder), numberOf(id) % stepsPerOrder];

  return { id, order, step, failsUntil: step === 0 && order % 3 === 0 ? now + 20_000 : 0 };
}

function incoming(id: string, now: number): Incoming {
  const event = eventOf(id, now);
  const document = JSON.stringify({ id, name: 'event', version: '1', content: JSON.stringify(event) });

  return { id, key: `order:${event.order}`, document };
}

/** `attempt` is the number of the order's events that had been applied before. */
function effectsOf(cell: Cell) {
  return cell.sql<{ item: string; attempt: number }>('select item, attempt from effect');
}
