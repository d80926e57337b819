import { dateOf, type Micros } from '../../core/basics/clock.ts';
import type { BoundedCount } from '../../core/contracts/job-queries.ts';
import type { InboxScope } from '../../core/contracts/messages.ts';
import type { InboxSummary, ReplayProgress, StartedReplay } from '../../core/internal-api/inbox-summary.ts';
import { nextTurn } from '../../core/loops/waiting.ts';
import { countListed, overdueConsumers, withoutWaiting } from '../sql/inbox-dead-letters.ts';
import { discardedError } from '../../core/input/message-error-kind.ts';
import {
  countFailing,
  replayPhases,
  startedReplays,
  unstoredReplays,
  type StartedRow,
  type ReplayPhase,
} from '../sql/replay-progress.ts';
import { allReceipts, anyRow, partEnd, rangePart } from '../sql/search/messages.ts';
import type { Session } from '../sql/session.ts';
import type { Numeric } from '../sql/table-rows.ts';
import type { StoreDeps } from './store-deps.ts';
import { canReadContent } from './stored-content.ts';

/** The limit of each count, as for jobs. */
const maxCounted = 10_000;

/** Counts the dead letters, the failing messages and the replays. */
export async function summaryOf(deps: StoreDeps): Promise<InboxSummary | null> {
  const session = deps.searching ?? deps.session;
  const { tables, read } = session;
  if (!(await deps.dialect.hasTable(read, tables.inbox, 'select'))) return null;
  // Every overview asks, also in an application without messages.
  if ((await read(anyRow(tables, 'inbox'))).length === 0) {
    return { deadLetters: bounded(0), failing: bounded(0), waitingForDelivery: bounded(0), replays: [] };
  }

  const now = deps.clock.now();
  const hasContent = await canReadContent(deps, read);

  const [listed] = await read(countListed(tables, maxCounted + 1));
  const unfinished = await unfinishedOf(deps, session, hasContent);
  const replays = [];
  for (const consumer of hasContent ? await consumersWithDueContent(session) : []) {
    replays.push(...(await progressOf(session, consumer, now)));
  }
  const areReplaysHidden = !hasContent && (await deps.dialect.mayHideRows?.(read, tables.content));

  return {
    deadLetters: bounded(listed!.listed),
    ...unfinished,
    replays,
    ...(areReplaysHidden && { areReplaysHidden }),
  };
}

/** No index covers unfinished receipts, so the counts of a large inbox are lower bounds. */
async function unfinishedOf({ dialect, clock }: StoreDeps, { tables, read }: Session, hasContent: boolean) {
  const isMore = (await read(partEnd(tables, allReceipts, null, maxCounted))).length > 0;
  const examined = isMore ? dialect.recentReceipts(tables) : rangePart(tables, allReceipts, null, null);
  const unfinished = hasContent ? withoutWaiting(tables, examined) : examined;
  const [row] = await read(countFailing(tables, unfinished, hasContent, clock.now(), maxCounted));

  return {
    failing: { count: Number(row!.failing), isMore },
    waitingForDelivery: { count: Number(row!.waiting), isMore },
  };
}

function bounded(found: Numeric): BoundedCount {
  return { count: Math.min(Number(found), maxCounted), isMore: Number(found) > maxCounted };
}

export async function consumersWithDueContent({ tables, read }: Session): Promise<string[]> {
  return (await read(overdueConsumers(tables, Number.MAX_SAFE_INTEGER))).map(row => row.consumer).sort();
}

async function progressOf({ tables, read }: Session, consumer: string, now: Micros): Promise<ReplayProgress[]> {
  const rows = await read(replayPhases(tables, consumer, now, maxCounted));
  const isMore = rows.reduce((sum, row) => sum + Number(row.replays), 0) === maxCounted;
  const sources = new Set(rows.filter(row => row.phase !== null).map(row => row.source));

  return [...sources].sort().map(source => {
    const own = rows.filter(row => row.source === source);
    const countOf = (phase: ReplayPhase) => Number(own.find(row => row.phase === phase)?.replays ?? 0);
    const isIdle = countOf('running') === 0 && own.every(row => Number(row.last_due) <= now);
    const dueTimes = own.flatMap(row => (row.phase === null ? [] : Number(row.first_due)));
    const idleSince = isIdle ? dateOf(Math.min(...dueTimes)) : null;
    const counts = { queued: countOf('queued'), running: countOf('running'), retrying: countOf('retrying') };

    return { consumer, source, ...counts, isMore, idleSince };
  });
}

/** @param latest how many of each consumer's replays to examine, from the one that is due last; null for all */
export async function startedReplaysOf(
  deps: StoreDeps,
  scope: InboxScope,
  latest: number | null,
): Promise<StartedReplay[]> {
  const session = deps.bulkSearching ?? deps.session;
  const { tables, read } = session;
  const hasContent = await canReadContent(deps, read);
  const { ids, keys } = scope;

  let rows = ids !== undefined && keys === undefined ? await read(unstoredReplays(tables, scope, ids, hasContent)) : [];
  for (const consumer of hasContent ? new Set(scope.consumers ?? (await consumersWithDueContent(session))) : []) {
    rows = rows.concat(await read(startedReplays(tables, scope, consumer, deps.clock.now(), latest)));
    // SQLite is synchronous: yield to the event loop.
    await nextTurn();
  }

  return rows.filter(row => mayBeMember(row, scope)).map(row => toStarted(row, scope));
}

function mayBeMember({ message_id: id, consumer, error }: StartedRow, { isMember }: InboxScope): boolean {
  // A message at its delivery limit was listed with another error than its own.
  const errors = error === null ? [undefined] : [error, discardedError];
  return errors.some(each => isMember?.({ id, consumer, error: each }) !== false);
}

/**
 * A started replay isn't listed, so only a caller who names it means to discard it. A key doesn't name it, because a
 * waiting message of that key looks the same after one failure.
 */
export function namesReplays({ ids, isByFailure }: InboxScope): boolean {
  return ids !== undefined && !isByFailure;
}

function toStarted(row: StartedRow, scope: InboxScope): StartedReplay {
  const isErasable = namesReplays(scope) && Number(row.is_running) === 0;
  const status = isErasable ? 'retrying' : scope.isByFailure ? 'uncertain' : 'running';
  return { id: row.message_id, consumer: row.consumer, receivedAt: dateOf(Number(row.received_at)), status };
}
