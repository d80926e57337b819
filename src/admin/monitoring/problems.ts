import type { ExecutorProblem, ExecutorSnapshot, Lane } from '../../core/contracts/job-queries.ts';
import type { HeldKey } from '../../core/contracts/limits.ts';
import type { HeldMessageKeys } from '../../core/contracts/messages.ts';
import type { UnknownJobs } from '../../core/monitoring/unserved-jobs.ts';
import type { DeadLetterGroup } from '../dead-letter-groups.ts';

/** Something that needs an operator's attention. Later versions may add codes. */
export type Problem = ProblemDetails & {
  /**
   * Whether `health()` reports it in its `status`. False for `jobs_failed`. For `jobs_unserved` it is true only if some
   * of the jobs are due, in a queue that isn't paused and has no `maxLag`. `recurring_unserved` needs such a queue too.
   */
  readonly affectsHealth: boolean;
};

type ProblemDetails =
  /** A table, column or privilege is missing. Nothing else is examined then. */
  | { readonly code: 'schema_missing'; readonly message: string }
  /** Statements of this process get no answer, although this check's did. */
  | { readonly code: 'database_silent' }
  /** An executor has stopped renewing its lease, and no other one has taken over its jobs yet. */
  | { readonly code: 'lease_expired'; readonly executor: ExecutorSnapshot; readonly expiredMs: number }
  /** An executor reports `problems` of its own, such as hung handlers or a failing loop. */
  | { readonly code: 'executor_unhealthy'; readonly executor: ExecutorSnapshot }
  /** Jobs are `running` under an executor that was declared dead, has stopped or was deleted. */
  | ({ readonly code: 'jobs_orphaned' } & Count)
  /** No active executor has a handler for these queued jobs, or takes jobs from their queue. */
  | { readonly code: 'jobs_unserved'; readonly lanes: readonly Lane[] }
  /** No active executor handles the jobs of these unpaused schedules, or their definition refuses their payload. */
  | { readonly code: 'recurring_unserved'; readonly lanes: readonly UnknownJobs[] }
  /** A recurring job should have fired more than a minute ago; this is the most overdue one. */
  | { readonly code: 'recurring_overdue'; readonly scope: string; readonly id: string; readonly overdueMs: number }
  /**
   * The interrupted job `id` holds an `ordered` key, or is a parent of its first job. No later job of the key starts until
   * an operator resolves it.
   */
  | ({ readonly code: 'key_blocked' } & HeldKey)
  /** The first due job has waited for longer than `maxLag`. */
  | { readonly code: 'queue_late'; readonly queue: string; readonly lagMs: number }
  /**
   * Jobs have been due for more than five minutes although their executors run nothing. Only for queues without
   * `maxLag`.
   */
  | { readonly code: 'queue_stalled'; readonly queue: string; readonly lagMs: number }
  /** Jobs have failed or were interrupted since `failedSince`. `isMore`: there are more than were grouped. */
  | { readonly code: 'jobs_failed'; readonly groups: readonly DeadLetterGroup[]; readonly isMore: boolean }
  /** A message consumer or outbox relay reports `problem`, in this process or in the processes of `executors`. */
  | {
      readonly code: 'messaging_unhealthy';
      readonly problem: ExecutorProblem;
      readonly executors: readonly ExecutorSnapshot[];
    }
  /** Dead letters hold these keys: later messages wait until an operator replays or discards the holder. */
  | ({ readonly code: 'messages_held' } & HeldMessageKeys)
  /** These keys have no holder, but no consumer of their `source` has run their messages for `maxMessageLag`. */
  | ({ readonly code: 'messages_stalled' } & HeldMessageKeys)
  /** An outgoing message has been unsent for longer than `maxMessageLag`. */
  | { readonly code: 'messages_late'; readonly ageMs: number }
  /** Outgoing messages are in the state `review`: they aren't sent until an operator acts. */
  | ({ readonly code: 'messages_stopped' } & Count)
  /**
   * Received messages have failed three times or more, or their retry or requested replay is overdue by more than
   * `maxMessageLag`. A replay needs a running consumer of the message's `source`.
   */
  | ({ readonly code: 'messages_stuck'; readonly consumers: readonly string[] } & Count)
  /** Received messages were dead-lettered since `failedSince`. */
  | ({ readonly code: 'messages_dead_lettered' } & Count);

/** The highest `count` of a problem. Queries read one row more than this, to know whether there are more. */
export const maxCounted = 100;

export function countOf(found: number): Count {
  return { count: Math.min(found, maxCounted), isMore: found > maxCounted };
}

interface Count {
  readonly count: number;
  /** Whether there are more than `count`, which is at most 100. */
  readonly isMore: boolean;
}
