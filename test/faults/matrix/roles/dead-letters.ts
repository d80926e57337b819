import type { Message, Unit } from '../../../../src/index.ts';
import type { TestOrm } from '../../../support/orm.ts';
import { kafka, nats, rabbitmqQuorum } from '../brokers/brokers.ts';
import type { App, Flaw, ItemState, QueueBroker, Role } from '../contracts.ts';
import type { Cell } from '../harness/cell.ts';
import { consumerOn, dependsOnDatabase, numberOf, together } from '../harness/messaging.ts';
import { auditEffects, consumerOf, messageOf, publish, slowSeconds, work } from './consumer.ts';
import { role as executor } from './executor.ts';

type Handle = (app: App, unit: Unit<TestOrm['em']>, message: Message) => Promise<void>;

const everyLetter = { limit: 'all', outOfOrder: true } as const;
const cause = 'a bad deployment';
const editedDocuments = ['not JSON', 'null', '{}', '{"content":"{}","key":null,"added":"not serialized"}'];

/** Every fourth good item is a healthy live message, and the others are dead letters that give up their key. */
export const roles = [rabbitmqQuorum, nats, kafka].flatMap(broker => [storing(broker), replaying(broker)]);

/** Faults strike while messages die and are stored. Afterwards, the operator replays them all. */
function storing(broker: QueueBroker): Role {
  const role = keeping(broker, dieUnlessReplayed);
  const { edited: _, ...flaws } = role.flaws;

  return {
    ...role,
    name: `storing dead letters of ${broker.name}`,
    write: { verb: 'insert', table: 'durable_inbox_content' },
    flaws,
    // A message that is being stored holds no lease, and on SQLite no other callback runs meanwhile.
    signs: { ...role.signs!, takeover: /message_recovered|executors_lapsed/, blocked: /event_loop_blocked/ },
    add: async (cell, ids, flaw) => {
      if (flaw === 'rejected') await cell.refuse(`$row.message_id like 'bad-%'`);
      await publish(cell, ids, keyOf);
    },
    replay: replayAll,
  };
}

async function replayAll(cell: Cell): Promise<string[]> {
  const dead = [...cell.items.keys()].filter(id => !isLive(id));
  const rejected = cell.log.filter(({ event }) => event === 'message_rejected').map(({ id }) => id);
  const violations = await wronglyStored(cell, dead);
  for (const id of dead.filter(each => !rejected.includes(each))) {
    const stored = await cell.jobs.inbox.get(id, cell.receiver!.name);
    if (!stored?.isWaiting) violations.push(`${id} was dead-lettered without a log line`);
  }

  await cell.jobs.inbox.replayAll({}, everyLetter);
  await cell.until("Progress: the replays don't finish", 300, async () => (await cell.itemsIn('pending')).length === 0);

  return [
    ...violations,
    ...(await cell.itemsIn('failed')).map(id => `${id} is still a dead letter`),
    ...(await outOfOrder(cell, dead)),
  ];
}

/** Faults strike while replays run. Each dead letter is added as a consumer stores it, and replayed at once. */
function replaying(broker: QueueBroker): Role {
  const role = keeping(broker, apply);

  return {
    ...role,
    name: `replaying dead letters of ${broker.name}`,
    exemptions: {
      ...role.exemptions,
      'missing migration': 'the items would be dropped with their table',
      'last release beside this version': 'the upgrade from 1.6 allows no replay until that version has gone',
    },
    add: async (cell, ids, flaw) => {
      const receipts = await cell.sql<{ id: string }>('select message_id as id from durable_inbox_message');
      const dead = ids.filter(id => !isLive(id) && !receipts.some(receipt => receipt.id === id));

      if (flaw === 'rejected') await cell.refuse(`$row.item like 'bad-%'`);
      for (const id of dead) await store(cell, id, flaw);
      if (dead.length > 0) await cell.jobs.inbox.replayAll({ ids: dead }, everyLetter);
      await publish(cell, ids.filter(isLive), keyOf);
    },
    repair: async (cell, ids) => {
      for (const id of ids) {
        await cell.sql('update durable_inbox_content set document = ? where message_id = ?', [
          documentOf(cell, id),
          id,
        ]);
      }
    },
    audit: async cell => [
      ...(await auditEffects(cell)),
      ...(await outOfOrder(
        cell,
        [...cell.items.keys()].filter(id => !isLive(id)),
      )),
      ...(await wronglyStored(cell, await cell.itemsIn('failed'))),
    ],
  };
}

function keeping(broker: QueueBroker, handle: Handle): Role {
  const consumer = consumerOf(broker);

  return {
    ...consumer,
    isSampled: false,
    hasReplicas: true,
    // Up to three of the ten slow items share a key.
    slowKeyDelay: 2 * slowSeconds,
    exemptionOn: (database, fault) => {
      if (database.name !== 'sqlite' || fault.name === 'SIGSTOP' || !dependsOnDatabase(fault)) {
        return consumer.exemptionOn!(database, fault);
      }
      return broker === nats ? null : "the broker doesn't matter; it runs with NATS";
    },
    create: async app => {
      const client = await broker.connect(app);
      const options = app.isReleased ? { keepDeadLetters: true } : {};

      return together([
        await executor.create(app),
        consumerOn(app, client, (unit, message) => handle(app, unit as Unit<never>, message), options),
      ]);
    },
    states: async cell => statesOf(cell, await consumer.states(cell)),
    audit: auditEffects,
  };
}

/** A dead letter can succeed only from its stored content, so one that the broker has dropped without it stays pending. */
async function dieUnlessReplayed(app: App, unit: Unit<TestOrm['em']>, message: Message): Promise<void> {
  const claimed = `select 1 from durable_inbox_content where message_id = ? and state = 'running'`;
  if ((await unit.em.execute(claimed, [message.id])).length > 0) {
    return apply(app, unit, { ...message, content: JSON.stringify({ flaw: null, seconds: secondsOfReplay(message) }) });
  }

  await apply(app, unit, message);
  if (!isLive(message.id)) throw new app.library.PermanentError(cause);
}

function secondsOfReplay({ content }: Message): number {
  return Math.min((JSON.parse(content) as { seconds: number }).seconds, 4);
}

/** An effect's `attempt` is the number of its key's dead letters that had taken effect when its callback began. */
async function apply(app: App, unit: Unit<TestOrm['em']>, message: Message): Promise<void> {
  const { id } = message;
  const group = isLive(id) ? null : groupOf(id);
  const earlier = await unit.em.execute('select 1 from effect where tenant = ?', [group]);

  await work(app, unit, message);
  await unit.em.execute('insert into effect (item, attempt, tenant) values (?, ?, ?)', [id, earlier.length, group]);
}

async function store(cell: Cell, id: string, flaw: Flaw | null): Promise<void> {
  const consumer = cell.receiver!.name;
  const source = cell.role.broker === rabbitmqQuorum ? consumer : `${consumer}/${consumer}`;
  const document = flaw === 'edited' ? editedDocuments[numberOf(id) % editedDocuments.length] : documentOf(cell, id);

  await cell.jobs.unitOfWork.consume(messageOf(cell, id), consumer, () =>
    Promise.reject(new cell.library.PermanentError(cause)),
  );
  await cell.sql(
    `insert into durable_inbox_content (message_id, consumer, source, ordered, ordering_key, ordinal, state, document)
     values (?, ?, ?, true, ?, ?, 'stored', ?)`,
    [id, consumer, source, keyOf(id), numberOf(id), document],
  );
}

function documentOf(cell: Cell, id: string): string {
  return JSON.stringify({ content: messageOf(cell, id).content, key: keyOf(id) });
}

/**
 * A dead letter has failed only once it is stored, and a message is done only once its content is gone. One that is stored
 * behind the holder of its key counts as failed, because it waits for the operator too.
 */
export async function statesOf(cell: Cell, ofReceipts: Map<string, ItemState>): Promise<Map<string, ItemState>> {
  const rows = await cell.sql<{ id: string; state: string; token: string | null; ordering_key: string | null }>(
    'select message_id as id, state, token, ordering_key from durable_inbox_content order by ordinal',
  );
  const heldKeys = new Set<string | null>();
  const isStopped = new Map<string, boolean>();
  for (const { id, state, token, ordering_key: key } of rows) {
    if (key !== null && token?.startsWith('holds')) heldKeys.add(key);
    isStopped.set(id, state === 'stored' || heldKeys.has(key));
  }

  return new Map(
    [...ofReceipts].map(([id, state]) => {
      if (isStopped.get(id) && state !== 'done') return [id, 'failed'];
      return [id, state === 'done' && !isStopped.has(id) ? 'done' : 'pending'];
    }),
  );
}

async function wronglyStored(cell: Cell, ids: readonly string[]): Promise<string[]> {
  const violations: string[] = [];
  for (const id of ids) {
    const stored = await cell.jobs.inbox.get(id, cell.receiver!.name);
    const isRight = stored?.content === messageOf(cell, id).content && stored.key === keyOf(id) && stored.isReplayable;
    if (!isRight) violations.push(`${id} is stored as ${JSON.stringify(stored).slice(0, 200)}`);
  }

  return violations;
}

async function outOfOrder(cell: Cell, oldestFirst: readonly string[]): Promise<string[]> {
  const effects = await cell.sql<{ item: string; attempt: number }>(
    'select item, attempt from effect where tenant is not null',
  );

  return effects
    .filter(({ item, attempt }) => oldestFirst.filter(id => groupOf(id) === groupOf(item)).indexOf(item) !== attempt)
    .map(({ item, attempt }) => `${item} was replayed after ${attempt} others of its key`);
}

function isLive(id: string): boolean {
  return id.startsWith('good-') && numberOf(id) % 4 === 3;
}

/** A bad item has a key of its own, so that no good one waits for it. */
function keyOf(id: string): string | null {
  if (id.startsWith('bad-')) return id;

  return groupOf(id) === null ? null : `key-${groupOf(id)}`;
}

/** Up to five good items share a key, live ones among them. The first two items, which most faults make slow, have none. */
function groupOf(id: string): number | null {
  const number = numberOf(id);

  return id.startsWith('bad-') || number % 9 < 2 ? null : 3 * Math.floor(number / 15) + (number % 3);
}
