import { randomUUID } from 'node:crypto';
import { testBench } from '../../../src/core/contracts/test-bench.ts';
import { HandlerList } from '../../../src/executor/attempts/handler-list.ts';
import {
  defineJob,
  defineWorkflow,
  Jobs,
  StepError,
  StepFailedError,
  type RegisteredHandler,
} from '../../../src/index.ts';
import { testJobs } from '../../../src/testing/index.ts';
import { runAttempts } from '../../../src/testing/run-attempt.ts';
import type { TestOrm } from '../../support/orm.ts';
import { Cancelled, plainJob } from './random-workflow-oracle.ts';
import { Refusal, WorkflowRun, type RunOptions } from './random-workflow-run.ts';
import { outlineOf, RandomWorkflow, type Unit } from './random-workflow.ts';
import { differenceOf } from './shop-model.ts';
import type { Em } from './support.ts';
import { planned, reinserted, resetSections, sectionRows } from './workflow-model.ts';
import { refusedAnswer } from '../../support/refused-signal.ts';

const payload = { order: 17 };
const undo = defineJob<typeof payload>()({ name: 'generated.undo' });
const common = {
  name: 'generated.workflow',
  steps: ['a', 'b'],
  maxAttempts: 20,
  retry: { base: 1, factor: 1, jitter: 0 },
  // Turns a workflow that hangs into a finding.
  timeout: '5m',
  signals: { x: true, y: true },
} as const;
const basic = defineWorkflow<typeof payload>()(common);
const extended = defineWorkflow<typeof payload>()({ ...common, repeatedSignals: ['x', 'y'], onCancel: undo });

const ofCrashes = ['attempt_lost', 'late_result'];
/** No generated workflow makes these mistakes. */
const ofMistakes = ['signal_unread'];

interface JobOptions extends RunOptions {
  readonly replay?: boolean;
}

interface Result {
  readonly run: WorkflowRun;
  /** The rows, the last value, the caught failures, the received signals, the cancel jobs and how the workflow ended. */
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
      else if (ofMistakes.includes(event as string)) this.#errors.push(new Error(`logged ${event as string}`));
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
    const outline = outlineOf(workflow, plain.run.logs);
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

    for (const note of [...featuresOf(workflow, plain), ...this.#notes]) {
      this.counts[note] = (this.counts[note] ?? 0) + 1;
    }
    return hasOracle ? 'same' : 'same in all runs (plain MikroORM inserts a deleted entity again)';
  }

  #withoutLibrary(workflow: RandomWorkflow, options: RunOptions): Promise<Result> {
    return this.#observe(workflow, options, async run => {
      const job = plainJob(this.#orm.em, () => run.idle());
      await run.start(job);
      if (workflow.cancel?.at === 'beforeStart') return ['cancelled'];

      try {
        await run.handle(job);
        return ['succeeded'];
      } catch (error) {
        if (!(error instanceof Cancelled)) return (this.#errors.push(error), ['failed']);

        const failure = {
          id: 'the id',
          name: common.name,
          state: 'interrupted',
          reason: 'cancel_requested',
          message: null,
        };
        return ['cancelled', ...cancelJobFacts(payload, failure, [...job.completed])];
      }
    });
  }

  async #asJob(workflow: RandomWorkflow, options: JobOptions, triesLeft = 5): Promise<Result> {
    const result = await this.#observe(workflow, options, async run => {
      const id = randomUUID();
      const definition = workflow.bursts.length > 0 || workflow.cancel !== null ? extended : basic;
      const handler = this.#jobs.handler(definition, job => run.handle(job, () => this.#recover(id, job.attempt)));
      await this.#jobs.submit(definition.create(payload, { id }));
      await run.start({
        signal: (name, value) => this.#jobs.signal(definition, id, name, value).catch(refusedAnswer),
        // The second call must change nothing.
        cancel: () => this.#jobs.cancel(id).then(() => this.#jobs.cancel(id)),
      });
      const advance = options.replay ? this.#replayer(handler) : await this.#runner(handler, id);

      return [await this.#finish(id, run, advance), ...(await this.#runCancelJobs(id))];
    });
    if (triesLeft === 0 || !result.errors.some(each => each.startsWith('DeadlockException'))) return result;

    // InnoDB's gap locks can deadlock branches that share no row, which costs a step an attempt that isn't planned.
    this.#notes.add('run again after a deadlock');
    return this.#asJob(workflow, options, triesLeft - 1);
  }

  async #finish(id: string, run: WorkflowRun, advance: () => Promise<string>): Promise<string> {
    for (let left = 100; left > 0; left--) {
      const ending = await advance();
      if (ending === 'succeeded' || ending === 'failed') return ending;

      await run.idle(() => (this.#now += 60e6));
      if (ending !== 'snoozed' && (await this.#jobs.get(id))!.state === 'cancelled') return 'cancelled';
    }
    await this.#jobs.cancel(id);
    return 'never ended';
  }

  /** @returns what their handlers have seen */
  async #runCancelJobs(id: string): Promise<string[]> {
    const facts: string[] = [];
    const handler = this.#jobs.handler(undo, async job => {
      const steps = await this.#jobs.steps(job.failure!.id, { payload: true });
      const completed = steps
        .filter(({ kind, state, valueText }) => kind === 'step' && state === 'done' && valueText !== null)
        .map(({ name, valueText }) => [name, valueText] as const);
      const { idempotencyKey: _, ...ended } = job.failure!;
      const failure = { ...ended, id: ended.id.replace(id, 'the id') };
      facts.push(...cancelJobFacts(job.payload, failure, completed));
    });

    const queued = await this.#jobs.store.list({ names: [undo.name], states: ['queued'] }, { after: null, limit: 10 });
    for (const { job } of queued) {
      const advance = await this.#runner(handler, job.id);
      await advance();
    }
    return facts;
  }

  async #observe(
    workflow: RandomWorkflow,
    options: RunOptions,
    finish: (run: WorkflowRun) => Promise<string[]>,
  ): Promise<Result> {
    const em = this.#orm.em.fork();
    const run = new WorkflowRun(workflow, em, options);
    await resetSections(em);
    this.#errors = [];
    reinserted.clear();
    const facts = [...(await finish(run)), `value ${run.value}`, ...(await sectionRows(em))];
    const calls = run.calls.filter(unit => !mayEndInRollback(workflow, unit));
    facts.push(...calls.map(({ name }) => `called ${name}`), ...[...run.caught].map(name => `caught ${name}`));
    facts.push(...[...run.received].map(each => `received ${each}`));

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

function cancelJobFacts(payload: unknown, failure: object, completed: ReadonlyArray<readonly unknown[]>): string[] {
  return [
    `cancel job ${JSON.stringify([payload, Object.entries(failure).map(String).sort()])}`,
    ...completed.map(step => `cancel job reads ${step.join(' ')}`),
  ];
}

/** The cancel rolls these calls back. A job's final transaction, unlike a step, still begins after a cancel. */
function mayEndInRollback({ cancel }: RandomWorkflow, unit: Unit): boolean {
  return cancel?.unit === unit && (cancel.at === 'callback' || unit.kind === 'transactional');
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

function featuresOf({ bursts, cancel }: RandomWorkflow, { run: { calls, caught }, facts }: Result): string[] {
  const reached = bursts.filter(({ waits }) => facts.some(each => each.startsWith(`received ${waits[0]!.name} `)));
  const hasCancelJob = facts.some(each => each.startsWith('cancel job'));
  const features = {
    'with a signal before its start': reached.some(({ sent }) => sent === 'beforeStart'),
    'with a signal before a wait': reached.some(({ sent }) => sent === 'before'),
    'with a signal during a wait': reached.some(({ sent }) => sent === 'waiting'),
    'with an overdue signal': reached.some(({ sent }) => sent === 'overdue'),
    'with a signal after a timeout': reached.some(({ signal, sent }, index) => {
      return sent !== 'never' && reached.slice(0, index).some(each => each.signal === signal && each.sent === 'never');
    }),
    'with a cancel before its start': cancel?.at === 'beforeStart',
    'with a cancel between steps': hasCancelJob && cancel?.at === 'before',
    'with a cancel in a step': hasCancelJob && cancel?.at === 'callback',
    'with a cancel during a wait': hasCancelJob && cancel?.at === 'waiting',
    'with parallel branches': calls.some(unit => unit.isInBranch),
    'with a retried step': new Set(calls).size < calls.length,
    'with a compensation': caught.size > 0,
    'with an uncaught failure': facts.includes('failed'),
    'with a soft delete': facts.some(each => /^(wallet|voucher) .*\d$/.test(each)),
  };

  return Object.entries(features).flatMap(([feature, isPresent]) => (isPresent ? feature : []));
}
