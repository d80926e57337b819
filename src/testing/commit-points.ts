// Wraps the calls after which an inline run starts jobs. Each `inline()` installs the wrappers that are missing, because
// restoring a spy removes one. They stay, and only forward while no inline run is active.
import { jobPoll, type JobPoll } from '../admin/jobs/job-poll.ts';
import type { TestBench } from '../core/contracts/test-bench.ts';

export interface CommitObserver {
  /** @param enqueues whether the call's success means new jobs, even if the notification went to another caller */
  around(call: () => Promise<unknown>, enqueues?: boolean): Promise<unknown>;
  /** `wait()` or `watch()` has found its job unfinished. */
  beforePoll(): Promise<void>;
}

/** The parts of an EntityManager that are used here, without importing MikroORM. */
interface Manager {
  /** A mock lacks it. */
  readonly driver?: { getConnection?(type: 'write'): { commit: object } | undefined };
}

type Wrapper = (call: () => Promise<unknown>, args: readonly unknown[], target: unknown) => unknown;

/** By ORM, because its `Jobs` instances share their tables, and a test may create a new one. */
const observers = new WeakMap<object, { readonly observer: CommitObserver; readonly bench: TestBench<never> }>();
const wrappers = new WeakSet<object>();

export function observerOf(bench: TestBench<never>): CommitObserver | undefined {
  return observers.get(keyOf(bench))?.observer;
}

export function stopObserving(bench: TestBench<never>): void {
  observers.delete(keyOf(bench));
}

/** Reports the calls of `jobs`, and of its ORM, that may commit. */
export function observeCommits(jobs: object, bench: TestBench<never>, observer: CommitObserver): void {
  observers.set(keyOf(bench), { observer, bench });
  wrapJobs(jobs as Record<string, object>, bench);
  if (bench.orm === undefined) {
    wrapConnectionsOfMemory(jobs, bench);
  } else {
    wrapManagers(Reflect.getPrototypeOf(bench.orm.em)!);
  }
}

function keyOf(bench: TestBench<never>): object {
  return (bench.orm?.em as Manager | undefined)?.driver ?? bench;
}

function wrapJobs(jobs: Record<string, object>, bench: TestBench<never>): void {
  const { orm } = bench;
  const committing: Wrapper = call => observerOf(bench)?.around(call) ?? call();
  // Concurrent calls share a statement or a flush, whose notification is sent in the async context of only one.
  const enqueuing: Wrapper = (call, [em]) =>
    orm?.isInTransaction(em) ? call() : (observerOf(bench)?.around(call, orm !== undefined) ?? call());

  wrap(jobs, ['submit', 'stageAndFlush'], enqueuing);
  bench.around = call => observerOf(bench)?.around(call) as ReturnType<typeof call> | undefined;
  if (orm !== undefined) {
    wrap(jobs.unitOfWork!, ['execute', 'consume', 'consumeBatch'], committing);
    jobs.outbox = Object.freeze(wrap({ ...jobs.outbox }, ['addAndFlush'], enqueuing));
  }

  const poll = Reflect.get(jobs, jobPoll) as JobPoll;
  wrap(poll, ['next'], call => observerOf(bench)?.beforePoll().then(call) ?? call());
}

function wrapManagers(prototype: object): void {
  const observed = (em: unknown) => observers.get((em as Manager).driver!);
  // A call inside a transaction keeps its own promise, by which the commit sees whether a rejection was handled.
  wrap(prototype, ['transactional', 'flush'], (call, _, em) => {
    const found = observed(em);
    return found === undefined || found.bench.orm!.isInTransaction(em) ? call() : found.observer.around(call);
  });
  wrap(prototype, ['commit'], (call, _, em) => observed(em)?.observer.around(call) ?? call());
}

/** `MemoryJobs` first sees an ORM in `stage()`, when `em.transactional()` is already running. */
function wrapConnectionsOfMemory(jobs: object, bench: TestBench<never>): void {
  const connections = new WeakSet<object>();

  wrap(jobs, ['stage'], (call, [em]) => {
    // `stage()` comes first, because its own wrapper, which stores the jobs, must be inside this one.
    const staging = call();
    const connection = (em as Manager | null | undefined)?.driver?.getConnection?.('write');
    if (connection !== undefined && (em as { isInTransaction(): boolean }).isInTransaction()) {
      if (!connections.has(connection)) {
        // Each `MemoryJobs` adds its own wrapper.
        connection.commit = wrapped(connection.commit, commit => observerOf(bench)?.around(commit) ?? commit());
      }
      connections.add(connection);
    }
    return staging;
  });
}

function wrap<T extends object>(target: T, names: readonly string[], wrapper: Wrapper): T {
  for (const name of names) {
    const original: unknown = Reflect.get(target, name);
    if (typeof original === 'function' && !wrappers.has(original)) {
      Reflect.set(target, name, wrapped(original, wrapper));
    }
  }

  return target;
}

/** A proxy, so that a spy keeps its properties. */
function wrapped(original: object, wrapper: Wrapper): object {
  const proxy = new Proxy(original as () => Promise<unknown>, {
    apply: (call, self, args) => wrapper(() => Reflect.apply(call, self, args) as Promise<unknown>, args, self),
  });
  wrappers.add(proxy);

  return proxy;
}
