import { InvalidOptionError } from '../../core/basics/errors.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import { slicesOf } from '../../core/basics/slices.ts';
import type { Conditional, FamilyAnswer, FamilyReturn } from '../../core/contracts/operator-actions.ts';
import { emitResurrected, emitRetried, type EventEmitter } from '../../core/events/event-stream.ts';
import type { Store } from '../../core/contracts/store.ts';

/** Requeues a job and the descendants that were cancelled because of it, and emits an event for each. */
export async function requeueWithDescendants(
  store: Store,
  events: EventEmitter,
  key: JobKey,
  how: FamilyReturn & Conditional,
): Promise<FamilyAnswer> {
  const family = await store.returnFamily(key, how);
  const emit = how.budget === 'rest' ? emitRetried : emitResurrected;
  emit(events, key, family.answer, how);
  family.children.forEach(child => emit(events, child, child.state, { actor: how.actor }));

  return family;
}

/**
 * Notices when a bulk call breaks the order of a limit key. Descendants return with their parent, and so before the
 * jobs that lie between the two.
 */
export class OvertakenJobs {
  readonly #store: Store;
  readonly #onFound: () => void;
  /** By limit key, the creation time of the newest descendant that has been requeued. */
  readonly #newest = new Map<string, number>();
  #isFound = false;

  constructor(store: Store, onFound: () => void) {
    this.#store = store;
    this.#onFound = onFound;
  }

  /** Call it for the jobs in the order in which they are requeued. */
  async check(selected: readonly JobKey[], descendants: readonly JobKey[] = []): Promise<void> {
    if (this.#isFound) return;

    const returned = await this.#keyed(descendants);
    const all = this.#newest.size === 0 ? [] : [...(await this.#keyed(selected)), ...returned];
    // The jobs of one submission have the same millisecond, so a tie counts.
    this.#isFound = all.some(([limitKey, createdAt]) => createdAt <= (this.#newest.get(limitKey) ?? -Infinity));
    if (this.#isFound) this.#onFound();

    for (const [limitKey, createdAt] of returned) {
      this.#newest.set(limitKey, Math.max(createdAt, this.#newest.get(limitKey) ?? createdAt));
    }
  }

  async #keyed(keys: readonly JobKey[]): Promise<Array<[limitKey: string, createdAt: number]>> {
    const keyed: Array<[string, number]> = [];
    for (const some of slicesOf(keys, 100)) {
      for (const job of await this.#store.detailsOfAll(some)) {
        if (job.limitKey !== undefined) keyed.push([job.limitKey, job.createdAt.getTime()]);
      }
    }

    return keyed;
  }
}

/**
 * Runs a call that requeues a job, or marks it as succeeded, without its children. The call's result can't report
 * children that stay cancelled, so an event does. They are counted first, so that a failed count changes nothing.
 */
export async function requeueWithoutChildren<Answer extends string>(
  store: Store,
  events: EventEmitter,
  key: JobKey,
  change: () => Promise<Answer>,
): Promise<Answer> {
  const children = await store.cancelledChildren(key);
  const answer = await change();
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
