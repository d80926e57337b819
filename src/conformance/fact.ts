import type { AttemptRef } from '../core/contracts/attempt.ts';
import type { Clock } from '../core/basics/clock.ts';
import type { JobKey } from '../core/basics/job-key.ts';
import { anExecutor, theExecutor } from './builders.ts';
import type { Ability, Handle, Harness, Subject } from './harness.ts';
import type { ManualClock } from './manual-clock.ts';

/** A conformance test: a statement that is true of every correct store, and the code that checks it. */
export interface Fact {
  readonly title: string;
  /** The optional abilities, such as `severalHandles`, that the store's `Harness` must declare to run this fact. */
  readonly needs: readonly Ability[];
  /** Runs the fact on a new store from `harness.create()`. Rejects with an `AssertionError` if it fails. */
  readonly run: (harness: Harness) => Promise<void>;
}

/** Facts about one topic. */
export interface FactGroup {
  readonly subject: string;
  readonly facts: readonly Fact[];
}

/**
 * The argument of a fact's body: the store under test, its clock and helpers. The executor (worker) `executor-1` is
 * already registered, without a lease.
 */
export interface FactContext extends Handle {
  readonly clock: ManualClock;
  open(clock?: Clock): Promise<Handle>;
  /**
   * Returns `count` store instances on the same storage, to simulate several processes. If the harness lacks the
   * ability `severalHandles`, they are all the same instance.
   */
  handles(count: number): Promise<Handle[]>;
  deleteAttempt(attempt: AttemptRef): Promise<void>;
  deleteJob(key: JobKey): Promise<void>;
}

type FactBody = (on: FactContext) => Promise<void>;

/** Defines a fact (conformance test): `fact('a token is handed out once', async ({ store }) => { … })`. */
export function fact(title: string, body: FactBody): Fact;
export function fact(title: string, requirements: { readonly needs: readonly Ability[] }, body: FactBody): Fact;
export function fact(
  title: string,
  ...rest: [FactBody] | [requirements: { readonly needs: readonly Ability[] }, examine: FactBody]
): Fact {
  const [{ needs }, body] = rest.length === 1 ? [{ needs: [] }, rest[0]] : rest;

  return Object.freeze({
    title,
    needs,
    run: async (harness: Harness) => {
      const subject = await harness.create();

      try {
        await subject.store.register(anExecutor({ id: theExecutor }));
        await body(contextOf(subject, harness));
      } finally {
        await subject.close();
      }
    },
  });
}

/** Groups facts about one topic. Nested arrays are flattened. */
export function group(subject: string, facts: ReadonlyArray<Fact | readonly Fact[]>): FactGroup {
  return Object.freeze({ subject, facts: Object.freeze(facts.flat()) });
}

function contextOf(subject: Subject, { abilities }: Harness): FactContext {
  const { store, queues, recurring, idempotency, clock, faults } = subject;
  const hasSeveral = abilities.includes('severalHandles');

  return {
    store,
    queues,
    recurring,
    idempotency,
    clock,
    open: clock => requireAbility('open', subject.open?.(clock)),
    handles: async count => {
      const handles: Handle[] = [subject];
      while (handles.length < count) {
        handles.push(hasSeveral ? await requireAbility('open', subject.open?.()) : subject);
      }

      return handles;
    },
    deleteAttempt: attempt => requireAbility('faults.deleteAttempt', faults?.deleteAttempt?.(attempt)),
    deleteJob: key => requireAbility('faults.deleteJob', faults?.deleteJob?.(key)),
  };
}

function requireAbility<T>(member: string, result: Promise<T> | undefined): Promise<T> {
  if (result === undefined) {
    throw new Error(`The harness declares an ability, but its subject has no \`${member}()\`.`);
  }

  return result;
}
