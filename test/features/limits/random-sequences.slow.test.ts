import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import type { Micros } from '../../../src/core/basics/clock.ts';
import { limitOf } from '../../../src/core/job/limit.ts';
import { memoryHarness } from '../../conformance/memory-harness.ts';
import { mikroOrmHarness, type OpenHarness } from '../../conformance/mikro-orm-harness.ts';
import { OperationGenerator, tick } from '../../conformance/sequences/operation-generator.ts';
import {
  definitions,
  labelOf,
  StoreRunner,
  type Operation,
  type StoredJob,
} from '../../conformance/sequences/store-runner.ts';
import { forEachDriver } from '../../support/orm.ts';
import { KeyModel } from './key-model.ts';

// The stores may let keys take turns in different orders, so each is checked against the rules, not against another.
// `SEQUENCES=500` runs the seeds 1 to 500.
const seeds = Array.from({ length: Number(process.env.SEQUENCES ?? 2) }, (_, index) => index + 1);
const stepsPerSequence = 100;
const types = ['paired', 'metered', 'ordered'] as const;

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
        const model = new KeyModel<StoredJob>(() => limitOf(definitions[type])!);
        await runner.start();

        for (let step = 1; step <= stepsPerSequence; step++) {
          const now = subject.clock.now() + tick;
          const operation = generator.next({ now, jobs: model.jobs, started: runner.started });
          const before = runner.started.length;
          await runner.run(operation, now);
          const started = runner.started.slice(before).map(labelOf);
          const asked = started.length === 0 ? askedBy(operation, model.jobs, now) : [];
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

/** The due jobs that the operation would start if there were no limits. */
function askedBy(operation: Operation, jobs: readonly StoredJob[], now: Micros): StoredJob[] {
  const due = jobs.filter(({ state, nextRunAt }) => state === 'queued' && nextRunAt.getTime() * 1000 <= now);
  if (operation.call === 'tryStart') return due.filter(job => labelOf(job) === labelOf(operation.key));
  if (operation.call !== 'claim' || operation.request.limit === 0 || operation.request.maxSuspicion) return [];

  return due.filter(({ queue }) => operation.request.queues?.includes(queue) ?? true);
}
