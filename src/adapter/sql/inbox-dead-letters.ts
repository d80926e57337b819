import { instantOf, type Micros } from '../../core/basics/clock.ts';
import type { DeadLetterBatch, InboxFilter, MessagePosition } from '../../core/contracts/messages.ts';
import { atOrAfter, oneOf } from './conditions.ts';
import { contentKey, isListed, isReceiptOfContent, storedKey, withIds } from './inbox-content.ts';
import type { TextFunctions } from './search/filters.ts';
import { Raw, sql, type Selected, type Statement } from './statement.ts';
import { sqlNull, unionAll } from './syntax.ts';
import { columnsOf, type Numeric, type TableRow } from './table-rows.ts';
import type { Tables } from './tables.ts';

/** The dead letters that a statement reads. */
export interface DeadLetterScope extends InboxFilter {
  /** Dead-lettered at or before this time. */
  readonly until?: Micros;
  /** Set to check `keys` while scanning in order, instead of looking them up and sorting all their messages. */
  readonly scansKeys?: boolean;
}

export type ReceiptKey = TableRow<'inbox', 'message_id' | 'consumer'>;

const deadLetterColumns = columnsOf('inbox', [
  'message_id', 'consumer', 'name', 'version', 'state', 'failure_count', 'last_error', 'received_at', 'finished_at',
]); // prettier-ignore
const positionColumns = columnsOf('inbox', ['message_id', 'consumer', 'finished_at']);

/** Dead-lettered messages and those that their broker discards (see `markDiscarded`), the most recent first. */
export function listDeadLettered(t: Tables, filter: InboxFilter, after: MessagePosition | null, limit: number) {
  return inOrder<Selected<typeof deadLetterColumns>>(t, deadLetterColumns, filter, 'desc', after, limit);
}

/** The next dead letters to discard, in the order in which they failed. */
export function oldestDeadLettered(t: Tables, scope: DeadLetterScope, after: MessagePosition | null, limit: number) {
  return inOrder<Selected<typeof positionColumns>>(t, positionColumns, scope, 'asc', after, limit);
}

function inOrder<R>(
  t: Tables,
  columns: Raw,
  scope: DeadLetterScope,
  direction: 'asc' | 'desc',
  after: MessagePosition | null,
  limit: number,
) {
  const order = new Raw(`order by finished_at ${direction}, message_id ${direction}, consumer ${direction}`);
  const sign = direction === 'asc' ? '>' : '<';
  // Not every database derives an index range from a row comparison.
  const position =
    after === null
      ? sql``
      : sql`and r.finished_at ${new Raw(`${sign}=`)} ${after.at}
          and (r.finished_at, r.message_id, r.consumer) ${new Raw(sign)} (${after.at}, ${after.id}, ${after.consumer})`;
  const pages = sourcesOf(t, scope, position).map(source => {
    return sql`select * from (select ${columns} ${source} ${order} limit ${t.syntax.limit(limit)}) as page`;
  });

  return sql<R>`${unionAll(pages)} ${order} limit ${limit}`;
}

/** For each consumer: how many dead letters match, the time of the newest, and how many a replay would change. */
export function countDeadLettered(t: Tables, filter: InboxFilter, countsReplayable: boolean) {
  const isReplayable = countsReplayable ? contentMeets(t, sql`and ${acceptsReplay}`) : sql`1 = 0`;
  const matches = sourcesOf(t, filter).map(source => {
    return sql`select consumer, finished_at, case when ${isReplayable} then 1 else 0 end as replayable ${source}`;
  });

  return sql<{ consumer: string; matched: Numeric; replayable: Numeric; newest: Numeric }>`
    select consumer, count(*) as matched, sum(replayable) as replayable, max(finished_at) as newest
    from (${unionAll(matches)}) as matches
    group by consumer order by consumer
  `;
}

/**
 * `from … where …` clauses that together have the matching receipts `r`. Ids and keys are looked up, and `is true` keeps
 * the other conditions from choosing the index. Otherwise each state is read in the order of `(state, finished_at)`.
 */
function sourcesOf(t: Tables, scope: DeadLetterScope, more: Statement = sql``): Statement[] {
  const { inbox, content, syntax } = t;
  const { ids, keys } = scope;
  const hasKey = oneOf(sql`c.ordering_key`, keys?.map(storedKey));
  const keyCheck = keys === undefined ? sql`` : sql`and ${contentMeets(t, hasKey)}`;
  const conditions = sql`${receiptConditions(scope)} ${more}`;

  if (ids !== undefined) {
    return [
      sql`from ${inbox} r ${syntax.useIndex('primary')}
        where (${isListed} ${conditions} ${keyCheck}) is true ${oneOf(sql`r.message_id`, ids)}`,
    ];
  }
  if (keys !== undefined && !scope.scansKeys) {
    // SQLite keeps the order of a cross join.
    return [
      sql`from (
          select message_id as stored_id, consumer as stored_consumer
          from ${content} c ${syntax.useIndex('durable_inbox_content_key')} where 1 = 1 ${hasKey}
        ) as found
        cross join ${inbox} r ${syntax.useIndex('primary')}
        where r.message_id = stored_id and r.consumer = stored_consumer and (${isListed} ${conditions}) is true`,
    ];
  }

  return ['dead_lettered', 'failed', 'processing'].map(state => {
    return sql`from ${inbox} r
      where r.state = ${new Raw(`'${state}'`)} and r.finished_at is not null ${conditions} ${keyCheck}`;
  });
}

function receiptConditions({ consumers, names, since, before, until }: DeadLetterScope): Statement {
  return sql`
    ${oneOf(sql`r.consumer`, consumers)} ${oneOf(sql`r.name`, names)}
    ${since === undefined ? sql`` : sql`and r.finished_at ${atOrAfter(instantOf(since)!)}`}
    ${before === undefined ? sql`` : sql`and r.finished_at < ${instantOf(before)}`}
    ${until === undefined ? sql`` : sql`and r.finished_at <= ${until}`}
  `;
}

/** Whether the receipt `r` has content that meets some `and` conditions. A scalar subquery is always one lookup. */
function contentMeets({ content, syntax }: Tables, conditions: Statement): Statement {
  return sql`(
    select 1 from ${content} c ${syntax.useIndex('primary')} where ${isReceiptOfContent} and (1 = 1 ${conditions}) is true
  ) is not null`;
}

/** Whether the content `c` belongs to a listed receipt in the scope. */
function isDeadLetter({ inbox, syntax }: Tables, scope: DeadLetterScope): Statement {
  return sql`(
    select 1 from ${inbox} r ${syntax.useIndex('primary')}
    where ${isReceiptOfContent} and (${isListed} ${receiptConditions(scope)}) is true
  ) is not null`;
}

/** Content is `running` beside a listed receipt if its consumer crashed just after the replay had failed. */
const acceptsReplay = sql`c.state in ('stored', 'running')`;

export type ReplayPosition = TableRow<'content', 'message_id' | 'ordinal'>;

/** The next messages of one consumer that a replay would change, oldest first. */
export function oldestReplayable(
  t: Tables,
  scope: DeadLetterScope,
  consumer: string,
  after: ReplayPosition | null,
  limit: number,
) {
  const { content, syntax } = t;
  const hasId = oneOf(sql`c.message_id`, scope.ids);
  const hasKey = oneOf(sql`c.ordering_key`, scope.keys?.map(storedKey));
  const ordinal = after && Number(after.ordinal);
  const isNext = sql`and c.consumer = ${consumer} ${
    after ? sql`and c.ordinal >= ${ordinal} and (c.ordinal > ${ordinal} or c.message_id > ${after.message_id})` : sql``
  }`;
  const select = (index: string, indexed: Statement, checked: Statement, order: Statement) => sql<ReplayPosition>`
    select message_id, ordinal from ${content} c ${syntax.useIndex(index)}
    where (${acceptsReplay} ${checked}) is true ${indexed} and ${isDeadLetter(t, scope)}
    order by ${order}, c.message_id limit ${syntax.limit(limit)}
  `;

  if (scope.ids !== undefined) {
    return select('primary', hasId, sql`${hasKey} ${isNext}`, sql`c.ordinal`);
  }
  return scope.keys === undefined || scope.scansKeys
    ? select('durable_inbox_content_order', isNext, hasKey, sql`c.ordinal`)
    : select('durable_inbox_content_key', hasKey, isNext, sql`c.ordinal`);
}

/** Leaves the receipts alone: the consumer resets each one when it claims the replay. */
export function requestReplays(t: Tables, { consumer, ids }: DeadLetterBatch, scope: DeadLetterScope = {}) {
  return t.syntax.update({
    table: t.content,
    alias: 'c',
    key: contentKey,
    set: { state: sql`'queued'`, due_at: sql`0`, token: sqlNull },
    where: sql`${withKeys('c', consumer, ids)} and (${acceptsReplay}) is true and ${isDeadLetter(t, scope)}`,
  });
}

/** Replaces the error of a discarded message, which would otherwise look as if its handler had succeeded. */
const discardedByOperator = 'Discarded by an operator.';

/** The receipts stay as `processed`, so that every version skips a redelivery, and `prune()` deletes them. */
export function discardReceipts(t: Tables, { consumer, ids }: DeadLetterBatch, scope: DeadLetterScope, now: Micros) {
  return t.syntax.update({
    table: t.inbox,
    alias: 'r',
    key: contentKey,
    set: {
      state: sql`'processed'`,
      token: sqlNull,
      lease_until: sqlNull,
      next_attempt_at: sqlNull,
      last_error: discardedByOperator,
      finished_at: now,
    },
    where: sql`${withIds(consumer, ids)} and (${isListed} ${receiptConditions(scope)}) is true`,
  });
}

/** `is true` keeps the lookup on the primary key, because other indexes of the content begin with the consumer. */
function withKeys(alias: string, consumer: string, ids: readonly string[]): Statement {
  return sql`(${new Raw(alias)}.consumer = ${consumer}) is true ${oneOf(sql`${new Raw(alias)}.message_id`, ids)}`;
}

/** May have more rows, of other combinations of the ids and consumers. */
function contentOfReceipts({ content, syntax }: Tables, receipts: readonly ReceiptKey[]): Statement {
  const distinct = (column: keyof ReceiptKey) => [...new Set(receipts.map(receipt => receipt[column]))];

  return sql`
    from ${content} ${syntax.useIndex('primary')}
    where (1 = 1 ${oneOf(sql`consumer`, distinct('consumer'))}) is true ${oneOf(sql`message_id`, distinct('message_id'))}
  `;
}

export function contentStates(t: Tables, receipts: readonly ReceiptKey[]) {
  return sql`select ${columnsOf('content', ['message_id', 'consumer', 'state'])} ${contentOfReceipts(t, receipts)}`;
}

/**
 * Reads the keys of stored messages without their content. If `ordering_key` may be a hash, `from_key` is the document
 * from its `key` property on. JSON escapes the quotes in a string, so the content can't imitate that property.
 */
export function contentKeys(t: Tables, { positionOf }: TextFunctions, receipts: readonly ReceiptKey[]) {
  const columns = columnsOf('content', ['message_id', 'consumer', 'state', 'ordering_key']);

  return sql<Selected<typeof columns> & { from_key: string | null }>`
    select ${columns},
      case when length(ordering_key) = 64 then substr(document, ${positionOf}(document, ${'"key":'})) end as from_key
    ${contentOfReceipts(t, receipts)}
  `;
}

export const headLength = 100_000;

/** Reads the first `headLength` characters of each document. */
export function contentHeads(t: Tables, receipts: readonly ReceiptKey[]) {
  return sql<TableRow<'content', 'message_id' | 'consumer' | 'state' | 'document'>>`
    select message_id, consumer, state, substr(document, 1, ${new Raw(String(headLength))}) as document
    ${contentOfReceipts(t, receipts)}
  `;
}

export function readDocument(t: Tables, receipt: ReceiptKey) {
  return sql`select ${columnsOf('content', ['state', 'document'])} ${contentOfReceipts(t, [receipt])}`;
}
