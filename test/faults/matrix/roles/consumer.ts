import { setTimeout as delay } from 'node:timers/promises';
import type { Message, Unit } from '../../../../src/index.ts';
import type { TestOrm } from '../../../support/orm.ts';
import { kafka, nats, rabbitmqClassic, rabbitmqQuorum } from '../brokers/brokers.ts';
import type { App, Database, Fault, Flaw, Incoming, ItemState, Queue, QueueBroker, Role } from '../contracts.ts';
import type { Cell } from '../harness/cell.ts';
import { withoutSplitStarts } from '../harness/batches.ts';
import { failBesideWrites } from '../harness/failing-branch.ts';
import {
  acknowledgedCommits,
  breakBroker,
  consumerOn,
  consumerStopLimit,
  dependsOnDatabase,
  numberOf,
  overtakers,
  together,
} from '../harness/messaging.ts';
import { role as executor } from './executor.ts';

export interface Content {
  readonly key: string | null;
  readonly flaw: Flaw | null;
  readonly seconds: number;
  readonly padding: string;
}

export const slowSeconds = 150;
/** The first try, and the default `maxFailures`. */
const maxFailedStarts = 11;
const crashed = /message_recovered/;
const leaseLost = /the lease of a message expired/;
const noTimeout = "a consumer's callback has no timeout, so this is the row of those that hang without one";
const edits = [
  ['processing', 'gone', 1, 0, null],
  ['failed', null, null, 1_000_000, 1],
  ['failed', null, null, -1, 1],
  ['failed', null, null, 0, null],
];

/**
 * An item is a message whose callback works for a few seconds and then writes an effect. Every fourth one has a key. The process
 * also has an idle executor, because only its row tells `status` and the dashboard of a consumer's problems.
 */
export const roles = [rabbitmqClassic, rabbitmqQuorum, nats, kafka].map(consumerOf);

export function consumerOf(broker: QueueBroker): Role {
  return {
    name: `consumer of ${broker.name}`,
    capacity: 20,
    concurrency: 10,
    latency: 60,
    write: { verb: 'insert', table: 'effect' },
    flaws: {
      throws: /the callback is broken/,
      'hangs without a timeout': /consumer_stalled/,
      kills: crashed,
      oversized: /too large/,
      rejected: /refused by a trigger/,
      edited: null,
      'failing branch': /one branch is broken/,
      slow: null,
    },
    signs: { takeover: crashed, leaseLost, blocked: leaseLost, silence: /message_not_handled|message_renewal_failed/ },
    stopLimit: consumerStopLimit,
    exemptions: {
      'one item hangs': noTimeout,
      'many items hang': noTimeout,
      'many items kill the process': 'a message has no `onInterrupt`, so each one is like the one of its own row',
      'statement_timeout below one batch': 'each of its statements writes one row',
      'failover that loses the last commits': acknowledgedCommits,
      'broker applies flow control': 'flow control holds up publishers only',
      'a batch takes longer than its timeout': 'a consumer sends no batches',
    },
    exemptionOn: (database, fault) => exemptionOn(broker, database, fault),
    broker,
    breakBroker: async (cell, outage) => {
      const { cause, restore } = await breakBroker(cell, outage);
      const refill = async () => {
        await restore();
        await cell.role.add(cell, [...cell.items.keys()], null);
      };
      // The messages went with their queue, so their sender repeats all of them.
      return { cause, restore: outage === 'queue deleted' ? refill : restore };
    },

    create: async app => {
      const client = await broker.connect(app);
      const consumer = consumerOn(app, client, (unit, message) => handle(app, unit as Unit<never>, message));
      return together([await executor.create(app), consumer]);
    },
    add: async (cell, ids, flaw) => {
      if (flaw === 'rejected') await cell.refuse(`$row.item like 'bad-%'`);
      if (flaw === 'edited') await addEditedReceipts(cell, ids);
      await publish(cell, ids);
    },
    states,
    audit,
  };
}

function exemptionOn(broker: QueueBroker, database: Database, fault: Fault): string | null {
  if (database.name === 'sqlite') {
    if (fault.name === 'SIGSTOP') {
      return 'frozen in a callback, it holds the write lock, which is the outage of another row';
    }
    if (!dependsOnDatabase(fault)) return "the database doesn't matter; it runs on PostgreSQL";
    return broker === rabbitmqClassic ? null : "the broker doesn't matter; it runs with a classic queue";
  }

  if (database.name !== 'postgresql') return broker === nats ? null : "the broker doesn't matter; it runs with NATS";

  const mayRequeue = /^broker|^a backlog|throw|kill|hang|many leases|^SIG/.test(fault.name);
  return broker !== rabbitmqClassic || mayRequeue
    ? null
    : "the queue's type doesn't matter; it runs with a quorum queue";
}

async function handle(app: App, unit: Unit<TestOrm['em']>, message: Message): Promise<void> {
  await work(app, unit, message);
  await unit.em.execute('insert into effect (item, attempt) values (?, 0)', [message.id]);
}

/** Takes the message's time, and acts out its flaw. */
export async function work(app: App, { em, signal }: Unit<TestOrm['em']>, { id, content }: Message): Promise<void> {
  const { flaw, seconds, padding } = JSON.parse(content) as Content;
  app.recordStart(id, 0);

  if (flaw === 'throws') throw new Error('the callback is broken');
  if (flaw === 'oversized') throw new Error(`too large: ${padding.repeat(10)}`);
  if (flaw === 'failing branch') await failBesideWrites(em, id);
  if (flaw === 'hangs without a timeout') await app.hang();
  if (seconds > 0) await delay(seconds * 1000, undefined, { signal });
  if (flaw === 'kills') process.kill(process.pid, 'SIGKILL');
}

export function publish(cell: Cell, ids: readonly string[], key = (id: string) => keyOf(cell, id)): Promise<void> {
  const incoming = (id: string): Incoming => ({
    id,
    key: key(id),
    document: JSON.stringify(messageOf(cell, id)),
    partition: cell.placements.get(id)?.partition,
    sentAt: cell.now,
  });

  return (cell.receiver as Queue).publish(ids.map(incoming));
}

export function messageOf(cell: Cell, id: string): Message {
  const flaw = cell.items.get(id)!;
  const seconds = flaw === 'slow' ? slowSeconds : flaw === null ? 2 + (numberOf(id) % 3) : 0.5;
  const padding = 'x'.repeat(flaw === 'oversized' ? 999_000 : (cell.placements.get(id)?.padding ?? 0));
  // A callback holds SQLite's write lock, so there it takes no time.
  const content: Content = {
    key: keyOf(cell, id),
    flaw,
    seconds: cell.database.hasSingleWriter ? 0 : seconds,
    padding,
  };

  return { id, name: 'work', version: '1', content: JSON.stringify(content) };
}

export function keyOf(cell: Cell, id: string): string | null {
  if (cell.placements.has(id)) return cell.placements.get(id)!.key;
  if (numberOf(id) % 4 !== 0) return null;

  return cell.items.get(id) === null ? `key-${numberOf(id) % 3}` : id;
}

async function addEditedReceipts(cell: Cell, ids: readonly string[]): Promise<void> {
  for (const [index, id] of ids.entries()) {
    await cell.jobs.unitOfWork.consume(messageOf(cell, id), cell.receiver!.name, async () => {});
    await cell.sql(
      `update durable_inbox_message
       set state = ?, token = ?, lease_until = ?, failure_count = ?, next_attempt_at = ?, finished_at = null
       where message_id = ?`,
      [...edits[index % edits.length]!, id],
    );
  }
}

const itemStates: Record<string, ItemState> = { processed: 'done', dead_lettered: 'failed' };

/** A message without a receipt is with the broker. One more item, the queue, is done when the broker has every reply. */
async function states(cell: Cell): Promise<Map<string, ItemState>> {
  const receipts = await cell.sql<{ id: string; state: string }>(
    'select message_id as id, state from durable_inbox_message',
  );

  return new Map<string, ItemState>([
    ...[...cell.items.keys()].map(id => [id, 'pending'] as const),
    ...receipts.map(({ id, state }) => [id, itemStates[state] ?? 'pending'] as const),
    ['queue', (await (cell.receiver as Queue).backlog()) === 0 ? 'done' : 'pending'],
  ]);
}

async function audit(cell: Cell): Promise<string[]> {
  const latestFirst = withoutSplitStarts(cell.starts)
    .sort((a, b) => a.at - b.at)
    .reverse();
  // Each message is placed at its last start, the one that was committed.
  const committed = cell.mayReorder ? [] : [...new Set(latestFirst.map(({ id }) => id))].reverse();

  return [
    ...(await auditEffects(cell)),
    ...overtakers(committed, id => keyOf(cell, id)).map(id => `${id} overtook an earlier message of its key`),
  ];
}

export async function auditEffects(cell: Cell): Promise<string[]> {
  const effects = await cell.sql<{ item: string }>('select item from effect');
  const stateOf = await cell.role.states(cell);
  const starts = withoutSplitStarts(cell.starts).map(({ id }) => id);

  return [...cell.items.keys()].flatMap(id => {
    const count = effects.filter(({ item }) => item === id).length;
    const failedStarts = starts.filter(start => start === id).length - count;
    return [
      ...(count === (stateOf.get(id) === 'done' ? 1 : 0) ? [] : [`${id} is ${stateOf.get(id)} with ${count} effects`]),
      ...(failedStarts > maxFailedStarts ? [`${id} failed ${failedStarts} times`] : []),
    ];
  });
}
