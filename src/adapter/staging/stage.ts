import type { EntityManager } from '@mikro-orm/core';
import { emitStaged } from '../../core/events/emit-job-events.ts';
import { createdOf, type StageResult } from '../../core/job/snapshot.ts';
import type { Submission } from '../../core/job/submission.ts';
import type { CallerDeps } from './caller-transaction.ts';
import { queueCall } from './queue-call.ts';
import { insertOrGet } from '../store/submits/insert-or-get.ts';
import { postCommitWorkOf } from '../store/post-commit-work.ts';
import { stagingTransaction } from '../transactions/staging-transaction.ts';
import type { Effect } from '../transactions/savepoint-log.ts';

/**
 * Implements `jobs.stage()`: enqueues jobs in the application's open transaction, without flushing the EntityManager.
 * Executors are notified after the outermost commit.
 */
export async function stage(
  callers: CallerDeps,
  given: EntityManager,
  submissions: readonly Submission[],
): Promise<StageResult[]> {
  const { em: own, parts, commits, events } = callers;
  const { dialect, creationClock, session } = parts;
  const em = stagingTransaction(given, own);
  const { tables, write } = session.inTransaction(em);
  const insert = async () => {
    const results = await insertOrGet({ dialect, tables, run: write }, submissions, creationClock);
    const created = createdOf(results);
    if (created.length > 0) {
      commits.addPostCommitWork(em, tables, postCommitWorkOf(created));
      commits.afterCommit(em, () => emitStaged(events, created));
    }

    return results;
  };

  return queueCall(callers, em, insert, results => results.map(effectOf));
}

function effectOf({ job: { scope, id, name }, created }: StageResult): Effect {
  return { subject: `the job "${id}" (${name})`, key: `job ${scope.length} ${scope}${id}`, isWritten: created };
}
