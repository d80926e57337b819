import { expect } from '@jest/globals';
import { aClaim, anExecutor, theExecutor } from '../../../src/conformance/builders.ts';
import type { Attempt } from '../../../src/core/contracts/attempt.ts';
import { testBench } from '../../../src/core/contracts/test-bench.ts';
import { limitOf } from '../../../src/core/job/limit.ts';
import type { JobSnapshot } from '../../../src/core/job/snapshot.ts';
import type { Submission } from '../../../src/core/job/submission.ts';
import { HandlerList } from '../../../src/executor/attempts/handler-list.ts';
import { InvalidSubmissionError, PermanentError } from '../../../src/index.ts';
import { runAttempts } from '../../../src/testing/run-attempt.ts';
import { labelOf } from '../../conformance/sequences/store-runner.ts';
import { KeyModel } from '../limits/key-model.ts';
import { aDay, type Flow, type flow } from '../steps/flow.ts';
import type { StepWorld } from '../steps/support.ts';
import type { JobType } from './job-types.ts';
import type { Entry, Ledger } from './ledger.ts';

/** What a handler does in one attempt. */
export interface Plan {
  readonly ending: 'return' | 'commit' | 'throw' | 'fail';
  readonly member: () => Submission;
}

const errors = { throw: new Error('busy'), fail: new PermanentError('declined') };

/** An executor without its loops: the test decides when a job starts, and when its handler runs. */
export class Worker {
  /** The latest attempt of each job, which may have ended. */
  readonly attempts = new Map<Entry, Attempt>();
  readonly keys: KeyModel<JobSnapshot>;
  readonly #world: StepWorld;
  readonly #ledger: Ledger;
  readonly #reached: Set<string>;
  readonly #handlers: HandlerList<unknown>;
  #plan!: Plan;

  constructor(world: StepWorld, ledger: Ledger, reached: Set<string>) {
    this.#world = world;
    this.#ledger = ledger;
    this.#reached = reached;
    this.keys = new KeyModel(
      job => limitOf(ledger.of(job).type.definition)!,
      job => ledger.of(job).isBetweenSteps,
    );
    const handlers = ledger.types.map(({ definition }) => {
      return world.jobs.handler(definition as typeof flow, job => this.#handle(job));
    });
    this.#handlers = new HandlerList<unknown>(handlers as never);
  }

  async register(): Promise<void> {
    await this.#world.jobs.store.register(anExecutor({ id: theExecutor, metadata: { ...this.#handlers.metadata } }));
  }

  /** Claims all jobs of one type that may start, so that the order in which keys take turns doesn't matter. */
  async claim(type: JobType): Promise<void> {
    const definitions = this.#handlers.definitions.filter(({ name }) => name === type.definition.name);
    const request = { ...aClaim({ definitions, limit: 100 }), isExhaustive: true };

    for (;;) {
      const { attempts } = await this.#world.jobs.store.claim(request);
      if (attempts.length === 0) return this.#expectBlocked(entry => entry.type === type);

      attempts.forEach(attempt => this.#started(attempt));
    }
  }

  async tryStart(entry: Entry): Promise<void> {
    const attempt = await this.#world.jobs.store.tryStart(entry.key, theExecutor);
    if (attempt !== null) this.#started(attempt);
    this.#expectBlocked(other => other === entry);
  }

  #started(attempt: Attempt): void {
    const entry = this.#ledger.of(attempt);
    const isAllowed = this.#isDue(entry.job!) && this.keys.start(labelOf(attempt), this.#world.clock.now());
    if (!isAllowed) throw new Error(`${entry.alias} has started too early.`);

    expect(attempt.failure).toEqual(entry.first.failure);
    this.attempts.set(entry, attempt);
  }

  #expectBlocked(wasAskedFor: (entry: Entry) => boolean): void {
    for (const job of this.keys.jobs.filter(job => this.#isDue(job) && wasAskedFor(this.#ledger.of(job)))) {
      const { alias, type, features } = this.#ledger.of(job);
      if (this.keys.mayStart(job, this.#world.clock.now())) throw new Error(`${alias} was left waiting.`);

      features.add('limits');
      this.#reached.add(`a ${type.limit} key blocks a job`);
    }
  }

  #isDue({ state, nextRunAt }: JobSnapshot): boolean {
    return state === 'queued' && nextRunAt.getTime() * 1000 <= this.#world.clock.now();
  }

  /** Runs the handler of a running job, and stores its outcome. */
  async run(entry: Entry, plan: Plan): Promise<string> {
    const { store, [testBench]: bench } = this.#world.jobs;
    const stores = { ...(await bench.place(undefined)), store: () => store };
    const attempt = this.attempts.get(entry)!;
    this.#plan = plan;

    const { ending, error } = (await runAttempts([attempt], this.#handlers, bench, stores))[0]!;
    if (error?.error instanceof InvalidSubmissionError && error.error.message.includes("`keep: 'nothing'`")) {
      this.#reached.add('a member is deduplicated to a job that is not kept');
    } else if (error !== null && !Object.values<unknown>(errors).includes(error.error)) {
      throw error.error;
    }

    entry.isSuspended = ending === 'snoozed';
    if (ending === 'succeeded') {
      entry.state = 'succeeded';
      entry.hasResult = entry.type.hasResult;
      if (entry.first.keep === 'nothing' && attempt.attempt === 1 && !entry.hasResult) entry.deletedBy = 'keep';
    }
    return `${plan.ending}: ${ending}`;
  }

  async #handle(job: Flow): Promise<string | undefined> {
    const entry = this.#ledger.of(job);
    const { ending } = this.#plan;
    expect(job.payload).toBe(entry.payload);

    // A cancel request rolls back a step's members, which the memory store can't do.
    if (entry.type.wait !== null && entry.job!.cancelRequestedAt === null) await this.#runSteps(job, entry);
    for (const { type, key, alias, hasResult, deletedBy } of [...entry.parents, ...entry.members]) {
      if (hasResult && deletedBy !== 'purge') expect(await job.resultOf(type.definition as never, key.id)).toBe(alias);
    }

    if (ending === 'throw' || ending === 'fail') throw errors[ending];
    const result = entry.type.hasResult ? entry.alias : undefined;
    return ending === 'commit' ? job.transactional(async () => result) : result;
  }

  async #runSteps(job: Flow, entry: Entry): Promise<void> {
    await job.step('a', () => ++entry.stepRuns);

    if (entry.type.wait === 'sleep') await job.sleep('nap', '10s');
    for (let round = 0; round < entry.type.rounds; round++) {
      const signal = await job.waitForSignal('go', aDay);
      expect(signal?.value ?? null).toBe((entry.signals[round] ??= null));
      entry.signalsRead = Math.max(entry.signalsRead, round + 1);
    }
    if (entry.type.wait === 'batch') await this.#runBatch(job, entry);
  }

  async #runBatch(job: Flow, { members }: Entry): Promise<void> {
    const entryOf = (id: string) => this.#ledger.of({ scope: job.scope, id });

    for (const step of ['b:1', 'b:2'] as const) {
      let member: Submission | undefined;
      const [id] = await job.transactionalStep(step, em =>
        job.stageBatch(em, 'batch', [(member = this.#plan.member())]),
      );
      members.add(entryOf(id!));
      if (member?.id === id) entryOf(id!).parents = member!.after.map(entryOf);
    }

    const counts = await job.waitForBatch('batch', aDay);
    // In a step, because later attempts get the stored counts.
    await job.step('b:counts', () => {
      const expected = { total: members.size, succeeded: 0, failed: 0, cancelled: 0, pending: 0 };
      members.forEach(({ outcome }) => expected[outcome]++);
      expect(counts).toEqual(expected);
    });
  }
}
