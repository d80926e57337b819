import { FlushMode } from '@mikro-orm/core';
import { PermanentError, SnoozeError, StepFailedError, type StepOptions } from '../../../src/index.ts';
import { entitiesToKeep, misuses, type KeptEntities } from './random-misuses.ts';
import { randomProgram } from './random-program.ts';
import type { Burst, Moment, Part, RandomWorkflow, SignalName, Unit } from './random-workflow.ts';
import { Cart, Line } from './shop-model.ts';
import type { Em } from './support.ts';
import { insertedRemarks, keptSection, planned, Receipt } from './workflow-model.ts';

export type Cursor = { page: number; value: number };

/** The members of a running job that generated workflows use. */
export interface Steps {
  readonly em: Em;
  step(name: Unit['name'], work: () => Promise<number>, options?: StepOptions): Promise<number>;
  transactionalStep(name: Unit['name'], work: (em: Em) => Promise<number>, options?: StepOptions): Promise<number>;
  iterate(name: Unit['name'], first: Cursor, page: (em: Em, cursor: Cursor) => Promise<Cursor | null>): Promise<Cursor>;
  parallel(branches: Array<() => Promise<number>>): Promise<number[]>;
  sleep(name: Unit['name'], duration: '5s'): Promise<unknown>;
  waitForSignal(name: SignalName, options: { timeout: '5s' | '1d' }): Promise<{ readonly value: unknown } | null>;
  transactional(work: (em: Em) => Promise<void>): Promise<unknown>;
}

/** What another process does to the job. */
export interface Controls {
  signal(name: SignalName, value: number): Promise<unknown>;
  cancel(): Promise<unknown>;
}

interface Attempt {
  readonly job: Steps;
  readonly crash: () => Promise<void>;
  kept?: KeptEntities;
}

export interface RunOptions {
  /** Each of these units is interrupted once. */
  readonly interrupted?: readonly Unit[];
  /** What the user of the kept entities does. `fail` stands for a refusal where there is no library to refuse. */
  readonly keptUse?: 'read' | 'misuse' | 'fail';
}

/** The handler of one generated workflow, and what it has done in all attempts of one job. */
export class WorkflowRun {
  readonly logs = new Map<Unit, string[]>();
  /** A unit for each call of its callback, except the calls that were interrupted. */
  readonly calls: Unit[] = [];
  /** The steps whose failures the handler has caught. */
  readonly caught = new Set<string>();
  /** The ids of the remarks that a callback's own flush has inserted. Exact only if no callbacks overlap. */
  readonly flushedRemarks: number[] = [];
  /** What each wait has returned, in any attempt. */
  readonly received = new Set<string>();
  /** The value that has passed through all steps. */
  value: number | undefined;
  readonly #workflow: RandomWorkflow;
  readonly #secondWriter: Em;
  readonly #keptUse: RunOptions['keptUse'];
  readonly #toInterrupt: Set<Unit>;
  readonly #deposits = new Map<Unit, Promise<void>>();
  readonly #unsent: Set<Burst>;
  #controls!: Controls;
  /** The sleep or wait that the handler has called last, until it returns. */
  #waiting: Unit | null = null;

  constructor(workflow: RandomWorkflow, secondWriter: Em, { interrupted, keptUse }: RunOptions) {
    this.#workflow = workflow;
    this.#secondWriter = secondWriter;
    this.#keptUse = keptUse;
    this.#toInterrupt = new Set(interrupted);
    this.#unsent = new Set(workflow.bursts);
  }

  /** Call before the first attempt. */
  async start(controls: Controls): Promise<void> {
    this.#controls = controls;
    await this.#control('beforeStart', null);
  }

  /** Call while no attempt is running. */
  async idle(passDeadline = () => {}): Promise<void> {
    await this.#control('waiting', this.#waiting);
    passDeadline();
    await this.#control('overdue', this.#waiting);
  }

  async handle(job: Steps, crash = async () => {}): Promise<void> {
    this.value = await this.#sequence({ job, crash }, this.#workflow.parts, 1);
  }

  async #sequence(attempt: Attempt, parts: readonly Part[], value: number): Promise<number> {
    for (const part of parts) value = await this.#part(attempt, part, value);
    return value;
  }

  async #part(attempt: Attempt, part: Part, value: number): Promise<number> {
    if (part.kind === 'iterate') return this.#iterate(attempt, part.pages, value);
    if (part.kind === 'parallel') {
      const branches = part.branches.map(branch => () => this.#sequence(attempt, branch, value));
      return (await attempt.job.parallel(branches)).reduce(mix);
    }
    if (part.kind !== 'saga') return this.#unit(attempt, part, value);

    try {
      return await this.#sequence(attempt, part.body, value);
    } catch (error) {
      if (!(error instanceof StepFailedError)) throw error;

      this.caught.add(error.step);
      return this.#sequence(attempt, part.compensation, mix(value, error.attempts));
    }
  }

  async #iterate(attempt: Attempt, pages: readonly Unit[], first: number): Promise<number> {
    await this.#boundary(attempt, pages[0]!);
    const last = await attempt.job.iterate(pages[0]!.name, { page: 0, value: first }, async (em, { page, value }) => {
      // No code runs between two pages, so this deposit is raw SQL in the later one.
      if (page > 0) await deposit(em, pages[page]!);
      const next = { page: page + 1, value: await this.#callback(attempt, em, pages[page]!, value) };

      return next.page < pages.length ? next : null;
    });

    return last.value;
  }

  async #unit(attempt: Attempt, unit: Unit, value: number): Promise<number> {
    const { job } = attempt;
    const { kind, name, attempts } = unit;
    const options = attempts ? { maxAttempts: attempts.max } : undefined;
    // Inside a transaction, `job.em` must be as good as the callback's argument.
    const work = (em = job.em) => this.#callback(attempt, unit.seed % 2 === 0 ? em : job.em, unit, value);

    await this.#boundary(attempt, unit);
    if (kind === 'step') return job.step(name, () => work(), options);
    if (kind === 'transactionalStep') return job.transactionalStep(name, work, options);

    if (kind !== 'transactional') return this.#wait(job, unit, value);

    await job.transactional(async em => void (await work(em)));
    return value;
  }

  async #wait(job: Steps, unit: Unit, value: number): Promise<number> {
    const burst = this.#workflow.burstOf(unit);
    // No run lasts a day, so a job that a signal doesn't wake never ends.
    const timeout = burst?.sent === 'never' || burst?.sent === 'overdue' ? '5s' : '1d';

    this.#waiting = unit;
    const signal = burst ? await job.waitForSignal(burst.signal, { timeout }) : void (await job.sleep(unit.name, '5s'));
    this.#waiting = null;
    if (burst) this.received.add(`${unit.name} ${JSON.stringify(signal)}`);

    return signal ? mix(value, signal.value as number) : value;
  }

  /** Sends the signals and the cancel that are planned for this point. */
  async #control(at: Moment, unit: Unit | null): Promise<void> {
    const { bursts, cancel } = this.#workflow;

    for (const burst of bursts.filter(
      ({ sent, waits }) => sent === at && (at === 'beforeStart' || waits[0] === unit),
    )) {
      if (!this.#unsent.delete(burst)) continue;
      for (const { index } of burst.waits) await this.#controls.signal(burst.signal, index);
    }
    if (cancel?.at === at && cancel.unit === unit) await this.#controls.cancel();
  }

  async #boundary({ crash }: Attempt, unit: Unit): Promise<void> {
    // Another branch can suspend the job meanwhile, so the next attempt waits for the same statement.
    if (!this.#deposits.has(unit)) this.#deposits.set(unit, deposit(this.#secondWriter, unit));
    await this.#deposits.get(unit);
    await this.#control('before', unit);

    const { interruption } = unit;
    if (!['failure', 'snooze', 'crash'].includes(interruption) || !this.#toInterrupt.delete(unit)) return;

    if (interruption === 'crash') await crash();
    throw interruption === 'snooze' ? new SnoozeError('1s') : new Error(planned);
  }

  async #callback(attempt: Attempt, em: Em, unit: Unit, input: number): Promise<number> {
    const { attempts, interruption } = unit;
    const isInterrupted = this.#toInterrupt.delete(unit);
    if (!isInterrupted) this.calls.push(unit);
    const value = await this.#work(attempt, em, unit, input);
    await this.#control('callback', unit);

    if (isInterrupted) {
      if (interruption === 'lateCrash') await attempt.crash();
      else if (interruption === 'failedFlush') em.create(Receipt, { step: unit.index, amount: -1 });
      else throw new Error(planned);
    } else if (attempts && this.calls.filter(each => each === unit).length <= attempts.failures) {
      throw attempts.isPermanent ? new PermanentError(planned) : new Error(planned);
    }

    return value;
  }

  async #work(attempt: Attempt, em: Em, unit: Unit, input: number): Promise<number> {
    const { index, seed, section, isBuffered } = unit;
    const { kept, cancel } = this.#workflow;
    const options = { firstId: 100 * (index + 1), lengths: [0, 1, 1, 1, 2, 2, 3], section, isBuffered };
    const { work, log } = randomProgram(seed, false, { ...options, hasSoftDeletes: true });
    this.logs.set(unit, log);

    if (isBuffered) em.getContext().setFlushMode(FlushMode.COMMIT);
    if (unit === kept?.keeper) attempt.kept = await entitiesToKeep(em);
    const cart = unit.readsCart ? await em.findOne(Cart, section + 1) : null;
    insertedRemarks.clear();
    await work(em);
    // A cancelled step that has changed no entity is stored, and the handler would go on.
    if (unit.writesReceipt || unit === cancel?.unit) em.create(Receipt, { step: index, amount: input });
    if (unit === kept?.user) await this.#useKept(em, attempt.kept);
    this.flushedRemarks.push(...insertedRemarks);

    return mix(input, index + (cart?.amount ?? 0));
  }

  /** @param entities are absent if the keeper ran in an earlier attempt */
  async #useKept(em: Em, entities: KeptEntities | undefined): Promise<unknown> {
    if (this.#keptUse === 'fail') throw new Refusal();
    if (this.#keptUse === 'misuse') return misuses[this.#workflow.kept!.misuse]!(em, entities!);

    const cart = await em.findOneOrFail(Cart, entities?.cart.id ?? keptSection + 1);
    return em.create(Line, { id: keptSection + 6, amount: cart.amount++, cart });
  }
}

export class Refusal extends Error {}

function mix(value: number, other: number): number {
  return (value * 31 + other) % 99_991;
}

async function deposit(em: Em, { deposit: table, section }: Unit): Promise<void> {
  if (table !== null) await em.execute(`update ${table} set amount = amount + 1000 where id = ${section + 1}`);
}
