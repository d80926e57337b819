import { InvalidOptionError } from '../../core/basics/errors.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import type { Conditional, Deferral, FamilyAnswer, FamilyReturn } from '../../core/contracts/operator-actions.ts';
import { emitResurrected, emitRetried, type EventEmitter } from '../../core/events/event-stream.ts';
import type { Store } from '../../core/contracts/store.ts';

/** Requeues a job and the descendants that were cancelled because of it, and emits an event for each. */
export async function requeueWithDescendants(
  store: Store,
  events: EventEmitter,
  key: JobKey,
  how: FamilyReturn & Conditional & Deferral,
): Promise<FamilyAnswer> {
  const family = await store.returnFamily(key, how);
  const emit = how.budget === 'rest' ? emitRetried : emitResurrected;
  emit(events, key, family.answer, how);
  family.children.forEach(child => emit(events, child, child.state, { actor: how.actor }));

  return family;
}

/** @throws InvalidOptionError */
export function isWithChildren(children: boolean | undefined = true): boolean {
  if (typeof children !== 'boolean') {
    throw new InvalidOptionError('children', 'be true or false', children);
  }

  return children;
}
