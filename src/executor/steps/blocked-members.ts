import type { JobKey } from '../../core/basics/job-key.ts';
import type { BatchStore } from '../../core/contracts/step-store.ts';
import { orderedKeyOf } from '../../core/job/limit.ts';
import type { StageResult } from '../../core/job/snapshot.ts';
import { endedMemberStates } from '../../core/job/steps.ts';
import type { Submission } from '../../core/job/submission.ts';

/** What a member of a batch waits for. */
export interface WaitingMember {
  readonly id: string;
  readonly orderedKey: string | undefined;
  /** The ids of its parents; null for a job that was stored before, whose options may differ from the submitted ones. */
  readonly parents: readonly string[] | null;
}

/** A member that can't finish before `blocker`, which is its owner or an owner further up. */
export interface BlockedMember {
  readonly member: string;
  readonly blocker: string;
  readonly by: 'identity' | 'parent' | 'ordered_key' | 'ancestor';
}

/** How many owners, and how many parents outside the batch, are read. Each costs up to three statements in the step's transaction. */
const maxLookups = 20;

/** Null for a member that waits for no other job, so that an ordinary batch costs no statement. */
export function waitingMember(submission: Submission, { job, created }: StageResult): WaitingMember | null {
  const orderedKey = orderedKeyOf(submission) && job.limitKey;
  const mayWait = orderedKey !== undefined || job.state === 'awaiting' || job.attemptCount > 0;
  if (!mayWait || endedMemberStates.includes(job.state)) {
    return null;
  }

  return { id: job.id, orderedKey, parents: job.state !== 'awaiting' ? [] : created ? submission.after : null };
}

/**
 * Finds a member with which the wait for a batch can only time out. Call it in the transaction that stages them.
 * It doesn't follow the jobs that are ahead of a member in another ordered key.
 *
 * @param staged the ids of all members that the transaction has staged
 */
export async function findBlocked(
  batches: BatchStore,
  owner: JobKey & { readonly isOrdered: boolean },
  members: readonly WaitingMember[],
  staged: ReadonlySet<string>,
): Promise<BlockedMember | undefined> {
  const owners = await ownersFrom(batches, owner);
  for (const [blocker, key] of owners) {
    for (const { id: member, parents, orderedKey } of members) {
      if (member === blocker) return { member, blocker, by: 'identity' };
      if (parents?.includes(blocker)) return { member, blocker, by: 'parent' };
      if (orderedKey === key) return { member, blocker, by: 'ordered_key' };
    }
  }

  // Each job outside the batch, with a member that waits for it. Iterating a Map also visits the entries that are added.
  const ancestors = new Map<string, string>();
  const add = (ids: readonly string[], member: string) => {
    for (const id of ids) if (ancestors.size < maxLookups) ancestors.set(id, member);
  };
  members.forEach(({ id, parents }) => add(parents?.filter(parent => !staged.has(parent)) ?? [id], id));

  for (const [id, member] of ancestors) {
    const { parents = [], limitKey = null } = (await batches.pendingJob(owner.scope, id)) ?? {};
    const hasOwnersKey = owner.isOrdered && limitKey !== null && limitKey === owners.get(owner.id);
    const blocker = hasOwnersKey ? owner.id : parents.find(parent => owners.has(parent));
    if (blocker !== undefined) return { member, blocker, by: 'ancestor' };
    add(parents, member);
  }
  return undefined;
}

/** The limit keys of the owner and of the unfinished owners above it, by id. */
async function ownersFrom(batches: BatchStore, { scope, id }: JobKey): Promise<Map<string, string | null>> {
  const keys = new Map<string, string | null>();
  const ids = new Set([id]);
  for (const each of ids) {
    const job = await batches.pendingJob(scope, each);
    if (job === null) continue;

    keys.set(each, job.limitKey);
    for (const above of await batches.ownersOf(scope, each)) if (ids.size < maxLookups) ids.add(above);
  }

  return keys;
}

export function blockedText({ member, blocker, by }: BlockedMember, ownerId: string): string {
  const owner = blocker === ownerId ? "the batch's owner" : `"${blocker}", whose batch includes this batch's owner`;
  const relation = {
    identity: 'is a duplicate of',
    parent: 'is a child of',
    ordered_key: 'has the ordered key of',
    ancestor: 'has a parent that waits for',
  }[by];

  return (
    `The member "${member}" ${relation} ${owner}, so a wait for the batch can only time out. Give it an id, a key and ` +
    'parents of its own, or enqueue it with `jobs.stage()` to run it afterwards.'
  );
}
