import { InvalidOptionError } from '../core/basics/errors.ts';
import type { JobKey } from '../core/basics/job-key.ts';
import type { Conditional, FamilyAnswer, FamilyReturn } from '../core/contracts/bulk-changes.ts';
import type { JobQueries } from '../core/contracts/job-queries.ts';
import type { JobStore } from '../core/contracts/job-store.ts';
import { tellResurrected, tellRetried, type EventEmitter } from '../core/events/emit-job-events.ts';

/** Brings back a job with those that were cancelled because of it, and tells of each. */
export async function bringFamilyBack(
  store: JobStore,
  events: EventEmitter,
  key: JobKey,
  how: FamilyReturn & Conditional,
): Promise<FamilyAnswer> {
  if (store.returnFamily === undefined) {
    throw new InvalidOptionError('children', "be omitted, because this store can't requeue children", true);
  }

  const family = await store.returnFamily(key, how);
  const tell = how.budget === 'rest' ? tellRetried : tellResurrected;
  tell(events, key, family.answer, how);
  family.children.forEach(child => tell(events, child, child.state, { actor: how.actor }));

  return family;
}

/**
 * Lets a job run again or succeed by itself, and tells of the children that stay cancelled: the answer has no place for them. They
 * are counted before, so that nothing was changed if that fails.
 */
export async function bringBackAlone<Answer extends string>(
  store: JobQueries,
  events: EventEmitter,
  key: JobKey,
  bringBack: () => Promise<Answer>,
): Promise<Answer> {
  const children = (await store.cancelledChildren?.(key)) ?? 0;
  const answer = await bringBack();
  if (children > 0 && ['queued', 'awaiting', 'succeeded'].includes(answer)) {
    events.emit({ event: 'children_left_cancelled', ...key, children });
  }

  return answer;
}

/** @throws InvalidOptionError */
export function isWithChildren(children: boolean | undefined = false): boolean {
  if (typeof children !== 'boolean') {
    throw new InvalidOptionError('children', 'be true or false', children);
  }

  return children;
}
