import type { Micros } from '../../core/basics/clock.ts';
import type { DeadLetterBatch, InboxFilter } from '../../core/contracts/messages.ts';
import { oneOf } from './conditions.ts';
import { isContentOf, isWaiting, storedKey, withIds } from './inbox-content.ts';
import {
  contentMeets,
  discardWhere,
  errorHead,
  ofReceipt,
  receiptConditions,
  waitsForKey,
} from './inbox-dead-letters.ts';
import { sql, type Statement } from './statement.ts';
import type { Numeric, TableRow } from './table-rows.ts';
import type { Tables } from './tables.ts';

export type ReplayPhase = 'queued' | 'running' | 'retrying';

/**
 * Counts a consumer's replays by source and phase, which is null for a processed or waiting message. It reads those that
 * are due last, because a claim and a retry both move `due_at` into the future.
 */
export function replayPhases(t: Tables, consumer: string, now: Micros, limit: number) {
  const phase = sql`case
    when r.state = 'processed' or ${waitsForKey} then null
    when r.finished_at is not null or (c.state = 'queued' and c.due_at <= ${now}) then 'queued'
    when ${isLeased(now)} then 'running'
    when r.failure_count > 0 or r.next_attempt_at > ${now} then 'retrying'
    when ${isClaimed(now)} then 'running'
    else 'queued'
  end`;

  return sql<{ source: string; phase: ReplayPhase | null } & Record<'replays' | 'first_due' | 'last_due', Numeric>>`
    select source, phase, count(*) as replays, min(due_at) as first_due, max(due_at) as last_due
    from (
      select source, due_at, ${ofReceipt(t, phase)} as phase
      from (${dueLast(t, consumer, limit)}) as c
    ) as replays
    group by source, phase
  `;
}

function isLeased(now: Micros): Statement {
  return sql`(r.state = 'processing' and r.lease_until > ${now})`;
}

function isClaimed(now: Micros): Statement {
  return sql`(c.state = 'running' and c.due_at > ${now})`;
}

const contentColumns = sql`message_id, consumer, token, source, state, due_at`;

function dueLast({ content, syntax }: Tables, consumer: string, limit: number): Statement {
  return sql`
    select ${contentColumns} from ${content} ${syntax.useIndex('durable_inbox_content_due')}
    where consumer = ${consumer} and due_at is not null
    order by due_at desc limit ${syntax.limit(limit)}
  `;
}

export type StartedRow = TableRow<'content', 'message_id' | 'consumer'> & {
  readonly received_at: Numeric;
  /** Null if an attempt of the replay has replaced the error of the dead letter. */
  readonly error: string | null;
  readonly is_running: Numeric;
};

/**
 * A consumer's stored messages whose receipt a replay has reset.
 *
 * @param latest how many of the replays that are due last to examine; null for all
 */
export function startedReplays(t: Tables, filter: InboxFilter, consumer: string, now: Micros, latest: number | null) {
  const candidates = latest === null ? candidatesOf(t, filter, consumer) : dueLast(t, consumer, latest);
  const isRunning = sql`case when ${isLeased(now)} or ${isUnreadable} then 1 else 0 end`;

  return sql<StartedRow>`
    select message_id, consumer, ${ofReceipt(t, sql`r.received_at`)} as received_at,
      ${ofReceipt(t, errorHead, sql`r.failure_count = 0`)} as error, ${ofReceipt(t, isRunning)} as is_running
    from (${candidates}) as c
    where ${ofReceipt(t, sql`1`, sql`${isStarted(filter)} and not ${waitsForKey}`)} is not null
    order by received_at, message_id
  `;
}

function candidatesOf(t: Tables, { ids, keys }: InboxFilter, consumer: string): Statement {
  const hasKey = oneOf(sql`ordering_key`, keys?.map(storedKey));
  const from = (index: string) => sql`select ${contentColumns} from ${t.content} ${t.syntax.useIndex(index)}`;

  if (ids !== undefined) {
    return sql`${from('primary')} where ${isContentOf(t, [consumer], ids)} and (1 = 1 ${hasKey}) is true`;
  }
  // The limit cuts nothing off. With the order, it keeps PostgreSQL from reading all of the consumer's dead letters.
  return keys === undefined
    ? dueLast(t, consumer, 2 ** 31 - 1)
    : sql`${from('durable_inbox_content_key')} where (consumer = ${consumer} and due_at is not null) is true ${hasKey}`;
}

/** Only the arrival, which preceded the failure, can rule out `before`. */
function isStarted({ since: _, ...filter }: InboxFilter): Statement {
  return sql`r.state <> 'processed' and r.finished_at is null and not ${isWaiting}
    ${receiptConditions(filter, sql`r.received_at`)}`;
}

/**
 * The replay of an unreadable delivery runs on the receipt of the message that it turns out to be. A discard can't find
 * that one, so it takes the replay for running until it has ended.
 */
const isUnreadable = sql`(r.name = 'unreadable' and substr(r.message_id, 1, 11) = 'unreadable:')`;

/** Whether a replay has reset the receipt `r`, and no attempt has failed since. */
const isReset = sql`r.state = 'failed' and r.failure_count = 0 and r.last_error is not null and r.finished_at is null`;

/**
 * Like `startedReplays`, for unstored messages. No index has them, so it needs their ids. Once such a replay has been
 * delivered, nothing tells it from a live message that has failed, so both count as running.
 */
export function unstoredReplays(t: Tables, filter: InboxFilter, ids: readonly string[], hasContent: boolean) {
  return sql<StartedRow>`
    select message_id, consumer, received_at, case when r.failure_count = 0 then ${errorHead} end as error,
      case when ${isReset} then 0 else 1 end as is_running
    from ${t.inbox} r ${t.syntax.useIndex('primary')}
    where (${isStarted(filter)} and not ${isStored(t, hasContent)}) is true
      ${oneOf(sql`message_id`, ids)}
  `;
}

/** Leaves the replays whose handler may be running. The next attempt of the others finds their receipt processed. */
export function discardStartedReplays(t: Tables, { consumer, ids }: DeadLetterBatch, now: Micros) {
  const isErasable = sql`${isStarted({})} and not ${isLeased(now)} and not ${isUnreadable}`;
  return discardWhere(t, sql`${withIds(consumer, ids)} and (${isErasable}) is true`, now);
}

function isStored(t: Tables, hasContent: boolean): Statement {
  return hasContent ? sql`(${contentMeets(t, sql``)})` : sql`(1 = 0)`;
}

/**
 * Counts the receipts that `failingReceipts` lists, without the replays that are about to run.
 *
 * @param recent a bounded part of the inbox, because no index covers unfinished rows
 */
export function countFailing(t: Tables, recent: Statement, hasContent: boolean, now: Micros, limit: number) {
  return sql<{ failing: Numeric; waiting: Numeric }>`
    select count(*) as failing, count(is_waiting) as waiting from (
      select case when ${isReset} then 1 end as is_waiting
      from (${recent}) as r
      where finished_at is null
        and (failure_count > 0 or (coalesce(lease_until, next_attempt_at, 0) <= ${now} and not ${isStored(t, hasContent)}))
      limit ${t.syntax.limit(limit)}
    ) as failing
  `;
}
