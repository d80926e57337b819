import { guardedLogger } from '../core/basics/logger.ts';
import type {
  CompleteEnvironment,
  ExecutorRecurringStore,
  ExecutorStore,
  StoreFlags,
} from '../core/contracts/executor-contract.ts';
import type { ExecutorEnvironment } from '../core/contracts/executor-environment.ts';
import type { JobStore } from '../core/contracts/job-store.ts';
import type { RecurringStore } from '../core/contracts/recurring-store.ts';
import { EventStream } from '../core/events/event-stream.ts';
import type { ExecutorHost, RunningHost } from './executor-host.ts';

export interface CompleteHost<Em> extends Omit<RunningHost<Em>, 'store' | 'recurring' | 'environment'> {
  readonly store: ExecutorStore;
  readonly recurring: ExecutorRecurringStore;
  readonly environment: CompleteEnvironment<Em>;
}

/**
 * Supplies a default for everything that a host may omit. Each call looks its method up on the original object, which
 * may have #private fields, be a Proxy, or get a spy later.
 */
export function completeHost<Em>(host: ExecutorHost<Em>): CompleteHost<Em> {
  const logger = guardedLogger(host.logger);

  return {
    ...host,
    store: completeStore(host.store),
    recurring: completeRecurring(host.recurring),
    environment: completeEnvironment(host.environment),
    logger,
    events: host.events ?? new EventStream(logger),
  };
}

export function completeStore(store: JobStore & Partial<ExecutorStore & StoreFlags>): ExecutorStore {
  return {
    ...forwarded(store, [
      'register', 'renew', 'retire', 'retireUnleased', 'subscribe', 'claim', 'progress', 'status', 'settle', 'release',
      'running', 'recover', 'recoverLapsed', 'resolve', 'prune', 'counts', 'results', 'replaceAttemptLog', 'expireLane',
      'get', 'list', 'cancelAll',
    ]), // prettier-ignore
    get steps() {
      return store.steps!;
    },
    supports: feature => {
      // The public contract doesn't reserve these names, so a custom store may use them for its own data.
      if (feature === 'results') return typeof store.results === 'function';
      if (feature === 'logs') return typeof store.replaceAttemptLog === 'function';
      if (feature === 'steps') return typeof store.steps?.checkpoint === 'function';

      return Boolean(store[feature]);
    },
    updateExecutor: async (id, metadata) => store.updateExecutor?.(id, metadata),
    writeStatistics: async counts => store.writeStatistics?.(counts),
    attempts: async key => (await store.attempts?.(key)) ?? [],
    executors: async options => (await store.executors?.(options)) ?? [],
    // An incomplete list makes the caller use `counts`.
    lanes: async (...args) => (await store.lanes?.(...args)) ?? { lanes: [], isMore: true },
    mergePage: async after => (await store.mergePage?.(after)) ?? { next: null, errors: [] },
    pruneAudit: async (before, limit) => (await store.pruneAudit?.(before, limit)) ?? 0,
    pruneStatistics: async (before, limit) => store.pruneStatistics?.(before, limit),
    pruneLimitKeys: async (after, limit) => (await store.pruneLimitKeys?.(after, limit)) ?? null,
    pruneOrphanedSteps: async (after, limit) => (await store.pruneOrphanedSteps?.(after, limit)) ?? null,
  };
}

export function completeRecurring(store: RecurringStore & Partial<ExecutorRecurringStore>): ExecutorRecurringStore {
  return {
    ...forwarded(store, ['getRecurring', 'upsertRecurring', 'removeRecurring', 'dueRecurring', 'fire', 'fireAll']),
    supports: feature => store[feature] !== undefined,
    farthest: async () => (await store.farthest?.()) ?? [],
    putBack: async schedule => (await store.putBack?.(schedule)) ?? 0,
    recurringWithIds: async (scope, ids) =>
      store.recurringWithIds?.(scope, ids) ??
      (await Promise.all(ids.map(id => store.getRecurring({ scope, id })))).filter(job => job !== null),
  };
}

export function completeEnvironment<Em>(
  given: ExecutorEnvironment<Em> & Partial<CompleteEnvironment<Em>>,
): CompleteEnvironment<Em> {
  const runLazily: CompleteEnvironment<Em>['runLazily'] = (work, abandoned) =>
    given.runLazily?.(work, abandoned) ?? given.run(em => work({ em, isMade: true }), abandoned);

  return {
    ...forwarded(given, ['check', 'refuseTransaction', 'transactional', 'stepMode', 'resolvesTo']),
    runsSteps: 'stepMode' in given,
    isInTransaction: given.isInTransaction ?? false,
    get hasOneConnection() {
      return given.hasOneConnection ?? false;
    },
    get isClosed() {
      return given.isClosed ?? false;
    },
    beforeClose: listener => given.beforeClose?.(listener) ?? (() => {}),
    hasUnflushed: em => given.hasUnflushed?.(em) ?? false,
    hasOpenTransaction: em => given.hasOpenTransaction?.(em) ?? false,
    runLazily,
    tenantOf: lazy => (given.tenantOf ? given.tenantOf(lazy) : lazy.isMade && lazy.em !== undefined ? null : []),
    isSameTenant: (first, second) => given.isSameTenant?.(first, second) ?? true,
    runAs: (tenant, work, abandoned) => given.runAs?.(tenant, work, abandoned) ?? runLazily(work, abandoned),
    resultStoreIn: em => given.resultStoreIn?.(em) ?? Promise.resolve(null),
    keepWrites: () => given.keepWrites?.() ?? Promise.resolve(),
  };
}

/** Forwards the methods that need no default: they are required, or the executor first asks whether they exist. */
function forwarded<T, Name extends keyof T>(target: T, names: readonly Name[]): Required<Pick<T, Name>> {
  const methods = target as Record<Name, (...args: unknown[]) => unknown>;
  const entries = names.map(name => [name, (...args: unknown[]) => methods[name](...args)]);

  return Object.fromEntries(entries) as Required<Pick<T, Name>>;
}
