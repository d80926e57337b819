import type { EntityManager } from '@mikro-orm/core';
import { emitStaged } from '../../core/events/emit-job-events.ts';
import { createdOf, type StageResult } from '../../core/job/snapshot.ts';
import type { Submission } from '../../core/job/submission.ts';
import type { CallerDeps } from './caller-transaction.ts';
import { freeLostConnections } from '../connection/free-lost-connections.ts';
import { serialize } from '../transactions/serialize.ts';
import { insertOrGet } from '../store/submits/insert-or-get.ts';
import { postCommitWorkOf } from '../store/post-commit-work.ts';
import type { DriverTransaction } from '../transactions/open-transaction.ts';
import { stagingTransaction } from '../transactions/staging-transaction.ts';

/**
 * Implements `jobs.stage()`: enqueues jobs in the application's open transaction, without flushing the EntityManager.
 * Executors are notified after the outermost commit.
 */
export async function stage(
  { em: own, parts, commits, events }: CallerDeps,
  given: EntityManager,
  submissions: readonly Submission[],
): Promise<StageResult[]> {
  const { dialect, creationClock, session } = parts;
  const em = stagingTransaction(given, own);
  const { tables, write } = session.inTransaction(em);

  // Queue the work synchronously, so that commit() waits for a stage() that wasn't awaited.
  const transaction = em.getTransactionContext<DriverTransaction>()!;
  return serialize(transaction, async () => {
    await freeLostConnections(own, transaction);
    const results = await insertOrGet({ dialect, tables, run: write }, submissions, creationClock);
    const created = createdOf(results);
    if (created.length > 0) {
      commits.addPostCommitWork(em, tables, postCommitWorkOf(created));
      commits.afterCommit(em, () => emitStaged(events, created));
    }

    return results;
  });
}
