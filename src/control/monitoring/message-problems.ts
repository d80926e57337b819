import { microsOf, microsOfMs } from '../../core/basics/clock.ts';
import type { ExecutorProblem, ExecutorSnapshot } from '../../core/contracts/job-queries.ts';
import type { OutboxBacklog, StuckCriteria } from '../../core/contracts/messages.ts';
import { isMessagingProblem } from '../../core/events/problems.ts';
import { countOf, type Problem } from './problems.ts';

export interface MessageFacts {
  readonly executors: readonly ExecutorSnapshot[];
  /** The problems that the message consumers and outbox relays of this process report. */
  readonly reported: readonly ExecutorProblem[];
  readonly outbox: OutboxBacklog;
  /** The consumer of each stuck message. */
  readonly stuck: readonly string[];
  readonly deadLettered: number;
}

export interface MessageLimits {
  readonly maxMessageLagMs: number;
  readonly failedSince: Date;
}

/**
 * Returns when a received message counts as stuck. If the broker never redelivers a message, its inbox row stays
 * unfinished forever, so `failedSince` limits how long it is reported, as it does for dead-lettered messages.
 */
export function stuckCriteria({ maxMessageLagMs, failedSince }: MessageLimits, nowMs: number): StuckCriteria {
  return {
    failures: 3,
    overdueBefore: microsOfMs(Math.max(0, nowMs - maxMessageLagMs)),
    dueFrom: microsOf(failedSince),
  };
}

/** Returns the overview's message problems, most serious first. */
export function messageProblems(facts: MessageFacts, { maxMessageLagMs }: MessageLimits): Problem[] {
  const { outbox, stuck, deadLettered } = facts;
  const ageMs = Math.max(outbox.lagMs, outbox.oldestMs);
  const consumers = [...new Set(stuck)].sort();
  const found = [
    ...unhealthy(facts),
    ageMs > maxMessageLagMs && ({ code: 'messages_late', ageMs } as const),
    outbox.stopped > 0 && ({ code: 'messages_stopped', ...countOf(outbox.stopped) } as const),
    stuck.length > 0 && ({ code: 'messages_stuck', consumers, ...countOf(stuck.length) } as const),
    deadLettered > 0 && ({ code: 'messages_dead_lettered', ...countOf(deadLettered) } as const),
  ];

  return found.filter(problem => problem !== false).map(problem => ({ ...problem, affectsHealth: true }));
}

/**
 * Returns the problems that message consumers and outbox relays report, merged by code and text, because a broker's
 * outage affects every process alike.
 */
function unhealthy({ executors, reported }: MessageFacts) {
  const published = executors.flatMap(({ problems = [] }) => problems.filter(isMessagingProblem));
  const distinct = new Map([...reported, ...published].map(problem => [keyOf(problem), problem]));

  return [...distinct].map(([key, problem]) => ({
    code: 'messaging_unhealthy' as const,
    problem,
    executors: executors.filter(({ problems = [] }) => problems.some(each => keyOf(each) === key)),
  }));
}

function keyOf({ code, message }: ExecutorProblem): string {
  return `${code} ${message}`;
}
