import type { AnyDefinition } from '../../../src/core/job/definition.ts';
import type { Submission, SubmissionOptions } from '../../../src/core/job/submission.ts';
import { defineJob, defineWorkflow, InvalidSubmissionError } from '../../../src/index.ts';
import type { Random } from '../../support/property.ts';

export const ratePeriodMs = 20_000;

const limits = {
  single: { concurrency: 1 },
  paired: { concurrency: 2 },
  metered: { rate: { max: 2, per: ratePeriodMs } },
  ordered: { ordered: true },
};

/** A definition, and the features that it was given. Its payload is the suffix of its limit key. */
export interface JobType {
  readonly definition: AnyDefinition;
  readonly limit: keyof typeof limits | null;
  /** What its handler waits for after a first step. Null if it has no steps. */
  readonly wait: 'sleep' | 'signal' | 'batch' | null;
  /** How often it waits for its signal, which is in `repeatedSignals` if that is more than once. */
  readonly rounds: number;
  readonly hasResult: boolean;
  readonly onFailure: JobType | null;
  readonly onCancel: JobType | null;
}

/**
 * Draws the definitions of one sequence. They are few, so that their jobs compete for keys.
 *
 * @param hasWorkflowOptions whether they have `onCancel` and `repeatedSignals` wherever those are allowed
 */
export function drawTypes(random: Random, hasWorkflowOptions: boolean): JobType[] {
  const alert = drawType(random, 'alert', random.oneOf([null, null, 'sleep', 'batch']), null);
  const onFailure = () => (random.chance(0.6) ? alert : null);
  const extras = hasWorkflowOptions ? { rounds: 2, onCancel: alert } : undefined;

  return [
    drawType(random, 'plain', null, onFailure()),
    drawType(random, 'flow', extras ? 'signal' : random.oneOf(['sleep', 'signal']), onFailure(), extras),
    drawType(random, 'owner', 'batch', onFailure(), extras),
    alert,
  ];
}

function drawType(
  random: Random,
  name: string,
  wait: JobType['wait'],
  onFailure: JobType | null,
  extras: Pick<JobType, 'rounds' | 'onCancel'> = { rounds: 1, onCancel: null },
): JobType {
  const rounds = wait === 'signal' ? extras.rounds : 0;
  // A cancel job with a limit is refused, unless it is also the failure job.
  const onCancel = extras.onCancel?.limit && onFailure === null ? null : extras.onCancel;
  const limit = random.oneOf<JobType['limit']>([null, null, 'single', 'paired', 'metered', 'ordered']);
  const hasResult = random.chance(0.4);
  const options: object = {
    maxAttempts: 2,
    retry: { base: '3s' },
    onInterrupt: random.oneOf(['hold', 'requeue']),
    ...(hasResult && { result: true }),
    ...(limit && { limit: { key: (payload: string) => `${limit}:${payload}`, ...limits[limit] } }),
    ...(wait && { steps: ['a', 'b', 'nap', 'batch'] }),
    ...(wait === 'signal' && { signals: { go: true } }),
    ...(rounds > 1 && { repeatedSignals: ['go'] }),
    ...(!wait && limit !== 'metered' && { keep: random.oneOf(['everything', 'job', 'nothing']) }),
    ...(onFailure && { onFailure: onFailure.definition }),
    ...(onCancel && { onCancel: onCancel.definition }),
  };

  return {
    definition: wait ? defineWorkflow<unknown>()({ name, ...options }) : defineJob<unknown>()({ name, ...options }),
    limit,
    wait,
    rounds,
    hasResult,
    onFailure,
    onCancel,
  };
}

/** Draws options until `create()` accepts them, so that every combination that isn't refused can occur. */
export function drawSubmission(random: Random, { definition }: JobType, draw: () => SubmissionOptions): Submission {
  for (;;) {
    try {
      return definition.create(random.oneOf(['a', 'a', 'b']), draw());
    } catch (error) {
      if (!(error instanceof InvalidSubmissionError)) throw error;
    }
  }
}
