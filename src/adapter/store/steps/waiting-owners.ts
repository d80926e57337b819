import { slicesOf } from '../../../core/basics/slices.ts';
import { isFinished } from '../../../core/job/states.ts';
import { nextTurn } from '../../../core/loops/next-turn.ts';
import { lanesToPollFor } from '../../../core/stores/due-lanes.ts';
import { dueHint } from '../../../core/stores/notification-channel.ts';
import type { JobRecord, Transition, TransitionContext } from '../../../core/transitions/transition.ts';
import { rowKeyOf, type RowKey } from '../../sql/job-row.ts';
import { batchesAfter, batchesAmong, batchesWithIds, type ProbedBatch } from '../../sql/batches.ts';
import type { TransitionDeps } from '../store-deps.ts';
import { applyTransitions, writtenRows } from '../transitions/apply-transitions.ts';
import { readIfMigrated } from './read-if-migrated.ts';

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
    const batchIds = rows.flatMap(row => (row.batch_id as string | null) ?? []);

    if (deferUntilCommit === undefined) {
      await this.#tryWake(batchIds);
    } else if (batchIds.length > 0) {
      deferUntilCommit({ ended });
    }

    return rows.length > batchIds.length;
  }

  /** Makes up for wake-ups that were lost: after a crash, a lock timeout, or in a process of an older version. */
  async sweep(): Promise<void> {
    const { session, dialect, clock } = this.#deps;

    for (let after = ''; ; await nextTurn()) {
      const probe = dialect.steps.probe(session.tables, batchesAfter(session.tables, after, pageSize, clock.now()));
      const page = (await readIfMigrated(this.#deps, probe)) as ProbedBatch[];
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
        await this.#wakeCompleted((await session.read(probe)) as ProbedBatch[]);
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
      if (pending !== null && pending !== position && total > smallBatch) {
        await session.write(dialect.steps.savePosition(session.tables, batchId, pending));
      }
    }
  }
}

/** A running job is about to suspend, and its snooze keeps this time. */
function makeDue({ state, nextRunAt }: JobRecord, { now }: TransitionContext): Transition<null> {
  return isFinished(state) || nextRunAt <= now ? { result: null } : { result: null, job: { nextRunAt: now } };
}
