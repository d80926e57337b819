// Nothing but `Promise.all()` itself can tell that a join has rejected: an async stack shows only who waits, and ends at
// a limiter such as p-limit.
import { AsyncVariable } from '../../core/loops/async-context.ts';

export interface JoinWatcher {
  /** Whether it watches a join that the calling code makes. */
  readonly applies: boolean;
  /** Receives the first error, and decides when and how the join rejects. */
  rejected(branches: ReadonlyArray<Promise<unknown>>, error: unknown): Promise<never>;
}

const current = new AsyncVariable<JoinWatcher>();
let isPatched = false;

export function watchingJoins<T>(watcher: JoinWatcher, work: () => T): T {
  if (!isPatched) patch();
  return current.run(watcher, work);
}

/** Other code's calls pass through, and with frozen intrinsics all do. */
function patch(): void {
  isPatched = true;
  const original = Reflect.get(Promise, 'all') as (this: unknown, given: Iterable<unknown>) => Promise<unknown>;

  Reflect.set(Promise, 'all', function all(this: unknown, given: Iterable<unknown>) {
    const watcher = this === Promise ? current.get() : undefined;
    if (!watcher?.applies) return original.call(this, given);

    const branches: Array<Promise<unknown>> = [];
    return original.call(this, collecting(given, branches)).catch(error => watcher.rejected(branches, error));
  });
}

/**
 * Iteration is lazy, so that an invalid argument rejects the promise as usual. A thenable, such as knex's builder, is
 * converted here, because it would otherwise run twice.
 */
function* collecting(given: Iterable<unknown>, promises: Array<Promise<unknown>>): Iterable<unknown> {
  for (const each of given) {
    const promise = each instanceof Promise ? each : Promise.resolve(each);
    promises.push(promise);
    yield promise;
  }
}
