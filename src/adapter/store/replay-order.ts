import type { DeadLetterBatch, InboxScope, Overtaken, ReplayOrder } from '../../core/contracts/messages.ts';
import { nextTurn } from '../../core/loops/waiting.ts';
import {
  countOlderStored,
  countOlderUnstored,
  isLookup,
  listDeadLettered,
  orderedPositions,
} from '../sql/inbox-dead-letters.ts';
import { allBriefDeadLetters } from './brief-dead-letters.ts';
import type { StoreDeps } from './store-deps.ts';

/** The newest of a consumer's ordered messages that a replay queues. */
interface Newest {
  receivedAt: number;
  /** By stored key. */
  readonly ordinals: Map<string, number>;
}

const keysPerRead = 250;

/**
 * No index has the unstored dead letters, and a call for a few ids or keys must not read all. The oldest are the likely
 * ones, because they usually predate `keepDeadLetters`.
 */
const examinedByLookup = 100;

/** Call it before the replay is requested. */
export async function replayOrderOf(deps: StoreDeps, { isMember, ...filter }: InboxScope): Promise<ReplayOrder> {
  const { tables, read } = deps.bulkSearching ?? deps.session;
  const maySplitKeys = (filter.ids ?? filter.names ?? filter.since ?? filter.before) !== undefined;
  // A replay that fails again from now on has had its turn. This process's clock may differ from the consumers'.
  const [latest] = maySplitKeys ? await read(listDeadLettered(tables, {}, null, 1)) : [];
  const until = Number(latest?.finished_at ?? 0);
  const consumers = new Map<string, Newest>();

  async function add({ consumer, ids }: DeadLetterBatch): Promise<void> {
    for (const row of await read(orderedPositions(tables, consumer, ids))) {
      const newest = consumers.get(consumer) ?? { receivedAt: 0, ordinals: new Map<string, number>() };
      const key = row.ordering_key!;
      newest.receivedAt = Math.max(newest.receivedAt, Number(row.received_at));
      if (maySplitKeys) newest.ordinals.set(key, Math.max(newest.ordinals.get(key) ?? 0, Number(row.ordinal)));
      consumers.set(consumer, newest);
    }
  }

  async function overtakenOf(consumer: string, { receivedAt, ordinals }: Newest): Promise<Overtaken> {
    let stored = 0;
    for (const keys = [...ordinals]; keys.length > 0; await nextTurn()) {
      const [row] = await read(countOlderStored(tables, filter, consumer, keys.splice(0, keysPerRead), until));
      stored += Number(row!.older);
    }
    const examined = isLookup(filter) ? examinedByLookup : null;
    const [row] = await read(countOlderUnstored(tables, filter, consumer, receivedAt, examined));
    const others = await olderNonMembers(consumer, { receivedAt, ordinals });

    return {
      consumer,
      stored: stored + others.stored,
      unstored: Number(row!.older),
      unselectedUnstored: Number(row!.unselected) + others.unstored,
    };
  }

  /** The statements above take every dead letter that meets the filter for a selected one. */
  async function olderNonMembers(consumer: string, { receivedAt, ordinals }: Newest) {
    const older = { stored: 0, unstored: 0 };
    if (isMember === undefined) return older;

    for await (const letters of allBriefDeadLetters(deps, { ...filter, consumers: [consumer] })) {
      const others = letters.filter(letter => letter.at <= until && !isMember(letter));
      const ids = others.filter(({ storage }) => storage === 'stored' || storage === 'failed_again').map(x => x.id);
      older.unstored += others.filter(letter => letter.storage === null && letter.receivedAt <= receivedAt).length;
      while (ids.length > 0) {
        const rows = await read(orderedPositions(tables, consumer, ids.splice(0, keysPerRead)));
        older.stored += rows.filter(
          row => Number(row.ordinal) <= (ordinals.get(row.ordering_key!) ?? -Infinity),
        ).length;
      }
    }

    return older;
  }

  return {
    add,
    async overtaken() {
      const all = [];
      for (const [consumer, newest] of consumers) all.push(await overtakenOf(consumer, newest));
      return all;
    },
  };
}
