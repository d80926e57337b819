import type { Micros } from '../../../core/basics/clock.ts';
import {
  abandonedError,
  claimedColumns,
  messageIdColumn,
  outcomeAssignments,
  outcomeColumns,
  type ClaimedMessageRow,
  type FirstMessageRow,
  type MessageClaim,
  type MessageIdRow,
  type MessageOutcomeRow,
  type MessageStatements,
  type NewestMessageRow,
  type NextMessageRow,
} from '../outbox.ts';
import { list, sql, type Raw, type Run, type Statement } from '../statement.ts';
import { readLatest } from '../read-latest.ts';
import { joined } from '../syntax.ts';
import type { Tables } from '../tables.ts';
import { byPrimaryKey, hasKeyOf, jsonRecords, slicesBySize } from './fragments.ts';

/** Reading this many index entries takes about as long as a round trip. */
const keyPageSize = 250;

export const mysqlMessages: MessageStatements = {
  locksDuplicates: true,
  // Escaping can double it, and MariaDB closes the connection for a statement of 16 MiB.
  maxDocumentBytes: 4 * 1024 * 1024,
  recentReceipts: ({ inbox }) => sql`
    select * from ${inbox} force index (durable_inbox_message_finished)
    where state in ('processing', 'failed') and finished_at is null limit 20000
  `,
  newestOfKeys: ({ write, tables }, keys) => write(readLatest(lock => newestOfKeys(tables, keys, lock))),
  firstOfKeys: (tables, after, limit, now) => run => firstOfKeys(run, tables, after, limit, now),
  nextOfKeys,
  dueMessageIds: (tables, now, limit) => dueMessageIds(tables, { from: 0, now, limit }, sql``),
  claimMessages: ({ write, tables }, claim) => write(run => claimMessages(run, tables, claim)),
  settleMessages: ({ write, tables }, token, rows) => write(run => settleMessages(run, tables, token, rows)),
};

function newestOfKeys({ outbox }: Tables, keys: readonly string[], lock: Raw): Statement<NewestMessageRow> {
  const newestOf = (key: string) => sql<NewestMessageRow>`(
    select ordering_key as "key", created_at as "createdAt" from ${outbox} force index (durable_outbox_message_key)
    where finished_at is null and ordering_key = ${key} order by created_at desc limit 1 ${lock}
  )`;

  return joined(keys.map(newestOf), ' union all ');
}

/**
 * Reads the index in pages, each of which starts after the last key of the page before. A loose index scan would be
 * shorter, but the optimizer may read a key's whole backlog instead.
 */
async function firstOfKeys(
  run: Run,
  { outbox }: Tables,
  after: string,
  limit: number,
  now: Micros,
): Promise<FirstMessageRow[]> {
  const firsts: FirstMessageRow[] = [];
  while (firsts.length < limit) {
    const page = await run(sql<FirstMessageRow>`
      select m.ordering_key as "key", m.id, m.state <> 'review' and m.next_send_at <= ${now} as "isDue"
      from (
        select id, row_number() over (partition by ordering_key order by created_at, id) as ordinal from (
          select id, ordering_key, created_at from ${outbox} force index (durable_outbox_message_key)
          where finished_at is null and ordering_key > ${firsts.at(-1)?.key ?? after}
          order by ordering_key, created_at limit ${Math.min(limit, keyPageSize)}
        ) as page
      ) as ranked straight_join ${outbox} m ${byPrimaryKey} on m.id = ranked.id
      where ranked.ordinal = 1 order by m.ordering_key
    `);
    if (page.length === 0) break;
    firsts.push(...page);
  }

  return firsts.slice(0, limit);
}

function nextOfKeys({ outbox }: Tables, keys: readonly string[], now: Micros): Statement<NextMessageRow> {
  const nextOf = (key: string) => sql<NextMessageRow>`(
    select case when state <> 'review' and next_send_at <= ${now} then id end as id
    from ${outbox} force index (durable_outbox_message_key)
    where finished_at is null and ordering_key = ${key} order by created_at limit 1
  )`;

  return joined(keys.map(nextOf), ' union all ');
}

/** With a column that is always null in the `order by`, the server would sort the whole range. */
function dueMessageIds(t: Tables, due: { from: Micros; now: Micros; limit: number }, lock: Statement) {
  const inState = (state: string) => sql`(
    select id, next_send_at from ${t.outbox} force index (durable_outbox_message_due)
    where state = ${state} and ordering_key is null and next_send_at between ${due.from} and ${due.now}
    order by next_send_at limit ${due.limit} ${lock}
  )`;

  return sql<MessageIdRow>`${inState('pending')} union all ${inState('sending')} order by next_send_at limit ${due.limit}`;
}

/** A message that is still `sending` was abandoned by its relay, which counts as a failure. */
async function claimMessages(run: Run, t: Tables, claim: MessageClaim): Promise<ClaimedMessageRow[]> {
  const { token, leaseUntil, spread, now } = claim;
  const messages = sql`${t.outbox} ${byPrimaryKey}`;
  const lock = sql`for update skip locked`;
  const locked = await run(
    claim.of === 'unordered'
      ? dueMessageIds(t, claim, lock)
      : sql`
          select ${messageIdColumn} from ${messages}
          where id in (${list(claim.ids)}) and state in ('pending', 'sending') and next_send_at <= ${now} ${lock}
        `,
  );
  if (locked.length === 0) {
    return [];
  }

  const isLocked = hasKeyOf(['id'], locked);
  await run(sql`
    update ${messages}
    set last_error = if(state = 'sending', ${abandonedError}, last_error),
      failure_count = failure_count + (state = 'sending'), state = 'sending', lock_token = ${token},
      lease_until = ${leaseUntil}, next_send_at = ${leaseUntil} + cast(rand() * ${spread} as signed),
      lease_epoch = lease_epoch + 1, send_count = send_count + 1
    where ${isLocked}
  `);

  return run(sql`select ${claimedColumns} from ${messages} where ${isLocked}`);
}

async function settleMessages(
  run: Run,
  t: Tables,
  token: string,
  rows: readonly MessageOutcomeRow[],
): Promise<MessageIdRow[]> {
  const held = await run(sql`
    select ${messageIdColumn} from ${t.outbox} ${byPrimaryKey}
    where ${hasKeyOf(['id'], rows)} and lock_token = ${token} and state = 'sending' for update
  `);
  const heldIds = new Set(held.map(({ id }) => id));
  const outcomes = rows.filter(({ id }) => heldIds.has(id));

  // It writes even without outcomes, because that is how a relay tests whether the database accepts writes.
  for (const slice of outcomes.length === 0 ? [[]] : slicesBySize(outcomes)) {
    await run(sql`
      update ${jsonRecords(slice, outcomeColumns)} as o
      straight_join ${t.outbox} m ${byPrimaryKey} on m.id = o.id
      set ${outcomeAssignments}
    `);
  }

  return held;
}
