import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks';
import type { BatchStore } from '../../../src/core/contracts/step-store.ts';
import type { StepSnapshot } from '../../../src/index.ts';
import { Note } from '../../executor/support/note.entity.ts';
import { Random } from '../../support/property.ts';
import { Scheduler } from './random-workflow-scheduler.ts';
import { definitions, takenNote, TreeRun, undo, type Call } from './random-workflow-tree-run.ts';
import { isWork, outlineOf, RandomTree, stepsOf, type Point, type TreeJob, type Work } from './random-workflow-tree.ts';
import { differenceOf } from './shop-model.ts';
import type { StepWorld } from './support.ts';
import { planned } from './workflow-model.ts';

interface Cancel {
  readonly point: Point;
  readonly method: 'cancel' | 'cancelWorkflow';
  readonly isNotified: boolean;
  /** Whether jobs run on while the cancel goes from one level of members to the next. */
  readonly isSlow: boolean;
}

/** What a cancel job has found. */
interface Compensation {
  readonly job: TreeJob;
  /** The position in the trace at which its handler started. */
  readonly time: number;
  readonly steps: readonly StepSnapshot[];
  readonly notes: readonly string[];
}

const expectedWarnings = ['step_failed', 'step_rolled_back'];
const inSlowCancel = new AsyncLocalStorage<() => Promise<void>>();

/** Cancels generated workflows and their batch members at every point, on any store. */
export class CancelChecker {
  /** How many runs have reached each situation. */
  readonly counts: Record<string, number> = {};
  readonly #world: StepWorld;
  readonly #tried = new Set<string>();

  constructor(world: StepWorld) {
    this.#world = world;
  }

  /**
   * Runs a tree once for each point and method, and cancels its root there.
   *
   * @param isExhaustive if false, it skips a cancel that is like one of an earlier run
   * @throws if a run breaks a rule
   */
  async check(seed: number, isExhaustive: boolean): Promise<void> {
    const tree = new RandomTree(seed);
    const methods = ['cancelWorkflow', 'cancel'] as const;
    // Without entities, no commit fails.
    const isReachable = ({ at, unit }: Point) =>
      this.#world.driver !== null || at !== 'waiting' || !isWork(unit) || unit.failure !== 'commit';
    const choices = tree.points.filter(isReachable).flatMap(point => methods.map(method => ({ point, method })));

    for (const [index, choice] of choices.entries()) {
      const random = new Random(seed * 1000 + index);
      const cancel = { ...choice, isNotified: random.chance(0.7), isSlow: random.chance(0.4) };
      const aims = aimsOf(cancel);
      if (!isExhaustive && aims.every(aim => this.#tried.has(aim))) continue;

      const run = new CancelledRun(this.#world, `${seed}-${index}`, tree, cancel, random);
      const findings = await run.findings();
      if (findings.length > 0) {
        const title = `Seed ${seed}, ${JSON.stringify({ ...cancel, point: textOf(cancel.point) })}`;
        const { mode, parts } = tree.jobs[0]!;
        throw new Error([title, ...findings, `${mode} root`, ...outlineOf(parts), ...run.trace].join('\n'));
      }
      if (run.situations.size > 0) aims.forEach(aim => this.#tried.add(aim));
      for (const each of ['runs', ...run.situations]) this.counts[each] = (this.counts[each] ?? 0) + 1;
    }
  }
}

/** One run of a tree: until its cancel, through its cancel jobs, and to its end after a `resurrect()`. */
class CancelledRun {
  readonly situations = new Set<string>();
  readonly #world: StepWorld;
  readonly #tree: RandomTree;
  readonly #cancel: Cancel;
  readonly #run: TreeRun;
  readonly #scheduler: Scheduler;
  readonly #prefix: string;
  readonly #compensations: Compensation[] = [];
  /** Keeps the cancel out of the transaction of the callback that triggers it. */
  readonly #outside = new AsyncResource('cancel');
  #isArmed = true;
  #answer: string | undefined;

  constructor(world: StepWorld, prefix: string, tree: RandomTree, cancel: Cancel, random: Random) {
    world.open();
    const { jobs, clock } = world;
    const jobAt = (path: string) => tree.jobs.find(job => job.path === path)!;
    const handlers = Object.values(definitions).map(definition => {
      return jobs.handler(definition, job => this.#run.handle(jobAt(job.payload), job));
    });

    this.#world = world;
    this.#prefix = prefix;
    this.#tree = tree;
    this.#cancel = cancel;
    this.#run = new TreeRun({
      hasEntities: world.driver !== null,
      idOf: job => this.#idOf(job),
      reach: async point => void (await this.#reach(point)),
      pause: job => this.#scheduler.pause(this.#idOf(job)),
    });
    this.#scheduler = new Scheduler({
      jobs,
      clock,
      random,
      isNotified: cancel.isNotified,
      handlers: [...handlers, jobs.handler(undo, job => this.#compensate(jobAt(job.payload), job.attempt))],
      onQueued: async ({ id, attemptCount }) => {
        const { job } = cancel.point;
        const unit = this.#run.waiting.get(job);
        if (id !== this.#idOf(job)) return false;

        if (attemptCount === 0) return this.#reach({ job, at: 'queued', unit: null });
        return unit !== undefined && this.#reach({ job, at: 'waiting', unit });
      },
    });
  }

  get trace(): string[] {
    return this.#run.trace;
  }

  async findings(): Promise<string[]> {
    const { jobs, orm, driver, log } = this.#world;
    if (driver !== null) {
      await orm.em.fork().nativeDelete(Note, {});
      await orm.em.fork().insert(Note, { id: takenNote, text: '' });
    }
    await jobs.submit(this.#run.submissionOf(this.#tree.jobs[0]!));
    if (!(await this.#scheduler.run())) return ['never ended'];

    this.#isArmed = false;
    const findings = [...(await this.#wrongStates()), ...this.#compensations.flatMap(each => this.#leftovers(each))];
    for (const each of this.#compensations) findings.push(...this.#lateCalls(each, await this.#idsBelow(each.job)));
    if (findings.length === 0) findings.push(...(await this.#wrongContinuations()));

    const errors = this.#scheduler.errors.map(String).filter(each => !isPlanned(each));
    return [...findings, ...errors, ...log.troubles.filter(event => !expectedWarnings.includes(event))];
  }

  /** @returns whether this is the point of the cancel */
  async #reach(point: Point): Promise<boolean> {
    if (!this.#isArmed || textOf(point) !== textOf(this.#cancel.point)) return false;

    this.#isArmed = false;
    this.trace.push(`${this.#cancel.method}() ${textOf(point)}`);
    situationsOf(this.#cancel).forEach(each => this.situations.add(each));
    const stored = this.#outside.runInAsyncScope(() => this.#scheduler.start('cancel', () => this.#cancelRoot()));
    // A transaction holds SQLite's only connection, so there the cancel follows its end.
    const isBlocked = this.#world.driver === 'sqlite' && point.at === 'inside' && isTransaction(point.unit as Work);
    if (!isBlocked) await stored;

    return true;
  }

  async #cancelRoot(): Promise<void> {
    const { jobs, steps } = this.#world;
    const id = this.#idOf(this.#tree.jobs[0]!);
    const { method } = this.#cancel;

    // Each call has a store of its own, so the pause is on their prototype.
    const batches = Object.getPrototypeOf(steps.batches) as BatchStore;
    const { ownersAmong } = batches;
    batches.ownersAmong = async function (...args) {
      await inSlowCancel.getStore()?.();
      return ownersAmong.apply(this, args);
    };
    const pause = async () => (this.#cancel.isSlow ? this.#scheduler.pause('cancel') : undefined);
    const cancelled = inSlowCancel.run(pause, async () =>
      method === 'cancel' ? jobs.cancel(id) : (await jobs.cancelWorkflow(id)).job,
    );
    this.#answer = await cancelled.finally(() => (batches.ownersAmong = ownersAmong));
    this.trace.push(`${method}() returns`);
  }

  async #compensate(job: TreeJob, attempt: number): Promise<void> {
    const time = this.trace.push(`the cancel job of ${job.path} starts attempt ${attempt}`);
    const steps = await this.#world.jobs.steps(this.#idOf(job), { payload: true });
    this.#compensations.push({ job, time, steps, notes: await this.#notesOf(job) });
    if (attempt > 1) this.situations.add(`a cancel job of ${roleOf(job)} that has waited`);
  }

  /** The root is cancelled if the cancel says so, and each cancelled workflow that had begun has had one cancel job. */
  async #wrongStates(): Promise<string[]> {
    const findings: string[] = [];
    for (const job of this.#tree.jobs) {
      const state = await this.#world.stateOf(this.#idOf(job));
      const ofRoot = this.#answer === 'cancelled' || this.#answer === 'requested' ? 'cancelled' : 'succeeded';
      const ofMember = [undefined, 'succeeded', 'cancelled'];
      if (job.depth === 0 ? state !== ofRoot : !ofMember.includes(state)) findings.push(`${job.path} is ${state}`);

      const count = this.#compensations.filter(each => each.job === job).length;
      const isOwed = state === 'cancelled' && job.mode !== 'plain' && this.#run.started.has(job);
      if (isOwed ? count !== 1 : count > Number(state === 'cancelled')) {
        findings.push(`${job.path} has ${count} cancel jobs`);
      }
    }
    return findings;
  }

  /** What stays if the cancel job undoes the calls of all listed steps, and the entities of those that are done. */
  #leftovers({ job, steps, notes }: Compensation): string[] {
    const findings: string[] = [];
    const committed: Array<Call | undefined> = [];

    for (const step of stepsOf(job.parts)) {
      if (step.kind !== 'iterate' && step.kind !== 'step' && step.kind !== 'transactionalStep') continue;

      const works = step.kind === 'iterate' ? step.pages : [step];
      const row = steps.find(({ name }) => name === works[0]!.name);
      const call = works.map(work => this.#lastCallOf(work)).findLast(Boolean);
      const listed = `${job.path} lists ${works[0]!.name} as ${row?.state} ${row?.valueText}`;
      if (row === undefined ? call !== undefined : !this.#run.begun.includes(works[0]!)) findings.push(listed);
      if (row === undefined || call === undefined) continue;

      const done = row.state === 'done' ? works.length : step.kind === 'iterate' ? Number(row.valueText) : 0;
      committed.push(...works.slice(0, done).map(work => this.#lastCallOf(work)));
      const returned = this.#run.calls.findLast(each => each.work === call.work && each.hasReturned);
      const value = returned ? JSON.stringify(returned.value) : null;
      if (step.kind === 'iterate' ? done < works.indexOf(call.work) : row.valueText !== value) {
        findings.push(listed);
      }
      if (works.indexOf(call.work) >= done) interruptionsOf(call).forEach(each => this.situations.add(each));
    }

    if (committed.some(call => !call?.hasReturned)) {
      findings.push(`${job.path} lists a callback as done that hasn't returned`);
    }
    return [...findings, ...differenceOf(this.#notesFor(committed), [...notes]).map(each => `note ${each}`)];
  }

  #lateCalls({ job, time }: Compensation, below: readonly string[]): string[] {
    const late = this.#run.calls.filter(
      call => call.time > time && (call.job === job || below.includes(this.#idOf(call.job))),
    );

    return late.map(call => `${call.job.path} calls ${call.value} after the cancel job of ${job.path}`);
  }

  /** The memory store has no rollback, so the jobs that an interrupted step has staged there stay, but in no batch. */
  async #idsBelow(owner: TreeJob): Promise<string[]> {
    const { driver, jobs } = this.#world;
    if (driver !== null) {
      return this.#tree.jobs.filter(({ path }) => path.startsWith(`${owner.path}.`)).map(job => this.#idOf(job));
    }

    const ids = [this.#idOf(owner)];
    for (const batchOf of ids) ids.push(...(await jobs.admin.list({ batchOf })).jobs.map(({ id }) => id));
    return ids;
  }

  /** Resurrects the compensated workflows, each with a `redo` of one step. Exactly that and the open ones run again. */
  async #wrongContinuations(): Promise<string[]> {
    const { jobs } = this.#world;
    const before = this.#run.calls.length;
    const continued: Array<Compensation & { readonly redo: string }> = [];
    for (const compensation of this.#compensations) {
      const { job, steps } = compensation;
      // A `redo` of these would stage or wait for a batch again.
      const staging = stepsOf(job.parts).flatMap(step =>
        step.kind === 'transactionalStep' && step.members.length > 0 ? step.name : [],
      );
      const redo =
        steps.findLast(
          ({ name, kind, state }) => kind === 'step' && state === 'done' && !staging.includes(name as never),
        )?.name ?? steps.find(({ kind, state }) => kind !== 'batch' && kind !== 'cursor' && state === 'open')?.name;
      if (redo === undefined) continue;

      this.trace.push(`resurrect() ${job.path} with a redo of ${redo}`);
      await jobs.resurrect(this.#idOf(job), { redo: [redo] });
      continued.push({ ...compensation, redo });
    }
    if (!(await this.#scheduler.run())) return ['never ended after resurrect()'];

    const findings: string[] = [];
    for (const { job, steps, notes, redo } of continued) {
      const state = await this.#world.stateOf(this.#idOf(job));
      if (state !== 'succeeded') findings.push(`${job.path} is ${state} after resurrect()`);

      const wanted = stepsOf(job.parts).flatMap(step => {
        const works = step.kind === 'iterate' ? step.pages : isWork(step) && step.failure !== 'always' ? [step] : [];
        const row = steps.find(({ name }) => name === works[0]?.name && name !== redo);
        if (row?.state === 'open') this.situations.add(`an open ${step.kind} that runs again`);

        return row?.state === 'done' ? [] : works.slice(row?.kind === 'cursor' ? Number(row.valueText) : 0);
      });
      const called = new Set(this.#run.calls.slice(before).flatMap(call => (call.job === job ? call.work.name : [])));
      const wantedNotes = [...notes, ...this.#notesFor(wanted.map(work => this.#lastCallOf(work)))];
      findings.push(
        ...differenceOf(
          wanted.map(({ name }) => name),
          [...called],
        ).map(each => `after resurrect(): ${each}`),
        ...differenceOf(wantedNotes, await this.#notesOf(job)).map(each => `after resurrect(): note ${each}`),
      );
    }
    return findings;
  }

  #lastCallOf(work: Work): Call | undefined {
    return this.#run.calls.findLast(call => call.work === work);
  }

  #notesFor(calls: ReadonlyArray<Call | undefined>): string[] {
    return this.#world.driver === null ? [] : calls.flatMap(call => (call?.work.changesEntity ? call.value : []));
  }

  async #notesOf({ path }: TreeJob): Promise<string[]> {
    const { driver, orm } = this.#world;
    return driver === null ? [] : (await orm.em.fork().find(Note, { text: path })).map(({ id }) => id);
  }

  #idOf({ path }: TreeJob): string {
    return `${this.#prefix}.${path}`;
  }
}

function textOf({ job, at, unit }: Point): string {
  return `${job.path} ${at} ${unit?.name ?? ''}`;
}

function isTransaction({ kind }: Work): boolean {
  return kind !== 'step' && kind !== 'handler';
}

function isPlanned(error: string): boolean {
  return error.includes(planned) || error.startsWith('UniqueConstraintViolationException');
}

function roleOf({ depth }: TreeJob): string {
  return ['the root', 'a member', "a member's member"][depth]!;
}

function situationsOf({ method, isNotified, point: { job, at, unit } }: Cancel): string[] {
  const state = at === 'queued' || at === 'waiting' ? 'queued' : 'running';
  const when = at === 'waiting' ? 'while suspended in' : at;
  const where = unit === null ? [] : [`${when} ${unit.kind}`];
  if (unit !== null && isWork(unit)) {
    if (unit.isInBranch) where.push(`${when} a branch`);
    const commits = unit.changesEntity && unit.failure === null && !unit.isInBranch;
    if (at === 'before' && !isNotified && commits) where.push(`without a notification before ${unit.kind}`);
    if (at === 'waiting') where.push(`in the ${unit.hasOwnAttempts ? 'step' : 'job'}'s backoff (${unit.failure})`);
  }

  return [
    `${method}() while ${roleOf(job)} is ${state}`,
    ...(job.depth === 0 ? where.map(each => `a cancel ${each}`) : []),
  ];
}

function aimsOf(cancel: Cancel): string[] {
  const { job, at, unit } = cancel.point;
  if (at !== 'inside' || !isWork(unit) || (job.depth > 0 && cancel.method === 'cancel')) return situationsOf(cancel);

  const hasReturned = unit.signal !== 'throws' || !cancel.isNotified;
  return [...situationsOf(cancel), ...interruptionsOf({ job, work: unit, hasReturned, failsCommit: false })];
}

function interruptionsOf({ job, work, hasReturned, failsCommit }: Omit<Call, 'value' | 'time'>): string[] {
  const traits = [
    hasReturned ? 'has returned' : 'was aborted',
    hasReturned && work.changesEntity && 'has changed an entity',
    hasReturned && work.signal !== 'ignores' && 'has read the signal',
    work.isInBranch && 'is in a branch',
    work.members.length > 0 && 'has staged members',
    failsCommit && 'has failed to commit',
    job.depth > 0 && "is a member's",
  ];
  return traits.flatMap(trait => (trait ? `an open ${work.kind} that ${trait}` : []));
}
