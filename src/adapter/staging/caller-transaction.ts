import type { EntityManager } from '@mikro-orm/core';
import type { EventStream } from '../../core/events/event-stream.ts';
import { MikroOrmJobStore } from '../store/mikro-orm-job-store.ts';
import type { StoreDeps } from '../store/store-deps.ts';
import type { Tables } from '../sql/tables.ts';
import type { CommitWatch } from './commit-watch.ts';

/**
 * What `jobs.stage()`, `jobs.outbox.add()` and `jobs.scope(…).in(em)` need to work in a transaction that the
 * application has opened. `commits` defers their notifications and events until that transaction commits.
 */
export interface CallerDeps {
  /** The ORM's global EntityManager, used to detect an EntityManager of another ORM. */
  readonly em: EntityManager;
  readonly parts: StoreDeps;
  readonly commits: CommitWatch;
  readonly events: EventStream;
}

/**
 * Creates a store in the open transaction of an EntityManager. Jobs that depend on a job that finishes in it are queued
 * or cancelled after the commit.
 *
 * @param tables defaults to the tables in the EntityManager's schema
 */
export function storeInTransaction(
  parts: StoreDeps,
  commits: CommitWatch,
  transaction: EntityManager,
  tables?: Tables,
): MikroOrmJobStore {
  const inside = transactionParts(parts, commits, transaction, tables);

  return new MikroOrmJobStore({
    ...inside,
    deferUntilCommit: left => commits.addPostCommitWork(transaction, inside.session.tables, left),
  });
}

/**
 * Copies `parts` so that a store built from them runs its SQL in `transaction`. Notifications and events are deferred
 * until the commit, because other connections can't see the changes before then.
 */
export function transactionParts(
  parts: StoreDeps,
  commits: CommitWatch,
  transaction: EntityManager,
  tables?: Tables,
): StoreDeps {
  const { hints, emitResolved } = parts;
  const session = parts.session.inTransaction(transaction, tables);

  return {
    ...parts,
    session,
    emitResolved: emitResolved && (jobs => commits.afterCommit(transaction, () => emitResolved(jobs))),
    hints: {
      reach: hints.reach,
      subscribe: listener => hints.subscribe(listener),
      send: hint => {
        return hint.kind === 'cancel' || hint.kind === 'recurring'
          ? commits.afterCommit(transaction, () => hints.send(hint))
          : commits.addPostCommitWork(transaction, session.tables, { lanes: 'anywhere' });
      },
    },
  };
}
