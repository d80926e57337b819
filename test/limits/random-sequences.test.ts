import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import type { Micros } from '../../src/core/basics/time.ts';
import { limitOf } from '../../src/core/job/limit.ts';
import { memoryHarness } from '../conformance/memory-harness.ts';
import { mikroOrmHarness, type OpenHarness } from '../conformance/mikro-orm-harness.ts';
import { OperationGenerator, tick } from '../conformance/sequences/operation-generator.ts';
import {
  definitions,
  labelOf,
  StoreRunner,
  type Operation,
  type StoredJob,
} from '../conformance/sequences/store-runner.ts';
import { forEachDriver } from '../support/orm.ts';

// The stores may let keys take turns in different orders, so each is checked against the rules, not against another.
// `SEQUENCES=500` runs the seeds 1 to 500.
const seeds = Array.from({ length: Number(process.env.SEQUENCES ?? 2) }, (_, index) => index + 1);
const stepsPerSequence = 100;
const types = ['paired', 'metered', 'ordered'] as const;

type LimitedType = (typeof types)[number];

describe('in memory', () => defineTests(async () => memoryHarness()));
forEachDriver(driver => defineTests(() => mikroOrmHarness(driver)));

function defineTests(open: () => Promise<OpenHarness>): void {
  let harness: OpenHarness;
  beforeAll(async () => void (harness = await open()));
  afterAll(() => harness.drop());

  test.each(types)(
    '%s jobs start only if their key allows it, and are not left waiting if it does',
    async type => {
      const seen = { started: 0, blocked: 0 };

      for (const seed of seeds) {
        const subject = await harness.create();
        const runner = new StoreRunner(subject);
        const generator = new OperationGenerator(seed, [type]);
        const model = new KeyModel(type);
        await runner.start();

        for (let step = 1; step <= stepsPerSequence; step++) {
          const now = subject.clock.now() + tick;
          const operation = generator.next({ now, jobs: model.jobs, started: runner.started });
          const before = runner.started.length;
          await runner.run(operation, now);
          const started = runner.started.slice(before).map(labelOf);
          const asked = started.length === 0 ? model.askedBy(operation, now) : [];
          const missed = asked.filter(job => model.mayStart(job, now)).map(labelOf);
          const forbidden = started.filter(label => !model.start(label, now));

          expect({ seed, step, operation, missed, forbidden }).toEqual({
            seed,
            step,
            operation,
            missed: [],
            forbidden: [],
          });
          seen.started += started.length;
          seen.blocked += asked.length;
          model.update(await runner.jobsAfter(operation, false));
        }
        await subject.close();
      }

      expect(Math.min(seen.started, seen.blocked)).toBeGreaterThan(0);
    },
    30_000 * seeds.length,
  );
}

/** The rules of a key, written without the stores' code. */
class KeyModel {
  /** Newest first. */
  jobs: readonly StoredJob[] = [];
  #starts: Array<{ key: string | undefined; label: string; attempt: number; at: Micros }> = [];
  readonly #limit;

  constructor(type: LimitedType) {
    this.#limit = limitOf(definitions[type])!;
  }

  /** The due jobs that the operation would start if there were no limits. */
  askedBy(operation: Operation, now: Micros): StoredJob[] {
    const due = this.jobs.filter(({ state, nextRunAt }) => state === 'queued' && nextRunAt.getTime() * 1000 <= now);
    if (operation.call === 'tryStart') return due.filter(job => labelOf(job) === labelOf(operation.key));
    if (operation.call !== 'claim' || operation.request.limit === 0 || operation.request.maxSuspicion) return [];

    return due.filter(({ queue }) => operation.request.queues?.includes(queue) ?? true);
  }

  mayStart(job: StoredJob, now: Micros): boolean {
    if (job.limitKey === undefined) return true;

    const { concurrency, rate, ordered } = this.#limit;
    const ofKey = this.jobs.filter(({ limitKey }) => limitKey === job.limitKey);
    const starts = this.#starts.filter(({ key, at }) => key === job.limitKey && at > now - (rate?.perMs ?? 0) * 1000);
    const first = ofKey.findLast(({ state }) => !['succeeded', 'failed', 'cancelled'].includes(state));

    return (
      ofKey.filter(({ state }) => state === 'running').length < (concurrency ?? Infinity) &&
      starts.length < (rate?.max ?? Infinity) &&
      (!ordered || first === job)
    );
  }

  /** @returns whether the start was allowed */
  start(label: string, now: Micros): boolean {
    const job = this.jobs.find(each => labelOf(each) === label)!;
    const isAllowed = this.mayStart(job, now);
    this.#starts.push({ key: job.limitKey, label, attempt: job.attemptCount + 1, at: now });
    this.jobs = this.jobs.map(each => (each === job ? { ...job, state: 'running' } : each));

    return isAllowed;
  }

  /** Forgets the starts that were released, and those of purged jobs. */
  update(jobs: readonly StoredJob[]): void {
    this.jobs = jobs;
    this.#starts = this.#starts.filter(({ label, attempt }) => {
      return jobs.some(job => labelOf(job) === label && job.attemptCount >= attempt);
    });
  }
}
