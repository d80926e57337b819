import { InvalidOptionError } from '../../core/basics/errors.ts';
import { attemptFields } from '../../core/events/events.ts';
import { listedName, StepError, type Checkpoint } from '../../core/job/steps.ts';
import { storedValue } from '../../core/attempts/once-options.ts';
import { openStep } from './checkpoints.ts';
import { Suspension } from './step-sequence.ts';
import type { AttemptParts, StepTransactions } from './step-transactions.ts';
import { cursorText, stepValueText } from './step-values.ts';
import { VisitedCursors } from './visited-cursors.ts';

type Page = (em: unknown, cursor: never) => unknown;

/** Implements the steps that run a callback: `job.step()`, `job.transactionalStep()` and `job.iterate()`. */
export class WorkSteps {
  readonly #parts: AttemptParts;
  readonly #transactions: StepTransactions;
  readonly #replayed = new Set<string>();

  constructor(parts: AttemptParts, transactions: StepTransactions) {
    this.#parts = parts;
    this.#transactions = transactions;
  }

  async step(name: string, work: () => unknown): Promise<Checkpoint | Suspension> {
    const { history, sequence, plainSteps } = this.#parts;
    checkCallback('work', work);
    const stored = history.begin(name, 'step');
    const checkedWork = async () => {
      const step = doneStep(name, await work());
      this.#refuseOpenTransaction(name);
      sequence.throwIfCutShort();
      return step;
    };
    const run = () => plainSteps.run(name, checkedWork).catch((error: unknown) => sequence.suspendIfCutShort(error));

    return stored ?? (await sequence.beforeWork()) ?? this.#traced(name, run);
  }

  async transactionalStep(name: string, work: (em: unknown) => unknown): Promise<Checkpoint | Suspension> {
    checkCallback('work', work);
    const stored = this.#parts.history.begin(name, 'step');
    if (stored !== undefined) this.#warnOfRepeatedChanges(name);
    const run = () => this.#transactions.commit({ name, kind: 'step' }, async em => doneStep(name, await work(em)));

    return stored ?? this.#transactions.inTurn(() => this.#traced(name, run));
  }

  async iterate(name: string, first: unknown, page: Page): Promise<Checkpoint | Suspension> {
    const { history } = this.#parts;
    checkCallback('page', page);
    const from = history.begin(name, 'cursor') ?? { ...openStep(name, 'cursor'), value: cursorText(name, first) };
    if (from.state === 'done') {
      return from;
    }

    return this.#transactions.inTurn(() => this.#traced(name, () => this.#pages(from, page)));
  }

  async #pages(from: Checkpoint, page: Page): Promise<Checkpoint | Suspension> {
    const visited = new VisitedCursors();
    visited.visit(from);

    let step: Checkpoint | Suspension = from;
    while (!(step instanceof Suspension) && step.state !== 'done') {
      const last: Checkpoint = step;
      const work = async (em: unknown) => afterPage(last, await page(em, storedValue(last.value) as never), visited);
      step = (await this.#parts.sequence.beforeWork()) ?? (await this.#transactions.commit(last, work));
    }

    return step;
  }

  /** When the step ran, it also flushed what the handler had changed before it. Now the handler has done so again. */
  #warnOfRepeatedChanges(name: string): void {
    const { entities, logger, run } = this.#parts;
    if (this.#replayed.has(listedName(name))) {
      return;
    }

    this.#replayed.add(listedName(name));
    if (entities.changes() === 'earlier') {
      logger.warn(
        { event: 'repeated_changes', ...attemptFields(run.attempt), step: name },
        'a handler changed entities outside its steps, before a transactional step that an earlier attempt committed; ' +
          'the next flush may write those changes a second time, so move them into a step',
      );
    }
  }

  /** Its writes would be rolled back although the step is stored, and on SQLite the checkpoint would wait forever. */
  #refuseOpenTransaction(name: string): void {
    const { environment, lazy } = this.#parts;
    if (environment.hasOpenTransaction?.(lazy.em)) {
      throw new StepError(
        name,
        `The step "${name}" ended while \`job.em\` had an open transaction. Commit it in the step, or use ` +
          '`job.transactionalStep()`.',
      );
    }
  }

  #traced<T>(name: string, run: () => Promise<T>): Promise<T> {
    return this.#parts.telemetry?.step?.(listedName(name), run) ?? run();
  }
}

function doneStep(name: string, value: unknown): Checkpoint {
  return { ...openStep(name, 'step'), state: 'done', value: stepValueText(name, value) };
}

function afterPage(last: Checkpoint, next: unknown, visited: VisitedCursors): Checkpoint {
  const { name } = last;
  const total = last.total + 1;
  if (next === undefined || next === null) {
    return { ...last, state: 'done', total };
  }

  const value = cursorText(name, next);
  if (value === last.value) {
    throw new StepError(
      name,
      `A page of "${name}" returned the cursor that it received, so it would repeat forever. Return the next cursor, or ` +
        'undefined after the last page.',
    );
  }

  const step = { ...last, value, total };
  visited.visit(step);

  return step;
}

function checkCallback(option: string, callback: unknown): void {
  if (typeof callback !== 'function') {
    throw new InvalidOptionError(option, 'be a function', callback);
  }
}
