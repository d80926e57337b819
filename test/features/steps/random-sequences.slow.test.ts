import { expect, test } from '@jest/globals';
import * as build from '../../../src/conformance/builders.ts';
import type { Attempt } from '../../../src/core/contracts/attempt.ts';
import type { ArmedSnooze, StoresSteps } from '../../../src/core/contracts/step-store.ts';
import { finishedStates } from '../../../src/core/job/states.ts';
import type { Checkpoint } from '../../../src/core/job/steps.ts';
import type { Jobs } from '../../../src/index.ts';
import { MemoryJobs } from '../../../src/memory/index.ts';
import { aSubmission, anExecutor, ManualClock, sendMail, useJobs } from '../../support/builders.ts';
import { forEachDriver } from '../../support/orm.ts';
import { randomNumbers } from '../../support/random.ts';

// `SEQUENCES=200` runs the seeds 1 to 200.
const seeds = Array.from({ length: Number(process.env.SEQUENCES ?? 2) }, (_, index) => index + 1);

forEachDriver(driver => {
  const on = useJobs(driver);

  test.each(seeds)('steps, signals and batches behave as in the memory store with seed %i', async seed => {
    const clock = new ManualClock();
    const expected = await run(seed, new MemoryJobs({ clock }).store, clock);

    expect(await run(seed, on.store, on.clock)).toEqual(expected);
  });
});

/** Runs random calls on one owner and its members. @returns each call with its result and the state after it */
async function run(seed: number, store: Jobs['store'], clock: ManualClock): Promise<unknown[]> {
  const random = randomNumbers(seed);
  const pick = <const T>(...values: T[]): T => values[Math.floor(random() * values.length)]!;
  const { steps } = store as unknown as StoresSteps;
  const executor = anExecutor();
  const owner = { scope: '', id: 'owner' };
  const members: string[] = [];
  const aMember = () => ({ scope: '', id: pick('missing', ...members.slice(-2), ...members.slice(-2)) });
  const inAnHour = () => clock.now() + 3_600_000_000;
  let batch = newBatch(0);
  let attempt: Attempt;

  async function resume(): Promise<boolean> {
    await store.runNow(owner);
    const started = await store.tryStart(owner, executor.id);
    attempt = started ?? attempt;
    return started !== null;
  }

  /** Suspends as an attempt does, with another call between arming and the snooze. */
  async function wait(step: Checkpoint, between: () => Promise<unknown>): Promise<unknown> {
    await resume();
    const isWritten = await steps.checkpoint(attempt, step);
    await steps.arm(attempt, step.deadline!);
    const other = random() < 0.3 ? await between() : null;
    const snooze = { ...build.snoozed(attempt, step.deadline!), keepsDueTime: true } as ArmedSnooze;
    return [isWritten, other, await store.settle([snooze])];
  }

  const aSignal = (state: 'open' | 'done'): Checkpoint => {
    return { ...newBatch(0), name: pick('a', 'b', 'c'), kind: 'signal', state, deadline: inAnHour(), batchId: null };
  };
  const signal = () => steps.signal(owner, { definition: sendMail.name, name: pick('a', 'b', 'c'), value: '1' });
  const endMember = async () => {
    const started = await store.tryStart(aMember(), executor.id);
    return started && store.settle([pick(build.succeeded, build.succeeded, build.failed, build.interrupted)(started)]);
  };

  const calls: Record<string, () => Promise<unknown>> = {
    resume,
    signal,
    endMember,
    endAnotherMember: endMember,
    waitForSignal: () => wait(aSignal('open'), signal),
    waitForBatch: () => wait((batch = { ...batch, deadline: inAnHour() }), endMember),
    timeOut: () => steps.checkpoint(attempt, aSignal('done')),
    renew: () => steps.renew(attempt, pick(null, inAnHour())),
    stage: async () => {
      if (!(await steps.checkpoint(attempt, { ...batch, deadline: null, total: batch.total + 1 }))) return false;
      batch = { ...batch, total: batch.total + 1 };
      members.push(`member-${members.length}`);
      await store.submit([aSubmission({ id: members.at(-1)! })]);
      return steps.batches.addMembers('', batch.batchId!, members.slice(-1));
    },
    cancelMember: () => store.cancel(aMember(), {}),
    retryOrPurgeMember: () => (random() < 0.5 ? store.retry(aMember(), {}) : store.purge([aMember()], finishedStates)),
    end: () => store.settle([pick(build.succeeded, build.failed, build.interrupted)(attempt)]),
    resurrect: () => store.resurrect(owner, { redo: pick([], ['labels'], ['a', 'b']) } as object),
    replace: async () => {
      if ((await store.purge([owner], ['succeeded'])) === 0) return false;
      batch = newBatch(clock.now());
      await store.submit([aSubmission(owner)]);
      return resume();
    },
  };

  await store.register(executor);
  await store.submit([aSubmission(owner)]);
  await resume();

  const log: unknown[] = [];
  while (log.length < 80) {
    clock.advance(100);
    const call = pick(...Object.keys(calls), 'stage', 'resume');
    const result = await calls[call]!();
    const { state, nextRunAt, attemptLimit, failureCount } = (await store.get(owner))!;
    // The value of an open batch belongs to the store.
    const history = (await steps.history(owner)).map(({ name, kind, state, value, deadline, total }) => {
      return { name, state, value: kind === 'batch' ? null : value, deadline, total };
    });
    const counts = await steps.batches.count('', batch);
    log.push({ call, result, state, nextRunAt, attemptLimit, failureCount, history, counts });
  }

  return log;
}

function newBatch(id: number): Checkpoint {
  return {
    name: 'labels',
    kind: 'batch',
    state: 'open',
    value: null,
    deadline: null,
    total: 0,
    batchId: `batch ${id}`,
  };
}
