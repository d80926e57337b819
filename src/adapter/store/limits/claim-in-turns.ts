import type { Attempt } from '../../../core/contracts/attempt.ts';
import type { ClaimRequest } from '../../../core/contracts/job-store.ts';
import type { ProposedKey } from '../../sql/claims/key-statements.ts';
import type { StoreDeps } from '../store-deps.ts';
import { claimKeys } from './claim-keys.ts';
import type { LaneKeys } from './lane-keys.ts';
import type { ReservedKeys } from './reserved-keys.ts';
import { byArrival, type Turns } from '../../../core/stores/turns.ts';

export interface TurnsResult {
  readonly attempts: readonly Attempt[];
  /** Whether the lanes may have further jobs that could start now. */
  readonly hasMore: boolean;
}

/** How many statements in a row may start nothing. The next claim continues with the keys that follow. */
const maxMisses = 6;
/** How many jobs a claim may read in order to fill its limit from keys with unequal numbers of jobs. */
const maxCandidates = 1000;

/** Claims from the proposed keys whose turn has come, in lanes of one priority. */
export async function claimInTurns(
  deps: StoreDeps,
  request: Pick<ClaimRequest, 'executorId' | 'limit' | 'maxSuspicion'>,
  lanes: readonly LaneKeys[],
  turns: Turns,
  reserved: ReservedKeys,
): Promise<TurnsResult> {
  const { executorId, limit, maxSuspicion } = request;
  const proposals = reserved.without(proposalsOf(lanes));
  const isProposed = new Set(proposals.map(({ key }) => key));
  const due = lanes.length === 1 ? lanes[0]!.dueKeys : lanes.flatMap(({ dueKeys }) => dueKeys).sort(byArrival);
  const waiting = turns.orderOf(due.map(({ key }) => key)).filter(key => isProposed.has(key));

  for (let misses = 0; waiting.length > 0 && misses < maxMisses; misses++) {
    // Executors that go through the same keys in the same order would keep colliding, so skip ahead after a miss.
    const from = misses === 0 ? 0 : offsetOf(executorId, Math.max(1, waiting.length - limit + 1));
    const names = waiting.splice(from, limit);
    const turnOf = new Map(names.map((name, turn) => [name, turn]));
    const keys = proposals.filter(({ key }) => turnOf.has(key)).sort((a, b) => turnOf.get(a.key)! - turnOf.get(b.key)!);
    const depth = depthOf(keys, names.length, limit);

    const started = await claimKeys(deps, { executorId, limit, maxSuspicion, keys, depth });
    const served = started.map(({ key }) => key);
    // A queue's concurrency limit cuts a claim short, and the keys after the cut keep their turns.
    const isCut = keys[0]!.lane.hasConcurrencyLimit && served.length > 0;
    const tried = isCut ? names.slice(0, names.findLastIndex(name => served.includes(name)) + 1) : names;
    const isTried = new Set(tried);
    lanes.forEach(lane => lane.claimed(isTried, served));
    turns.served([...tried, ...served]);

    if (started.length > 0) {
      const isDeeper = ({ key, room }: ProposedKey) =>
        room > depth && served.filter(each => each === key).length >= depth;
      const hasMore = waiting.length > 0 || lanes.some(lane => !lane.hasAllKeys) || keys.some(isDeeper);
      return { attempts: started.map(({ attempt }) => attempt), hasMore };
    }
  }

  return { attempts: [], hasMore: waiting.length > 0 };
}

/** Whether at least `count` different keys are proposed. */
export function hasProposals(lanes: readonly LaneKeys[], count: number): boolean {
  const keys = new Set<string>();
  return lanes.some(({ proposed }) => proposed.some(({ key }) => keys.add(key).size >= count));
}

/** `flatMap` takes several times as long. */
function proposalsOf(lanes: readonly LaneKeys[]): ProposedKey[] {
  const proposals: ProposedKey[] = [];
  lanes.forEach(({ proposed }) => proposals.push(...proposed));

  return proposals;
}

/** How many jobs to read per key and lane: enough to fill the claim if the other keys have one job each. */
function depthOf(keys: readonly ProposedKey[], distinct: number, limit: number): number {
  const room = keys.reduce((most, key) => Math.max(most, key.room), 1);
  return Math.min(room, limit - distinct + 1, Math.ceil(Math.max(2 * limit, maxCandidates) / keys.length));
}

/** A number below `count` that differs between executors. */
function offsetOf(executorId: string, count: number): number {
  return [...executorId].reduce((hash, character) => (hash * 31 + character.charCodeAt(0)) % 1_000_003, 0) % count;
}
