import { afterAll, beforeAll, expect, test } from '@jest/globals';
import type { MysqlFlavor } from '../../scripts/mysql-server.ts';
import { listDeadLettered } from '../../src/adapter/sql/inbox-dead-letters.ts';
import { deleteReceipts, nthProcessedAt, stuckReceipts } from '../../src/adapter/sql/inbox.ts';
import { pruneKeys } from '../../src/adapter/sql/idempotency.ts';
import { finishedMessageIds } from '../../src/adapter/sql/outbox.ts';
import * as lists from '../../src/adapter/sql/outbox.ts';
import type { SqlDialect } from '../../src/adapter/sql/dialect.ts';
import type { Session } from '../../src/adapter/sql/session.ts';
import type { Command, Row } from '../../src/adapter/sql/statement.ts';
import type { Tables } from '../../src/adapter/sql/tables.ts';
import { jobEntities } from '../../src/entities/index.ts';
import { adapterOf } from '../support/adapter.ts';
import { ManualClock } from '../support/builders.ts';
import { createOrm, dropOrm, type TestOrm } from '../support/orm.ts';
import { forEachServer } from './staging-world.ts';

const perKind = 2000;
const now = 1_000_000;
const mark = { token: 't', now, leaseUntil: 2 * now, spread: 1 };
const change = { actor: null, limit: 10, now };
const position = { at: 500, id: 'x', consumer: 'c' };

type Call = (session: Session, dialect: SqlDialect) => Promise<Row[]>;

function send(command: (tables: Tables, dialect: SqlDialect) => Command): Call {
  return (session, dialect) => session.write(command(session.tables, dialect));
}

const calls: ReadonlyArray<readonly [name: string, rows: number, call: Call]> = [
  ['claiming', 10, (s, d) => d.claimMessages(s, { ...mark, of: 'unordered', from: 0, limit: 10 })],
  ['claiming by id', 2, (s, d) => d.claimMessages(s, { ...mark, of: 'ids', ids: ['hot-1', 'single-1'] })],
  [
    'settling',
    1,
    (s, d) => d.settleMessages(s, 'held', [{ id: 'held-900', new_state: 'sent', failures: 0, unsent: 0 }]),
  ],
  ['finding due messages', 10, send((t, d) => d.dueMessageIds(t, now, 10))],
  ['finding the first of each key', 10, send((t, d) => d.firstOfKeys(t, '', 10, now))],
  ['finding the next of given keys', 2, send((t, d) => d.nextOfKeys(t, ['a-hot', 'a-new', 'k900'], now))],
  ['finding the newest of a key', 1, (s, d) => d.newestOfKeys(s, ['a-hot', 'a-new'])],
  ['polling', 1, send(t => lists.anyDue(t, now))],
  ['polling in vain', 1, send(t => lists.anyDue(t, 0))],
  ['summarizing the backlog', 1, send(t => lists.unsentMessages(t, 10))],
  ['listing stopped messages', 10, send(t => lists.listMessages(t, { states: ['review'] }, null, 10))],
  ['listing a later page', 10, send(t => lists.listMessages(t, { states: ['review'] }, position, 10))],
  ['resending', 10, send(t => lists.resendMessages(t, {}, change))],
  ['discarding', 10, send(t => lists.discardMessages(t, {}, change))],
  ['discarding by id', 1, send(t => lists.discardMessages(t, { ids: ['due-900'] }, change))],
  ['finding finished messages', 10, send(t => finishedMessageIds(t, now, 10))],
  ['pruning messages', 10, send(t => lists.deleteFinishedMessages(t, now, 10))],
  ['finding the end of a batch of receipts', 1, send(t => nthProcessedAt(t, { after: -1, until: now }, 10))],
  ['pruning receipts', 10, send(t => deleteReceipts(t, ['c'], { after: 0, until: 10 }))],
  ['pruning idempotency keys', 10, send(t => pruneKeys(t, 10, now))],
  ['listing dead letters', 10, send(t => listDeadLettered(t, {}, null, 10))],
  ['listing older dead letters', 10, send(t => listDeadLettered(t, {}, position, 10))],
  [
    'finding stuck receipts',
    0,
    send((t, d) => stuckReceipts(d.recentReceipts(t), { dueFrom: 0, failures: 1, overdueBefore: 0 }, 10)),
  ],
];

forEachServer(server => {
  let orm: TestOrm;
  beforeAll(async () => void (orm = await filledOrm(server)));
  afterAll(() => dropOrm(orm));

  async function rowsRead(): Promise<number> {
    const counters = await orm.em.execute<{ Value: string }[]>(`show session status like 'Handler_read%'`);
    return counters.reduce((sum, { Value }) => sum + Number(Value), 0);
  }

  test.each(calls)('%s reads neither a backlog nor the finished rows', async (_, count, call) => {
    const { session, dialect } = adapterOf(orm.em, new ManualClock());
    const before = await rowsRead();

    const rows = await call(session, dialect);

    expect(rows).toHaveLength(count);
    expect((await rowsRead()) - before).toBeLessThan(perKind / 4);
  });
});

/** It has one connection, whose counters the tests read. */
async function filledOrm(server: MysqlFlavor): Promise<TestOrm> {
  const orm = await createOrm(server, jobEntities, { pool: { min: 1, max: 1 } });
  const numbers = `json_table('[${Array(perKind).fill(0).join()}]', '$[*]' columns (n for ordinality)) as numbers`;
  const messages = (kind: string, state: string, key = 'null', finishedAt = 'null') => `
    insert into durable_outbox_message (id, name, version, document, document_sha256, state, lock_token, lease_epoch,
      send_count, failure_count, next_send_at, created_at, ordering_key, finished_at)
    select concat('${kind}-', n), 'n', '1', '', '', '${state}', 'held', 0, 0, 0, n, n, ${key}, ${finishedAt} from ${numbers}
  `;
  const receipts = (state: string) => `
    insert into durable_inbox_message
      (message_id, consumer, name, version, content_hash, state, failure_count, received_at, finished_at)
    select concat('${state}-', n), 'c', 'n', '1', '', '${state}', 0, n, n from ${numbers}
  `;

  for (const insert of [
    messages('sent', 'sent', `concat('k', n)`, 'n'),
    messages('stopped', 'review'),
    messages('due', 'pending'),
    messages('held', 'sending'),
    messages('hot', 'pending', `'a-hot'`),
    messages('single', 'pending', `concat('k', n)`),
    receipts('processed'),
    receipts('dead_lettered'),
    `insert into durable_idempotency_claim (key_hash, scope, \`key\`, state, owner_job_id, owner_token, result_expires_at)
     select n, '', n, 'completed', '', '', n from ${numbers}`,
  ]) {
    await orm.em.execute(insert);
  }

  return orm;
}
