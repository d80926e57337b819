import type { EntityManager } from '@mikro-orm/core';
import type { ExecutorEnvironment } from '../../core/contracts/executor-environment.ts';
import type { Logger } from '../../core/basics/logger.ts';
import type { SettableClock } from '../../core/basics/settable-clock.ts';
import type { Stage } from '../../core/contracts/step-environment.ts';
import type { StoreHint } from '../../core/contracts/store-hint.ts';
import type { StagedText, TestBench, TestStores } from '../../core/contracts/test-bench.ts';
import { assertNoAmbientTransaction } from '../transactions/ambient-transaction.ts';
import { jobNotificationsOnly, type NotificationChannel } from '../../core/stores/notification-channel.ts';
import { toSnapshot } from '../sql/job-row.ts';
import { MikroOrmIdempotencyStore } from '../store/mikro-orm-idempotency-store.ts';
import { MikroOrmJobStore } from '../store/mikro-orm-job-store.ts';
import { MikroOrmLimitKeyStore } from '../store/limit-keys/mikro-orm-limit-key-store.ts';
import { MikroOrmRecurringStore } from '../store/mikro-orm-recurring-store.ts';
import { hasOpenTransaction } from '../transactions/open-transaction.ts';
import { stagedJobs } from '../sql/jobs.ts';
import { stagingTransaction } from '../transactions/staging-transaction.ts';
import type { StoreDeps } from '../store/store-deps.ts';
import type { Tables } from '../sql/tables.ts';
import { TransactionEnvironment } from './transaction-environment.ts';

interface TestBenchDeps {
  /** The ORM's global EntityManager. */
  readonly em: EntityManager;
  /** Additional ORMs that handlers may use. */
  readonly context: readonly EntityManager[];
  readonly environment: ExecutorEnvironment<unknown>;
  readonly parts: StoreDeps;
  readonly partsIn: (transaction: EntityManager, tables?: Tables) => StoreDeps;
  readonly hints: NotificationChannel;
  readonly stage: Stage;
  readonly clock: SettableClock;
  readonly logger: Logger;
}

/**
 * The database access behind `drain()` and `staged()` of `testJobs()`. Runs in the test's open transaction if it is
 * given one, and otherwise on pooled connections.
 */
export class MikroOrmTestBench implements TestBench<EntityManager> {
  readonly clock: SettableClock;
  readonly logger: Logger;
  readonly stage: Stage;
  readonly #deps: TestBenchDeps;

  constructor(deps: TestBenchDeps) {
    this.#deps = deps;
    this.clock = deps.clock;
    this.logger = deps.logger;
    this.stage = deps.stage;
  }

  hear(listener: (hint: StoreHint) => void): () => void {
    return this.#deps.hints.hear(jobNotificationsOnly(listener));
  }

  async place(given: EntityManager | undefined): Promise<TestStores> {
    const { em: own, context, environment, parts, partsIn } = this.#deps;
    if (given === undefined) {
      assertNoAmbientTransaction(
        own,
        'drain()',
        'Pass the EntityManager of that transaction: `drain({ em, handlers })`.',
      );
      return placeOf(parts, environment);
    }

    const otherwise = 'To run committed jobs, omit `em`.';
    const em = stagingTransaction(given, own, { operation: 'drain()', call: 'drain({ em, handlers })', otherwise });
    await em.flush();

    const inside = partsIn(em);
    const tables = await parts.dialect.locate(inside.session.read, inside.session.tables);

    return placeOf(
      inside,
      new TransactionEnvironment(
        em,
        transaction => new MikroOrmJobStore(partsIn(transaction, tables)),
        this.logger,
        context,
      ),
    );
  }

  async staged(
    given: EntityManager,
    definition: { readonly name: string; readonly version: string } | null,
  ): Promise<StagedText[]> {
    const { read, tables } = this.#sessionOf(given);

    return (await read(stagedJobs(tables, definition))).map(row => ({
      job: toSnapshot(row),
      payload: row.payload as string,
    }));
  }

  #sessionOf(given: EntityManager) {
    const { em: own, parts, partsIn } = this.#deps;
    const isInTransaction = typeof given?.getContext !== 'function' || hasOpenTransaction(given.getContext(false));
    if (isInTransaction) {
      return partsIn(stagingTransaction(given, own, { operation: 'staged()', call: 'staged(em)', otherwise: '' }))
        .session;
    }

    assertNoAmbientTransaction(own, 'staged()', 'Pass the EntityManager of that transaction.');
    return parts.session;
  }
}

function placeOf(parts: StoreDeps, environment: ExecutorEnvironment<unknown>): TestStores {
  return {
    store: () => new MikroOrmJobStore(parts),
    limits: new MikroOrmLimitKeyStore(parts),
    recurring: new MikroOrmRecurringStore(parts),
    idempotency: new MikroOrmIdempotencyStore(parts),
    environment,
  };
}
