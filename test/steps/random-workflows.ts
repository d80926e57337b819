import { randomUUID } from 'node:crypto';
import { testBench } from '../../src/core/contracts/test-bench.ts';
import { HandlerList } from '../../src/executor/attempts/handler-list.ts';
import { defineWorkflow, Jobs, StepError, StepFailedError, type RegisteredHandler } from '../../src/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { runAttempts } from '../../src/testing/run-attempt.ts';
import type { TestOrm } from '../support/orm.ts';
import { plainSteps } from './random-workflow-oracle.ts';
import { Refusal, WorkflowRun, type RunOptions } from './random-workflow-run.ts';
import { outlineOf, RandomWorkflow } from './random-workflow.ts';
import { differenceOf } from './shop-model.ts';
import type { Em } from './support.ts';
import { planned, reinserted, resetSections, sectionRows } from './workflow-model.ts';

const definition = defineWorkflow<null>()({
  name: 'generated.workflow',
  steps: ['a', 'b'],
  maxAttempts: 20,
  retry: { base: 1, factor: 1, jitter: 0 },
  // Turns a workflow that hangs into a finding.
  timeout: '5m',
});

const ofCrashes = ['attempt_lost', 'late_result'];

interface JobOptions extends RunOptions {
  readonly replay?: boolean;
}

interface Result {
  readonly run: WorkflowRun;
  /** The rows, the last value, the caught failures and how the workflow ended. */
  readonly facts: string[];
  /** The errors that the workflow didn't plan, even if a retry got past them. */
  readonly errors: string[];
  readonly hasReinserted: boolean;
}

/** Checks generated workflows on one database, whose ORM has `workflowSchemas` and `workflowSubscribers`. */
export class WorkflowChecker {
  /** How many of the checked workflows had each feature or warning. */
  readonly counts: Record<string, number> = {};
  readonly #orm: TestOrm;
  readonly #jobs: Jobs<Em>;
  readonly #notes = new Set<string>();
  #errors: unknown[] = [];
  #now = 1.8e15;

  constructor(orm: TestOrm) {
    const warn = ({ event, error }: Record<string, unknown>, message = '') => {
      if (event === 'step_failed') this.#errors.push(error);
      else if (!ofCrashes.includes(event as string)) {
        this.#notes.add(`logged ${event as string}: ${message.split(/[,;]/)[0]}`);
      }
    };
    const logger = { info() {}, warn, error: warn };
    this.#orm = orm;
    this.#jobs = new Jobs({ orm, clock: { now: () => this.#now }, notifications: false, logger });
  }

  /**
   * Runs a workflow in plain MikroORM, and as a job: straight through, with each unit interrupted, and with `replay`.
   *
   * @param isExhaustive whether it also runs once for each unit, interrupted only there
   * @returns `same`; `invalid` with the error that both plain MikroORM and the job throw; or `refused` with the write
   *   that plain MikroORM loses
   * @throws if the runs differ, whatever the library has logged
   */
  async check(seed: number, isExhaustive: boolean): Promise<string> {
    this.#notes.clear();
    const workflow = new RandomWorkflow(seed);
    const { units, kept } = workflow;
    const plain = await this.#withoutLibrary(workflow, {});
    const straight = await this.#asJob(workflow, {});
    const outline = outlineOf(workflow.parts, plain.run.logs);
    const expectNone = (title: string, findings: string[]) => {
      if (findings.length > 0) throw new Error([`Seed ${seed}, ${title}`, ...outline, ...findings].join('\n'));
    };

    if (isRefusedForHook(straight)) {
      const dropped = plain.run.flushedRemarks.flatMap(hookRowsOf).filter(row => !plain.facts.includes(row));
      expectNone('refused, although plain MikroORM drops nothing', dropped.length > 0 ? [] : straight.errors);
      for (const options of [{ replay: true }, { interrupted: units }]) {
        expectNone(
          'refused in one run only',
          isRefusedForHook(await this.#asJob(workflow, options)) ? [] : straight.errors,
        );
      }
      return "refused (plain MikroORM drops a hook's entity)";
    }

    // A workflow's step keeps a deleted entity deleted, so only its runs can be compared with each other.
    const hasOracle = !plain.hasReinserted || straight.hasReinserted;
    const [error] = plain.errors;
    if (error !== undefined && (hasOracle || straight.errors.length > 0)) {
      expectNone('against plain MikroORM', straight.errors.includes(error) ? [] : [`- ${error}`, ...straight.errors]);
      return `invalid (${error})`;
    }

    if (hasOracle) expectNone('against plain MikroORM', findingsOf(plain, straight).filter(isNoHookRow));
    expectNone("without one of each hook's rows", wrongHookRows(straight));
    expectNone('with replay', findingsOf(straight, await this.#asJob(workflow, { replay: true })));
    for (const interrupted of [units, ...(isExhaustive ? units.map(unit => [unit]) : [])]) {
      const findings = findingsOf(straight, await this.#asJob(workflow, { interrupted }));
      // A crash repeats the callbacks that are running in other branches.
      const repeats = interrupted.some(unit => unit.isInBranch && /crash/i.test(unit.interruption));
      const repeatable = units.filter(unit => repeats && unit.isInBranch).map(({ name }) => `+ called ${name}`);
      const title = `interrupted at ${interrupted.map(({ name }) => name).join()}`;
      expectNone(
        title,
        findings.filter(each => !repeatable.includes(each)),
      );
    }

    if (hasOracle && kept !== null && plain.run.calls.includes(kept.user)) {
      const wanted = await this.#withoutLibrary(workflow, { keptUse: 'fail' });
      const findings = findingsOf(wanted, await this.#asJob(workflow, { keptUse: 'misuse' })).filter(isNoHookRow);
      expectNone(`${kept.misuse} in ${kept.user.name} with the entities of ${kept.keeper.name}`, findings);
      this.#notes.add('with a refused misuse');
    }

    for (const note of [...featuresOf(plain), ...this.#notes]) this.counts[note] = (this.counts[note] ?? 0) + 1;
    return hasOracle ? 'same' : 'same in all runs (plain MikroORM inserts a deleted entity again)';
  }

  #withoutLibrary(workflow: RandomWorkflow, options: RunOptions): Promise<Result> {
    return this.#observe(workflow, options, run => {
      return run.handle(plainSteps(this.#orm.em)).then(
        () => 'succeeded',
        error => (this.#errors.push(error), 'failed'),
      );
    });
  }

  async #asJob(workflow: RandomWorkflow, options: JobOptions, triesLeft = 5): Promise<Result> {
    const result = await this.#observe(workflow, options, async run => {
      const id = randomUUID();
      const handler = this.#jobs.handler(definition, job => run.handle(job, () => this.#recover(id, job.attempt)));
      await this.#jobs.submit(definition.create(null, { id }));
      const advance = options.replay ? this.#replayer(handler) : await this.#runner(handler, id);

      for (let left = 100; left > 0; left--, this.#now += 60e6) {
        const ending = await advance();
        if (ending === 'succeeded' || ending === 'failed') return ending;
      }
      await this.#jobs.cancel(id);
      return 'never ended';
    });
    if (triesLeft === 0 || !result.errors.some(each => each.startsWith('DeadlockException'))) return result;

    // InnoDB's gap locks can deadlock branches that share no row, which costs a step an attempt that isn't planned.
    this.#notes.add('run again after a deadlock');
    return this.#asJob(workflow, options, triesLeft - 1);
  }

  async #observe(
    workflow: RandomWorkflow,
    options: RunOptions,
    finish: (run: WorkflowRun) => Promise<string>,
  ): Promise<Result> {
    const em = this.#orm.em.fork();
    const run = new WorkflowRun(workflow, em, options);
    await resetSections(em);
    this.#errors = [];
    reinserted.clear();
    const facts = [await finish(run), `value ${run.value}`, ...(await sectionRows(em))];
    facts.push(...run.calls.map(({ name }) => `called ${name}`), ...[...run.caught].map(name => `caught ${name}`));

    const errors: string[] = [];
    for (const error of this.#errors as Error[]) {
      if (error instanceof StepFailedError) facts.push(`uncaught ${error.step}`);
      else if (options.keptUse && (error instanceof Refusal || error instanceof StepError)) facts.push('refused');
      else if (!error.message.startsWith(planned)) errors.push(summaryOf(error));
    }

    return { run, facts, errors, hasReinserted: reinserted.size > 0 };
  }

  #replayer(handler: RegisteredHandler<Em>): () => Promise<string> {
    const kit = testJobs(this.#jobs);
    kit.clock.restore();

    return async () => {
      const { succeeded, failed, errors } = await kit.drain({ handlers: [handler], replay: true });
      this.#errors.push(...errors.map(({ error }) => error));

      return succeeded > 0 ? 'succeeded' : failed > 0 ? 'failed' : 'waiting';
    };
  }

  /** Runs single attempts, because `drain()` would spend most of the time on its maintenance. */
  async #runner(handler: RegisteredHandler<Em>, id: string): Promise<() => Promise<string>> {
    const { store, [testBench]: bench } = this.#jobs;
    const handlers = new HandlerList<unknown>([handler]);
    const stores = { ...(await bench.place(undefined)), store: () => store };
    await store.register({ id, name: 'checker', host: '', leaseUntil: null, metadata: {} });

    return async () => {
      const attempt = await store.tryStart({ scope: '', id }, id);
      if (attempt === null) return 'waiting';

      const { ending, error } = (await runAttempts([attempt], handlers, bench, stores))[0]!;
      if (error !== null) this.#errors.push(error.error);

      return ending;
    };
  }

  /** Takes the job from this attempt, if it still has it. The attempt can store nothing more. */
  async #recover(id: string, attempt: number): Promise<void> {
    const { store } = this.#jobs;
    const running = (await store.running({ limit: 1 })).filter(each => each.id === id && each.attempt === attempt);
    await store.recover(running, { requeue: 'declared', reason: 'lease_lapsed' });
  }
}

function findingsOf(wanted: Result, found: Result): string[] {
  return [...new Set(found.errors), ...differenceOf(wanted.facts, found.facts)];
}

/** A job also writes what a hook persists during a step's last flush, which plain MikroORM drops. */
function isNoHookRow(finding: string): boolean {
  return !finding.startsWith('+ notice');
}

function isRefusedForHook({ errors }: Result): boolean {
  return errors.some(each => /^StepError: .* hook /.test(each));
}

function wrongHookRows({ facts }: Result): string[] {
  const newRemarks = facts.flatMap(each => /^remark (\d{3,}) /.exec(each)?.[1] ?? []).map(Number);
  return newRemarks.flatMap(hookRowsOf).filter(row => facts.filter(each => each === row).length !== 1);
}

function hookRowsOf(remarkId: number): string[] {
  return [`notice ${remarkId} 0`, `notice_copy ${remarkId}`];
}

/** Leaves out the SQL and the ids, so that equal causes are counted together. */
function summaryOf({ name, message }: Error): string {
  return `${name}: ${message.split('\n')[0]!.split(' - ').at(-1)!.replace(/\d+/g, 'N')}`;
}

function featuresOf({ run: { calls, caught }, facts }: Result): string[] {
  const features = {
    'with parallel branches': calls.some(unit => unit.isInBranch),
    'with a retried step': new Set(calls).size < calls.length,
    'with a compensation': caught.size > 0,
    'with an uncaught failure': facts.includes('failed'),
    'with a soft delete': facts.some(each => /^(wallet|voucher) .*\d$/.test(each)),
  };

  return Object.entries(features).flatMap(([feature, isPresent]) => (isPresent ? feature : []));
}
