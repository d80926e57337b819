import { SchemaMissingError } from '../../core/basics/errors.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import { slicesOf } from '../../core/basics/slices.ts';
import type { BatchStore, Member, PendingJob } from '../../core/contracts/step-store.ts';
import { predatesBatch } from '../../core/job/batch-id.ts';
import { cancelRow, cancelRows } from '../../core/job/cancel-job.ts';
import { isRealKey } from '../../core/job/limit.ts';
import { scopeHash } from '../../core/job/option-checks.ts';
import { isFinished } from '../../core/job/states.ts';
import { batchCountsOf, endedMemberStates, type BatchCounts, type Checkpoint } from '../../core/job/steps.ts';
import { nextTurn } from '../../core/loops/waiting.ts';
import { lanesToPollFor } from '../../core/rules/claim-rules.ts';
import { dueHint } from '../../core/rules/notification-channel.ts';
import type { JobRecord, Transition, TransitionContext } from '../../core/transitions/transition.ts';
import {
  batchesAfter,
  batchesAmong,
  batchesWithIds,
  countMembers,
  insertMembers,
  markedOwners,
  ownersAmong,
  ownersOfBatches,
  pageOfMembers,
  pendingMember,
  stateAndLimitKey,
  type BatchKey,
  type MemberRow,
  type ProbedBatch,
} from '../sql/batches.ts';
import { isPermissionDenied } from '../sql/database-errors.ts';
import { awaitedParents, missingParents } from '../sql/dependencies.ts';
import { hashedKey, rowKeyOf, type RowKey } from '../sql/job-row.ts';
import { sql, type Command } from '../sql/statement.ts';
import { batchIdsOf, unmarkOwner, upsertSteps } from '../sql/steps.ts';
import type { TransitionDeps } from './store-deps.ts';
import { applyTransitions, writtenRows } from './transitions.ts';

const membersPerInsert = 1000;
/** Each page is cancelled in one transaction, which blocks the event loop on SQLite. */
const membersPerPage = 250;

/** Stores batch members as dependencies, so dependency resolution also detects the end of a batch. */
export class MikroOrmBatchStore implements BatchStore {
  readonly #deps: Pick<TransitionDeps, 'session' | 'dialect' | 'clock'>;

  constructor(deps: Pick<TransitionDeps, 'session' | 'dialect' | 'clock'>) {
    this.#deps = deps;
  }

  async addMembers(scope: string, batchId: string, ids: readonly string[]): Promise<number> {
    const { write, tables } = this.#deps.session;
    let added = 0;
    for (const some of slicesOf(ids, membersPerInsert)) {
      added += (await write(insertMembers(tables, scopeHash(scope), batchId, some))).length;
    }

    return added;
  }

  async findUnkept(scope: string, ids: readonly string[]): Promise<string | undefined> {
    const { read, tables } = this.#deps.session;
    const hash = scopeHash(scope);
    for (const some of slicesOf(ids, membersPerInsert)) {
      const members = some.map(id => [hash, 'batch', id] as const);
      const flawed = await read(missingParents(tables, members, read.currentRead));
      const unkept = flawed.find(({ flaw }) => flaw !== 'mergeable');
      if (unkept !== undefined) return unkept.parent_id;
    }

    return undefined;
  }

  async count(scope: string, { batchId, total }: Pick<Checkpoint, 'batchId' | 'total'>): Promise<BatchCounts> {
    const { read, tables } = this.#deps.session;
    const rows = batchId === null ? [] : await read(countMembers(tables, keyOf(scope, batchId)));

    return batchCountsOf(
      total,
      rows.map(({ state, count }) => [state, Number(count)]),
    );
  }

  async ownersAmong(scope: string, ids: readonly string[]): Promise<string[]> {
    const { tables } = this.#deps.session;
    const rows =
      ids.length === 0 ? [] : await runIfStepsReadable(this.#deps, ownersAmong(tables, scopeHash(scope), ids));

    return rows.map(row => row.job_id);
  }

  async *releasedMembers(owner: JobKey): AsyncGenerator<Member[]> {
    const { session, dialect } = this.#deps;
    const { read, tables } = session;

    for (const { batch_id: batchId } of await runIfStepsReadable(this.#deps, batchIdsOf(tables, hashedKey(owner)))) {
      const batch = keyOf(owner.scope, batchId);
      for (let after: string | undefined = ''; after !== undefined;) {
        const page: MemberRow[] = await read(
          pageOfMembers(tables, dialect.dependenciesBy, batch, after, membersPerPage),
        );
        yield page.filter(
          member => !member.is_wanted && !predatesBatch(Number(member.created_at), member.first_batch_id),
        );
        after = page[membersPerPage - 1]?.id;
      }
    }
  }

  markedOwners(limit: number): Promise<JobKey[]> {
    return runIfStepsReadable(this.#deps, markedOwners(this.#deps.session.tables, limit));
  }

  async unmarkOwner(owner: JobKey): Promise<void> {
    const { tables, write } = this.#deps.session;
    await runIfStepsReadable(this.#deps, unmarkOwner(tables, hashedKey(owner)), write);
  }

  async recordCancel(owner: JobKey): Promise<void> {
    const { session, clock } = this.#deps;
    const [scopeHash, jobId] = hashedKey(owner);
    const [batch] = await runIfStepsReadable(this.#deps, batchIdsOf(session.tables, [scopeHash, jobId]));
    if (batch === undefined) return;

    const row = {
      ...cancelRow(cancelRows.cancelled, null),
      scopeHash,
      jobId,
      jobCreatedAt: Number(batch.job_created_at),
    };
    await session.write(upsertSteps(session.tables, [row], clock.now(), ['total']));
  }

  async ownersOf(scope: string, id: string): Promise<string[]> {
    const { read, tables } = this.#deps.session;
    const children = this.#deps.dialect.childrenOf(tables, [[scopeHash(scope), id]]);
    const rows = await read(ownersOfBatches(tables, children));

    return rows.flatMap(row => row.owner_id ?? []);
  }

  async pendingJob(scope: string, id: string): Promise<PendingJob | null> {
    const { read, tables } = this.#deps.session;
    const [job] = await read(stateAndLimitKey(tables, scopeHash(scope), id));
    if (job === undefined || endedMemberStates.includes(job.state)) {
      return null;
    }

    const parents = job.state === 'awaiting' ? await read(awaitedParents(tables, scopeHash(scope), id)) : [];
    return { limitKey: isRealKey(job.limit_key) ? job.limit_key : null, parents: parents.map(row => row.id) };
  }

  async hasPendingMember(scope: string, batchId: string): Promise<boolean> {
    const { session, dialect } = this.#deps;
    // A job that was running before it became a member may be ending in a transaction that hasn't seen the batch, and
    // so will wake nobody. The open transaction of a test would keep the locks and their timeout.
    if (!session.isTransaction) {
      await dialect.touchParents(session, [[scopeHash(scope), batchId]]);
    }

    return (await session.read(pendingMember(session.tables, keyOf(scope, batchId)))).length > 0;
  }
}

function keyOf(scope: string, batchId: string): BatchKey {
  return { scopeHash: sql`${scopeHash(scope)}`, id: sql`${batchId}` };
}

/** Batches per statement. */
const pageSize = 200;
/** Up to this many members, reading them all again is cheaper than a statement that saves the probe's position. */
const smallBatch = 100;

/**
 * Makes a job due when the last member of the batch that it waits for has ended. Every process probes after its own
 * commit, so of two members that end at once, the later probe sees both.
 *
 * A probe doesn't read the members that an earlier one has passed. If one of those is retried, the owner wakes early,
 * counts its members and waits again.
 */
export class WaitingOwners {
  readonly #deps: TransitionDeps;

  constructor(deps: TransitionDeps) {
    this.#deps = deps;
  }

  /**
   * Wakes the owners whose batches these jobs have completed.
   *
   * @returns whether jobs depend on them too
   */
  async afterEnd(ended: readonly RowKey[]): Promise<boolean> {
    const { session, dialect, deferUntilCommit } = this.#deps;
    const rows = await session.read(batchesAmong(dialect.childrenOf(session.tables, ended)));
    const batchIds = rows.flatMap(row => row.batch_id ?? []);

    if (deferUntilCommit === undefined) {
      await this.#tryWake(batchIds);
    } else if (batchIds.length > 0) {
      deferUntilCommit({ ended });
    }

    return rows.length > batchIds.length;
  }

  /** Makes up for wake-ups that were lost: after a crash or a lock timeout. */
  async sweep(): Promise<void> {
    const { session, dialect, clock } = this.#deps;

    for (let after = ''; ; await nextTurn()) {
      const probe = dialect.steps.probe(session.tables, batchesAfter(session.tables, after, pageSize, clock.now()));
      const page = await runIfStepsReadable(this.#deps, probe);
      await this.#wakeCompleted(page);
      if (page.length < pageSize) {
        return;
      }
      after = page.at(-1)!.batch_id;
    }
  }

  /** Doesn't reject after a commit, because the members have ended whether or not their owners wake. */
  async #tryWake(batchIds: readonly string[]): Promise<void> {
    const { session, dialect, clock, logger } = this.#deps;
    try {
      for (const some of slicesOf(batchIds, pageSize)) {
        const probe = dialect.steps.probe(session.tables, batchesWithIds(session.tables, some, clock.now()));
        await this.#wakeCompleted(await session.read(probe));
      }
    } catch (error) {
      if (session.isTransaction) {
        throw error;
      }
      logger.warn(
        { event: 'batch_wake_failed', error },
        'could not wake the job that waits for a batch; the next maintenance run will wake it',
      );
    }
  }

  async #wakeCompleted(batches: readonly ProbedBatch[]): Promise<void> {
    await this.#wake(batches.filter(({ scope, pending }) => scope !== null && pending === null));
    await this.#savePositions(batches);
  }

  /** An owner that stays locked, for example by an application's transaction, is left to the sweep. */
  async #wake(completed: readonly ProbedBatch[]): Promise<void> {
    const keys = completed.map(({ scope, job_id: id }) => ({ scope: scope!, id }));
    const owners = [...new Map(keys.map(key => [rowKeyOf(key), key])).values()];
    const { decisions } = await applyTransitions(this.#deps, owners, { decide: makeDue, onConflict: 'wait briefly' });

    const queued = writtenRows(decisions).filter(({ state }) => state === 'queued');
    if (queued.length > 0) {
      this.#deps.hints.send(dueHint(lanesToPollFor(queued)));
    }
  }

  async #savePositions(batches: readonly ProbedBatch[]): Promise<void> {
    const { session, dialect } = this.#deps;

    for (const { batch_id: batchId, total, position, pending } of batches) {
      if (pending !== null && pending !== position && Number(total) > smallBatch) {
        await session.write(dialect.steps.savePosition(session.tables, batchId, pending));
      }
    }
  }
}

/** A running job is about to suspend, and its snooze keeps this time. */
function makeDue({ state, nextRunAt }: JobRecord, { now }: TransitionContext): Transition<null> {
  return isFinished(state) || nextRunAt <= now ? { result: null } : { result: null, job: { nextRunAt: now } };
}

/**
 * Reads steps for maintenance. Returns no rows if the role can't read their table, which only workflows need. It asks
 * first only in an open transaction, which a failed statement would abort: otherwise an idle executor would send more
 * than one statement every three seconds.
 */
export async function runIfStepsReadable<R>(
  { session, dialect }: Pick<TransitionDeps, 'session' | 'dialect'>,
  command: Command<R>,
  run = session.read,
): Promise<R[]> {
  const { read, tables, isTransaction } = session;
  if (isTransaction) {
    return (await dialect.hasTable(read, tables.step, 'select')) ? run(command) : [];
  }

  return run(command).catch((error: unknown) => {
    if (error instanceof SchemaMissingError || isPermissionDenied(error)) {
      return [];
    }
    throw error;
  });
}
