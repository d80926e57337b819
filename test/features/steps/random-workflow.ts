import { Random } from '../../support/property.ts';
import { misuses } from './random-misuses.ts';
import { sections } from './workflow-model.ts';

/** These end the attempt before a unit. `crash` takes the job from its attempt, as another executor does. */
type AtBoundary = 'failure' | 'snooze' | 'crash';
/** These follow a unit's operations: its callback throws, its last flush fails, or it returns to a job that is lost. */
type InCallback = 'throw' | 'failedFlush' | 'lateCrash';

/** One step, page, sleep, wait for a signal or final transaction. */
export interface Unit {
  readonly kind: 'step' | 'transactionalStep' | 'page' | 'sleep' | 'wait' | 'transactional';
  readonly index: number;
  readonly name: `${'a' | 'b'}:${number}`;
  readonly seed: number;
  readonly section: number;
  readonly isInBranch: boolean;
  /** A plain step that flushes nothing itself. What any other plain step has flushed before it fails is written twice. */
  readonly isBuffered: boolean;
  /** The table to which a second writer adds before the unit. */
  readonly deposit: string | null;
  readonly readsCart: boolean;
  readonly writesReceipt: boolean;
  /** Its own attempts, and how many calls fail in every run. */
  readonly attempts: { readonly max: number; readonly failures: number; readonly isPermanent: boolean } | null;
  readonly interruption: AtBoundary | InCallback;
}

export type Part =
  | Unit
  | { readonly kind: 'iterate'; readonly pages: Unit[] }
  | { readonly kind: 'parallel'; readonly branches: Part[][] }
  | { readonly kind: 'saga'; readonly body: Part[]; readonly compensation: Part[] };

/** `keeper` leaves its entities in a variable. `user` reads their ids, or in one extra run commits the misuse. */
interface Kept {
  readonly keeper: Unit;
  readonly user: Unit;
  readonly misuse: string;
}

/** Before the job's first attempt, or before a unit, in its callback, or while it has suspended the job. */
export type Moment = 'beforeStart' | 'before' | 'callback' | 'waiting' | 'overdue';

export type SignalName = 'x' | 'y';

/** Consecutive waits for one repeated signal. Their values are sent together, unless the only wait times out. */
export interface Burst {
  readonly signal: SignalName;
  readonly waits: readonly Unit[];
  /** `overdue` is after the first wait's deadline, but before the job has resumed. */
  readonly sent: Exclude<Moment, 'callback'> | 'never';
}

type Cancel =
  | { readonly at: 'beforeStart'; readonly unit: null }
  | { readonly at: 'before' | 'callback' | 'waiting'; readonly unit: Unit };

interface Scope {
  readonly sections: readonly number[];
  readonly depth: number;
  readonly isInBranch: boolean;
  /** Whether all plain steps are buffered. A crash repeats the running steps of other branches, so it needs that. */
  readonly isBuffered: boolean;
  /** The probability that a step fails for good. */
  readonly failureRate: number;
}

/** The structure of a generated `defineWorkflow()` handler. `WorkflowRun` runs it. */
export class RandomWorkflow {
  readonly units: Unit[] = [];
  readonly parts: Part[];
  readonly bursts: Burst[] = [];
  readonly cancel: Cancel | null;
  kept: Kept | null = null;
  readonly #random: Random;

  constructor(seed: number) {
    const random = (this.#random = new Random(seed));
    const top: Scope = { sections, depth: 0, isInBranch: false, isBuffered: false, failureRate: 0.02 };
    const keeps = random.chance(0.25);

    this.parts = keeps ? this.#parts(top, 0, 1) : this.#parts(top, 2, 3);
    const last = keeps
      ? this.#keep({ ...top, isBuffered: true })
      : random.chance(0.5)
        ? [this.#unit('transactional', top)]
        : [];
    if (random.chance(0.4)) this.#insertWaits(top);
    this.parts.push(...last);
    this.cancel = !keeps && random.chance(0.35) ? this.#cancel() : null;
  }

  burstOf(wait: Unit): Burst | undefined {
    return this.bursts.find(({ waits }) => waits.includes(wait));
  }

  #parts(scope: Scope, min: number, max: number): Part[] {
    return this.#random.array(min, max, () => this.#part(scope));
  }

  #part(scope: Scope): Part {
    const random = this.#random;
    const inner = { ...scope, depth: scope.depth + 1 };
    const nests = (chance: number) => scope.depth < 3 && this.units.length < 6 && random.chance(chance);

    if (scope.sections.length > 1 && nests(scope.isInBranch ? 0.15 : 0.25)) return this.#parallel(inner);
    if (nests(scope.depth === 0 ? 0.25 : 0.1)) {
      const body = this.#parts({ ...inner, failureRate: 0.5 }, 1, 2);
      return { kind: 'saga', body, compensation: this.#parts(inner, 1, 1) };
    }
    if (random.chance(0.15)) return { kind: 'iterate', pages: random.array(1, 3, () => this.#unit('page', scope)) };
    if (!scope.isInBranch && random.chance(0.1)) return this.#unit('sleep', scope);

    return this.#unit(random.chance(0.6) ? 'step' : 'transactionalStep', scope, this.#attempts(scope));
  }

  #parallel(scope: Scope): Part {
    const count = this.#random.oneOf([2, 2, scope.sections.length]);
    const isBuffered = scope.isInBranch ? scope.isBuffered : this.#random.chance(0.5);
    const branches = Array.from({ length: count }, (_, branch) => {
      const own = scope.sections.filter((_, index) => index % count === branch);
      return this.#parts({ ...scope, sections: own, isInBranch: true, isBuffered }, 1, 2);
    });

    return { kind: 'parallel', branches };
  }

  #attempts({ failureRate }: Scope): Unit['attempts'] {
    const random = this.#random;
    if (random.chance(failureRate)) {
      return { max: random.integer(1, 2), failures: Infinity, isPermanent: random.chance(0.3) };
    }
    if (random.chance(0.7)) return null;

    const failures = random.oneOf([0, 1, 1, 2]);
    return { max: failures + random.integer(1, 2), failures, isPermanent: false };
  }

  /** Nothing suspends the job between the keeper and the user, so the variable is still set in a straight run. */
  #keep(scope: Scope): Part[] {
    const random = this.#random;
    const kinds = ['step', 'transactionalStep', 'page'] as const;
    const before = random.array(1, 3, () => this.#unit(random.oneOf(kinds), scope));
    const kind = random.oneOf([...kinds, 'step', 'transactional'] as const);
    const isSaga = (kind === 'step' || kind === 'transactionalStep') && random.chance(0.4);
    const user = this.#unit(kind, scope, isSaga ? { max: 1, failures: 0, isPermanent: false } : null);
    this.kept = { keeper: random.oneOf(before), user, misuse: random.oneOf(Object.keys(misuses)) };

    const parts: Part[] = [];
    for (const unit of [...before, user]) {
      const last = parts.at(-1);
      if (unit.kind === 'page' && last?.kind === 'iterate') last.pages.push(unit);
      else parts.push(unit.kind === 'page' ? { kind: 'iterate', pages: [unit] } : unit);
    }

    return isSaga ? [{ kind: 'saga', body: parts, compensation: [this.#unit('step', scope)] }] : parts;
  }

  /** Only at the top level, where no caught failure can skip a wait and leave a value unread. */
  #insertWaits(scope: Scope): void {
    const random = this.#random;
    let position = 0;

    for (let left = random.integer(2, 4); left > 0; left--) {
      const signal = random.oneOf(['x', 'x', 'x', 'y'] as const);
      const isFirst = this.bursts.every(burst => burst.signal !== signal);
      const sent =
        isFirst && random.chance(0.3)
          ? 'beforeStart'
          : random.oneOf(['before', 'waiting', 'overdue', 'never', 'never'] as const);
      const waits = random.array(1, sent === 'never' ? 1 : 3, () => this.#unit('wait', scope));
      this.bursts.push({ signal, waits, sent });

      for (const wait of waits) {
        if (position < this.parts.length && random.chance(0.4)) position++;
        this.parts.splice(position++, 0, wait);
      }
    }
  }

  /** Never in a branch, where the rows would depend on how far the other branches have come. */
  #cancel(): Cancel {
    const random = this.#random;
    const before = sequentialUnitsOf(this.parts);
    const suspending = this.bursts.filter(({ sent }) => !sent.startsWith('before')).map(({ waits }) => waits[0]);
    const waiting = before.filter(unit => unit.kind === 'sleep' || suspending.includes(unit));
    // A transaction holds SQLite's only connection, so only a plain step can be cancelled in its callback.
    const units = { before, waiting, callback: before.filter(unit => unit.isBuffered) };
    const moments = (['before', 'callback', 'waiting', 'waiting'] as const).filter(at => units[at].length > 0);
    if (moments.length === 0 || random.chance(0.05)) return { at: 'beforeStart', unit: null };

    const at = random.oneOf(moments);
    return { at, unit: random.oneOf(units[at]) };
  }

  #unit(kind: Unit['kind'], scope: Scope, attempts: Unit['attempts'] = null): Unit {
    const random = this.#random;
    const index = this.units.length;
    const isBuffered = kind === 'step' && (scope.isBuffered || !!attempts?.failures || random.chance(0.4));
    const canRepeat = kind === 'step' ? isBuffered : kind !== 'sleep' && kind !== 'wait';
    const canCrash = !scope.isInBranch || scope.isBuffered;

    const interruptions: Array<Unit['interruption']> = ['failure', 'snooze'];
    if (canCrash) interruptions.push('crash');
    // Only in a plain step, because a transaction holds SQLite's only connection.
    if (canCrash && isBuffered) interruptions.push('lateCrash');
    if (canRepeat && (attempts === null || attempts.max > attempts.failures + 1)) {
      interruptions.push('throw', 'throw', 'failedFlush');
    }

    this.units.push({
      kind,
      index,
      name: `${random.oneOf(['a', 'b'] as const)}:${index}`,
      seed: random.integer(0, 2 ** 30),
      // Mostly the same section, so that steps work on each other's rows.
      section: random.chance(0.8) ? scope.sections[0]! : random.oneOf(scope.sections),
      isInBranch: scope.isInBranch,
      isBuffered,
      deposit: random.chance(0.4) ? random.oneOf(['cart', 'cart', 'line', 'customer', 'tag', 'voucher']) : null,
      readsCart: random.chance(0.3),
      writesReceipt: random.chance(0.5),
      attempts,
      interruption: random.oneOf(interruptions),
    });

    return this.units[index]!;
  }
}

/** The units outside branches before which the handler has control. */
function sequentialUnitsOf(parts: readonly Part[]): Unit[] {
  return parts.flatMap(part => {
    if (part.kind === 'iterate') return part.pages[0]!;
    if (part.kind === 'saga') return sequentialUnitsOf([...part.body, ...part.compensation]);

    return part.kind === 'parallel' ? [] : part;
  });
}

/** Prints the parts, with the operations that each unit has logged. */
export function outlineOf(
  workflow: RandomWorkflow,
  logs: ReadonlyMap<Unit, string[]>,
  parts = workflow.parts,
): string[] {
  const block = (title: string, inner: Part[]) => [title, ...outlineOf(workflow, logs, inner).map(line => `  ${line}`)];

  return parts.flatMap(part => {
    if (part.kind === 'iterate') return block('iterate', part.pages);
    if (part.kind === 'parallel') return part.branches.flatMap((each, index) => block(`branch ${index}`, each));
    if (part.kind === 'saga') return [...block('try', part.body), ...block('catch', part.compensation)];

    const { kind, name, interruption, isBuffered, attempts, deposit } = part;
    const [burst, cancel] = [workflow.burstOf(part), workflow.cancel];
    const traits = [
      interruption,
      burst && `${burst.signal} sent: ${burst.waits[0] === part ? burst.sent : 'with the last'}`,
      cancel?.unit === part && `cancelled: ${cancel.at}`,
      isBuffered && 'buffered',
      attempts && `${Math.min(attempts.failures, attempts.max)} of ${attempts.max} attempts fail`,
      deposit && `deposit in ${deposit}`,
    ];
    return `${kind} ${name} (${traits.filter(Boolean).join(', ')}) ${logs.get(part)?.join(' ') ?? ''}`;
  });
}
