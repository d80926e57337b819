import { dateOf, type Micros } from '../../core/basics/clock.ts';
import type { HeldKeyFilter, HeldMessageKey, HeldMessageKeys } from '../../core/contracts/messages.ts';
import { nextTurn } from '../../core/loops/waiting.ts';
import {
  activeKeys,
  backlogsOf,
  dueWaitingMessages,
  holdersOf,
  maxExamined,
  recentHolders,
  recentlyFreed,
  type HolderRow,
  type KeyRow,
} from '../sql/held-keys.ts';
import { claimedSources } from '../sql/inbox-dead-letters.ts';
import { queriesPerUnion } from '../sql/syntax.ts';
import { consumersWithDueContent } from './replay-progress.ts';
import type { StoreDeps } from './store-deps.ts';
import { canReadContent, keyOf, originalKeys } from './stored-content.ts';

const maxListed = 100;
/** A message that is due later than this, as after a long snooze, holds up its key as a dead letter would. */
const longestDelayMicros = 30 * 60 * 1e6;

/** A key that may be held. `due_at` is set if messages wait for it. */
type Candidate = KeyRow & { readonly due_at?: number };
/** `holder` is undefined if nobody runs its waiting messages. */
type Held = Candidate & { readonly holder: HolderRow | undefined };

/** @param overdueBefore a key without a holder is listed if its messages have been due since before this time */
export async function heldKeysOf(
  deps: StoreDeps,
  filter: HeldKeyFilter,
  overdueBefore: Micros,
): Promise<HeldMessageKeys> {
  const candidates = (await canReadContent(deps, deps.session.read)) ? await candidatesOf(deps, filter) : [];
  const held: Held[] = [];
  // SQLite is synchronous: yield to the event loop.
  for (; candidates.length > 0 && held.length < maxListed; await nextTurn()) {
    held.push(...(await heldAmong(deps, candidates.splice(0, queriesPerUnion), overdueBefore)));
  }

  const keys = held.length === 0 ? [] : await withBacklogs(deps, held.slice(0, maxListed));
  return Object.freeze({ keys, isMore: held.length + candidates.length > maxListed });
}

/** Keys with waiting messages come first, because the limit must not cut them off. */
async function candidatesOf({ session }: StoreDeps, filter: HeldKeyFilter): Promise<Candidate[]> {
  const { tables, read } = session;
  const waiting: Candidate[] = [];
  for (const consumer of filter.consumers ?? (await consumersWithDueContent(session))) {
    const rows = await read(dueWaitingMessages(tables, consumer, filter));
    waiting.push(...rows.map(row => ({ ...row, due_at: Number(row.due_at) })));
  }

  const all = [...waiting.sort((a, b) => a.due_at! - b.due_at!), ...(await read(recentHolders(tables, filter)))];
  return [...Map.groupBy(all, idOf).values()].map(([first]) => first!);
}

async function heldAmong(deps: StoreDeps, candidates: readonly Candidate[], overdueBefore: Micros): Promise<Held[]> {
  const { tables, read } = deps.session;
  const holders = byKey(await read(holdersOf(tables, candidates)));
  const overdue = candidates.filter(each => !holders.has(idOf(each)) && (each.due_at ?? Infinity) < overdueBefore);
  const stalled = overdue.length === 0 ? [] : await stalledAmong(deps, overdue, overdueBefore);

  return candidates
    .filter(each => holders.has(idOf(each)) || stalled.includes(each))
    .map(each => ({ ...each, holder: holders.get(idOf(each)) }));
}

async function stalledAmong({ session, clock }: StoreDeps, overdue: readonly Candidate[], since: Micros) {
  const { tables, read } = session;
  const active = byKey(await read(activeKeys(tables, overdue, since, clock.now() + longestDelayMicros)));
  const idle = overdue.filter(each => !active.has(idOf(each)));
  const stalled: Candidate[] = [];

  for (const [consumer, own] of Map.groupBy(idle, each => each.consumer)) {
    const hasProgress = (await read(recentlyFreed(tables, consumer, since, clock.now()))).length > 0;
    // Receipts have no source, so only the claims tell which source the progress belongs to.
    const claimed = hasProgress ? await read(claimedSources(tables, consumer, clock.now())) : [];
    if (hasProgress && claimed.length === 0) continue;

    stalled.push(...own.filter(each => !claimed.some(({ source }) => source === each.source)));
  }

  return stalled;
}

async function withBacklogs(deps: StoreDeps, held: readonly Held[]): Promise<readonly HeldMessageKey[]> {
  const { tables, read } = deps.session;
  const backlogs = byKey(await read(backlogsOf(tables, held)));
  const originals = await originalKeys(deps, read, held);

  const keys = held.map(each => {
    const { consumer, holder } = each;
    const backlog = backlogs.get(idOf(each));
    // A key without a holder may have only a message whose claim has expired.
    const count = Number(backlog?.waiting ?? (holder ? 0 : 1));
    const times = [holder?.failed_at, backlog?.received_at, each.due_at].flatMap(at => (at == null ? [] : Number(at)));

    return Object.freeze({
      consumer,
      source: (holder ?? backlog ?? each).source,
      key: originals.get(keyOf(each))!,
      holderId: holder?.message_id ?? null,
      nextId: (backlog ?? (holder ? undefined : each))?.message_id ?? null,
      waiting: { count: Math.min(count, maxExamined), isMore: count > maxExamined },
      since: dateOf(Math.min(...times, deps.clock.now())),
    });
  });

  return Object.freeze(keys.sort((a, b) => Number(!a.nextId) - Number(!b.nextId) || +a.since - +b.since));
}

type StoredKey = Pick<KeyRow, 'consumer' | 'ordering_key'>;

function byKey<R extends StoredKey>(rows: readonly R[]): Map<string, R> {
  return new Map(rows.map(row => [idOf(row), row]));
}

function idOf({ consumer, ordering_key }: StoredKey): string {
  return `${consumer}\0${ordering_key}`;
}
