import type { EntityManager } from '@mikro-orm/core';
import type { NotifiedLane } from '../../core/contracts/claims.ts';
import { mergedLanes } from '../../core/rules/claim-rules.ts';
import { dueHint } from '../../core/rules/notification-channel.ts';
import type { OwnSession } from '../connection/sessions.ts';
import { followCommit, type FollowUp } from '../patches/follow-up.ts';
import { watchSavepoint } from '../patches/transaction-commands.ts';
import type { Tables } from '../sql/tables.ts';
import { Continuations } from '../store/continuations.ts';
import { MikroOrmJobStore } from '../store/job-store.ts';
import type { PostCommitWork, StoreDeps } from '../store/store-deps.ts';
import { recordOf, type ChangedJobs, type DriverTransaction } from '../transactions/state/transaction-record.ts';
import { subscribe } from '../transactions/transaction-lifecycle.ts';

interface CommitDeps {
  /** The ORM's global EntityManager. */
  readonly em: EntityManager;
  /** Its session sends the statements that follow a commit. */
  readonly parts: StoreDeps & { readonly session: OwnSession };
  /** PostgreSQL's notifications to other processes. */
  readonly remote: { readonly isReady: boolean; followUpFor(lanes: readonly NotifiedLane[]): FollowUp | null } | null;
}

interface Work extends PostCommitWork {
  /** They get a store outside the transaction, and must not reject. */
  readonly calls: ReadonlyArray<(store: MikroOrmJobStore) => Promise<void>>;
}

/** Collects what one `Jobs` instance has to do after the outermost commit. `transaction-lifecycle.ts` runs it. */
export class CommitWatch {
  readonly #deps: CommitDeps;

  constructor(deps: CommitDeps) {
    this.#deps = deps;
  }

  /** @param tables those that the transaction wrote to, because a forked EntityManager may use a different schema */
  addPostCommitWork(em: EntityManager, tables: Tables, work: Partial<Work>): void {
    subscribe(em);
    const staged = { awaiting: [], ended: [], unmerged: [], released: [], lanes: [], calls: [], ...work };
    const { changedJobs } = recordOf(em.getTransactionContext<DriverTransaction>()!).shared;
    const own = changedJobs.find((each): each is Changes => each instanceof Changes && each.isOf(this.#deps, tables));

    if (own === undefined) {
      changedJobs.push(new Changes(this.#deps, tables, staged));
    } else {
      own.add(staged);
    }
  }

  /** Calls `callback` after the commit, unless the current savepoint is rolled back. `callback` must not throw. */
  afterCommit(em: EntityManager, callback: () => void): void {
    subscribe(em);
    const addedIn = recordOf(em.getTransactionContext<DriverTransaction>()!);
    watchSavepoint(addedIn.transaction);
    addedIn.shared.commitCallbacks.push({ addedIn, callback });
  }
}

class Changes implements ChangedJobs {
  readonly #deps: CommitDeps;
  readonly #tables: Tables;
  #work: Work;

  constructor(deps: CommitDeps, tables: Tables, work: Work) {
    this.#deps = deps;
    this.#tables = tables;
    this.#work = work;
  }

  isOf(deps: CommitDeps, tables: Tables): boolean {
    return deps === this.#deps && tables === this.#tables;
  }

  add(staged: Work): void {
    const before = this.#work;
    const isKnown = before.lanes !== 'anywhere' && staged.lanes !== 'anywhere';
    this.#work = {
      awaiting: [...before.awaiting, ...staged.awaiting],
      ended: [...before.ended, ...staged.ended],
      unmerged: [...before.unmerged, ...staged.unmerged],
      released: [...before.released, ...staged.released],
      calls: [...before.calls, ...staged.calls],
      lanes: isKnown ? mergedLanes([...before.lanes, ...staged.lanes]) : 'anywhere',
    };
  }

  notifyWithCommit(transaction: DriverTransaction): Promise<void> | undefined {
    const { em, remote } = this.#deps;
    const { lanes } = this.#work;

    return remote?.isReady && lanes !== 'anywhere' && lanes.length > 0
      ? followCommit(em, transaction, () => remote.followUpFor(lanes))
      : undefined;
  }

  async afterCommit(): Promise<void> {
    const { parts } = this.#deps;
    const { awaiting, ended, unmerged, released, lanes, calls } = this.#work;

    if (awaiting.length + ended.length + unmerged.length + released.length > 0) {
      await new Continuations({ ...parts, session: parts.session.on(this.#tables) }).afterCommit(this.#work);
    } else if (lanes === 'anywhere' || lanes.length > 0) {
      parts.hints.send(dueHint(lanes));
    }
    for (const call of calls) {
      await call(new MikroOrmJobStore({ ...parts, session: parts.session.on(this.#tables) }));
    }
  }
}
