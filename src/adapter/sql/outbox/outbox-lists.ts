import { microsOf, type Micros } from '../../../core/basics/time.ts';
import type { OutboxFilter } from '../../../core/contracts/messages/outbox-queries.ts';
import type { MessagePosition } from '../../../core/contracts/messages/message-position.ts';
import { outboxStates, type OutboxState } from '../../../core/messages/outbox-states.ts';
import { atOrAfter } from '../at-or-after.ts';
import { Raw, sql, type Command, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import { oneOf } from '../one-of.ts';

const listed = new Raw(
  'id, name, version, destination, ordering_key, state, stop_code, send_count, failure_count, last_error, next_send_at, ' +
    'send_deadline, receipt, correlation_id, changed_by, created_at, finished_at',
);

/**
 * Messages that an operator can act on: not sent, not discarded, and not being sent by an outbox relay
 * (`jobs.relay()`).
 */
const isWaiting = new Raw(`(state = 'pending' or (state = 'review' and finished_at is null))`);
const isStopped = new Raw(`state = 'review' and finished_at is null`);

/** Lists messages, newest first, with keyset pagination. */
export function listMessages(
  { outbox }: Tables,
  filter: OutboxFilter,
  after: MessagePosition | null,
  limit: number,
): Statement {
  // Not every database derives an index range from a row comparison.
  const position =
    after === null ? sql`` : sql`and created_at <= ${after.at} and (created_at, id) < (${after.at}, ${after.id})`;

  return sql`
    select ${listed} from ${outbox}
    where 1 = 1 ${matching(filter)} ${position}
    order by created_at desc, id desc
    limit ${limit}
  `;
}

export function readMessage({ outbox }: Tables, id: string): Statement {
  return sql`select ${listed}, document from ${outbox} where id = ${id}`;
}

/**
 * Counts the unsent messages and the stopped ones, which wait for an operator in the state `review`. Each count uses
 * its own index.
 */
export function countMessages({ outbox }: Tables): Statement {
  return sql`
    select
      (select count(*) from ${outbox} where state = 'pending' or state = 'sending') as pending,
      (select count(*) from ${outbox} where ${isStopped}) as review
  `;
}

export function firstDue({ outbox }: Tables): Statement {
  return sql`select (select next_send_at from ${outbox} where state = 'pending' order by next_send_at limit 1) as "firstDueAt"`;
}

/**
 * Summarizes the backlog: the first due time, the oldest `pending` and `sending` messages, and the number of stopped
 * ones. Reads at most `limit` messages of each state: the unsent ones that are due first, and the newest stopped ones.
 */
export function unsentMessages(t: Tables, limit: number): Statement {
  const oldest = (state: OutboxState) => sql`
    select min(created_at) from (
      select created_at from ${t.outbox} where state = ${new Raw(`'${state}'`)} order by next_send_at limit ${t.syntax.limit(limit)}
    ) as next_in_line
  `;

  return sql`
    select
      (${firstDue(t)}) as first_due_at,
      (${oldest('pending')}) as oldest_pending,
      (${oldest('sending')}) as oldest_sending,
      (
        select count(*) from (select 1 from ${t.outbox} where ${isStopped} order by created_at desc limit ${t.syntax.limit(limit)}) as newest
      ) as stopped
  `;
}

export function anyDue({ outbox }: Tables, now: Micros): Statement {
  const isDue = (state: OutboxState) => sql`
    exists (select 1 from ${outbox} where state = ${new Raw(`'${state}'`)} and next_send_at <= ${now})
  `;

  return sql`select ${isDue('pending')} or ${isDue('sending')} as "isAnyDue"`;
}

/** Counts the messages older than `before` that no relay has ever claimed. */
export function neverClaimed({ outbox }: Tables, before: Micros): Statement {
  return sql`
    select count(*) as count, min(created_at) as since
    from ${outbox}
    where state = 'pending' and next_send_at < ${before} and lease_epoch = 0 and created_at < ${before}
  `;
}

/**
 * Counts the messages that match (`matched`), and those of them that can be resent or discarded (`open`). Without `ids`
 * in the filter, only the latter match.
 */
export function countChangeable({ outbox }: Tables, filter: OutboxFilter, to: 'resent' | 'discarded'): Statement {
  const isOpen = to === 'resent' ? isStopped : isWaiting;

  return sql`
    select count(*) as matched, coalesce(sum(case when ${isOpen} then 1 else 0 end), 0) as open
    from ${outbox}
    where 1 = 1 ${matching(filter)} ${filter.ids === undefined ? sql`and ${isOpen}` : sql``}
  `;
}

interface OperatorChange {
  readonly actor: string | null;
  readonly limit: number;
  readonly now: Micros;
}

/**
 * Makes stopped messages due now. They keep their id, their document and `created_at`, by which the messages of one
 * ordering key are sent in order.
 */
export function resendMessages(t: Tables, filter: OutboxFilter, { actor, limit, now }: OperatorChange): Command {
  const set = sql`state = 'pending', next_send_at = ${now}, failure_count = 0, stop_code = null, changed_by = ${actor}`;

  return updateMatching(t, set, isStopped, filter, limit);
}

/** Discards messages permanently, which unblocks later messages with the same ordering key. */
export function discardMessages(t: Tables, filter: OutboxFilter, { actor, limit, now }: OperatorChange): Command {
  const set = sql`state = 'review', stop_code = 'discarded', finished_at = ${now}, changed_by = ${actor}`;

  return updateMatching(t, set, isWaiting, filter, limit);
}

/** Each message is checked again, because replaying a dead letter may have made it pending since it was chosen. */
export function deleteFinishedMessages({ outbox, syntax }: Tables, before: Micros, limit: number): Command {
  const finished = (state: string) => sql`
    select id from (
      select id from ${outbox}
      where state = ${state} and finished_at is not null and finished_at < ${before}
      order by finished_at
      limit ${limit}
    ) ${new Raw(state)}
  `;

  return syntax.delete({
    table: outbox,
    key: ['id'],
    chosen: sql`${finished('sent')} union all ${finished('review')} limit ${limit}`,
    where: sql`(finished_at < ${before}) is true`,
  });
}

/**
 * Updates up to `limit` matching messages. After waiting for a row lock, the database evaluates only the outer
 * conditions again, so they repeat the filter. `is true` keeps the plan on the primary key.
 */
function updateMatching(t: Tables, set: Statement, isOpen: Raw, filter: OutboxFilter, limit: number): Command {
  const isMatch = sql`${isOpen} ${matching(filter)}`;
  const found = filter.ids === undefined ? isMatch : sql`(${isMatch}) is true ${oneOf(sql`id`, filter.ids)}`;
  const chosen = sql`select id from ${t.outbox} where ${found} limit ${limit}`;

  return t.syntax.update({ table: t.outbox, key: ['id'], set, chosen, where: sql`(${isMatch}) is true` });
}

function matching(filter: OutboxFilter): Statement {
  const { ids, states, reasons, names, destinations, keys, createdFrom, createdBefore } = filter;
  const conditions = [
    oneOf(sql`id`, ids),
    states === undefined ? sql`` : sql`and ${new Raw(isInState(states))}`,
    oneOf(sql`stop_code`, reasons),
    oneOf(sql`name`, names),
    oneOf(sql`destination`, destinations),
    oneOf(sql`ordering_key`, keys),
    createdFrom === undefined ? sql`` : sql`and created_at ${atOrAfter(microsOf(createdFrom))}`,
    createdBefore === undefined ? sql`` : sql`and created_at < ${microsOf(createdBefore)}`,
  ];

  return conditions.reduce((all, condition) => sql`${all} ${condition}`);
}

/** The states are literals: with bound parameters, SQLite couldn't use the partial indexes. */
function isInState(states: readonly OutboxState[]): string {
  const known = outboxStates.filter(state => states.includes(state));
  return known.length === 0 ? '1 = 0' : `(${known.map(state => `state = '${state}'`).join(' or ')})`;
}
