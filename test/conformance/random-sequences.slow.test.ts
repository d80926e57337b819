import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { isDeepStrictEqual } from 'node:util';
import type { Micros } from '../../src/core/basics/clock.ts';
import type { ClaimAnswer, ProgressAnswer, ResolveAnswer, SettleAnswer } from '../../src/core/contracts/job-store.ts';
import type { FamilyAnswer } from '../../src/core/contracts/operator-actions.ts';
import type { StageResult } from '../../src/core/job/snapshot.ts';
import { forEachDriver } from '../support/orm.ts';
import { memoryHarness } from './memory-harness.ts';
import { mikroOrmHarness, type OpenHarness } from './mikro-orm-harness.ts';
import { OperationGenerator, tick } from './sequences/operation-generator.ts';
import { labelOf, StoreRunner, type Operation, type StoredJob } from './sequences/store-runner.ts';

// Each seed gives a sequence of operations, which is recorded on the memory store and replayed on each database.
// The default seeds are chosen so that together they reach all of `requiredKinds`. `SEQUENCES=500` runs the seeds 1 to 500
// instead, and `-t 'seed 8$'` selects one.
const defaultSeeds = [8, 17, 40, 51, 70, 76, 98];
const seeds = process.env.SEQUENCES ? seedsUpTo(Number(process.env.SEQUENCES)) : defaultSeeds;
const stepsPerSequence = 100;

const outcomes = ['succeeded', 'failed', 'interrupted', 'rescheduled', 'snoozed'];
const requeueResults = ['queued', 'awaiting', 'not_finished', 'succeeded', 'parents_not_succeeded', 'not_found'];

/** If a change to the generator loses one of these, adjust its weights or choose other seeds. */
const requiredKinds: Record<Operation['call'], readonly string[]> = {
  submit: [
    ...['queued', 'awaiting', 'cancelled', 'identity', 'uniqueKey'],
    ...['JobIdentityConflictError', 'ParentNotFoundError', 'InvalidSubmissionError'],
  ],
  claim: ['started', 'started after a crash', 'none started', 'none queued'],
  tryStart: ['started', 'refused'],
  progress: ['written', 'active', 'cancel_requested', 'ended', 'superseded token'],
  settle: [
    ...['succeeded: succeeded', 'failed: failed', 'interrupted: interrupted', 'rescheduled: queued', 'snoozed: queued'],
    ...outcomes.flatMap(outcome => [`${outcome}: cancelled`, `${outcome}: lost`]),
    ...['keep everything: kept', 'keep job: kept', 'keep nothing: kept', 'keep nothing: deleted'],
    ...['child queued', 'child cancelled', 'superseded token', 'repeated'],
  ],
  release: ['released', 'cancelled', 'lost', 'child cancelled', 'superseded token'],
  recover: ['queued', 'interrupted', 'cancelled', 'lost', 'child cancelled', 'superseded token'],
  cancel: ['cancelled', 'requested', 'finished', 'not_found', 'child cancelled'],
  runNow: ['due', 'not_queued', 'not_found'],
  repair: ['repaired', 'not_waiting', 'not_found', 'RepairMismatchError'],
  markSucceeded: ['marked', 'succeeded', 'cancelled', 'not_finished', 'not_found', 'child queued'],
  retry: [...requeueResults, 'no_starts_left'],
  resurrect: [...requeueResults, 'RepairMismatchError'],
  returnFamily: ['queued', 'child awaiting'],
  resolve: ['unchanged', 'cancelled'],
  purge: ['deleted', 'kept'],
  deleteRow: ['deleted'],
};

interface Step {
  readonly now: Micros;
  readonly operation: Operation;
  readonly result: unknown;
  /** All jobs after the operation. */
  readonly jobs: readonly StoredJob[];
}

forEachDriver(driver => {
  let harness: OpenHarness;
  beforeAll(async () => void (harness = await mikroOrmHarness(driver)));
  afterAll(() => harness.drop());

  test.each(seeds)('results, jobs and attempts equal those of the memory store with seed %i', async seed => {
    const steps = await record(seed);
    const subject = await harness.create();
    const runner = new StoreRunner(subject);
    await runner.start();

    for (const [index, { now, operation, ...expected }] of steps.entries()) {
      const result = await runner.run(operation, now);
      const jobs = await runner.jobsAfter(operation, index === steps.length - 1);
      // `toEqual` is slow, so it runs only to show a difference.
      if (isDeepStrictEqual({ result, jobs }, expected)) continue;

      try {
        expect({ result, jobs }).toEqual(expected);
      } catch (error) {
        throw new Error(describeFailure(seed, driver, steps.slice(0, index + 1), error as Error));
      }
    }
    await subject.close();
  });
});

test('the sequences reach every operation and every kind of result', async () => {
  const reached = new Set<string>();
  for (const seed of defaultSeeds) {
    const steps = await record(seed);
    for (const [index, step] of steps.entries()) {
      const before = steps[index - 1]?.jobs ?? [];
      const kinds = [...kindsOf(step), ...effectsOf(before, step), ...staleTokensOf(before, step)];
      kinds.forEach(kind => reached.add(`${step.operation.call}: ${kind}`));
    }
  }

  const required = Object.entries(requiredKinds).flatMap(([call, kinds]) => kinds.map(kind => `${call}: ${kind}`));
  expect(required.filter(kind => !reached.has(kind))).toEqual([]);
});

function seedsUpTo(last: number): number[] {
  return Array.from({ length: last }, (_, index) => index + 1);
}

const recordings = new Map<number, readonly Step[]>();

async function record(seed: number): Promise<readonly Step[]> {
  const recorded = recordings.get(seed);
  if (recorded !== undefined) return recorded;

  const subject = await memoryHarness().create();
  const runner = new StoreRunner(subject);
  const generator = new OperationGenerator(seed);
  const steps: Step[] = [];
  await runner.start();

  while (steps.length < stepsPerSequence) {
    const now = subject.clock.now() + tick;
    const operation = generator.next({ now, jobs: steps.at(-1)?.jobs ?? [], started: runner.started });
    const result = await runner.run(operation, now);
    steps.push({ now, operation, result, jobs: await runner.jobsAfter(operation, true) });
  }

  recordings.set(seed, steps);
  return steps;
}

function describeFailure(seed: number, driver: string, steps: readonly Step[], { message }: Error): string {
  const lines = steps.map((step, index) => {
    return `${index + 1}. at ${step.now}: ${JSON.stringify(step.operation)} -> ${kindsOf(step).join(', ')}`;
  });

  return [
    `Seed ${seed}: ${driver} (received) differs from the memory store (expected) after operation ${steps.length}.`,
    message,
    "The operations, with the memory store's results:",
    lines.join('\n'),
  ].join('\n\n');
}

/** Classifies the result of an operation, or of each of its items. */
function kindsOf({ operation, result }: Step): string[] {
  if (typeof result === 'object' && result !== null && 'error' in result) return [String(result.error)];

  switch (operation.call) {
    case 'submit':
      return (result as StageResult[]).map(({ job, created, matched }) => (created ? job.state : matched));
    case 'claim': {
      const { attempts, nextDueAt } = result as ClaimAnswer;
      const started = attempts.map(({ isAfterCrash }) => (isAfterCrash ? 'started after a crash' : 'started'));
      return started.length > 0 ? started : [nextDueAt === null ? 'none queued' : 'none started'];
    }
    case 'tryStart':
      return [result === null ? 'refused' : 'started'];
    case 'progress':
      return (result as ProgressAnswer[]).map(({ status, written }) => (written ? 'written' : status));
    case 'settle':
      return (result as SettleAnswer[]).map((answer, index) => {
        return `${operation.attempts[index]!.outcome}: ${'state' in answer ? answer.state : answer.answer}`;
      });
    case 'returnFamily': {
      const { answer, children } = result as FamilyAnswer;
      return [answer, ...children.map(({ state }) => `child ${state}`)];
    }
    case 'resolve':
      return [(result as ResolveAnswer).cancelled > 0 ? 'cancelled' : 'unchanged'];
    case 'purge':
      return [result === 0 ? 'kept' : 'deleted'];
    case 'deleteRow':
      return ['deleted'];
    case 'release':
    case 'recover':
    case 'cancel':
    case 'runNow':
    case 'repair':
    case 'markSucceeded':
    case 'retry':
    case 'resurrect':
      return [result].flat() as string[];
  }
}

/** The changes that no result shows: resolved dependencies, and what `keep` retains of a job that succeeds. */
function effectsOf(before: readonly StoredJob[], { operation, jobs }: Step): string[] {
  return before.flatMap(old => {
    const job = jobs.find(job => labelOf(job) === labelOf(old));
    if (old.state === 'awaiting' && (job?.state === 'queued' || job?.failureReason === 'cancelled_by_parent')) {
      return [`child ${job.state}`];
    }
    if (operation.call === 'settle' && old.state === 'running' && (job === undefined || job.state === 'succeeded')) {
      return [`keep ${old.keep ?? 'everything'}: ${job === undefined ? 'deleted' : 'kept'}`];
    }

    return [];
  });
}

/** `superseded token`: the job is running a later attempt. `repeated`: a settlement of an ended attempt is confirmed. */
function staleTokensOf(before: readonly StoredJob[], { operation, result }: Step): string[] {
  if (!('attempts' in operation)) return [];

  return operation.attempts.flatMap((attempt, index) => {
    const job = before.find(job => labelOf(job) === labelOf(attempt));
    if (job?.state === 'running') return job.attemptCount > attempt.attempt ? ['superseded token'] : [];

    return operation.call === 'settle' && (result as SettleAnswer[])[index]?.answer === 'settled' ? ['repeated'] : [];
  });
}
