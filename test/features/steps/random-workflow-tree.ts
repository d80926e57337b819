import { Random } from '../../support/property.ts';

/** A callback that calls another system: a step, a page, the final transaction or a plain member's handler. */
export interface Work {
  readonly kind: 'step' | 'transactionalStep' | 'page' | 'transactional' | 'handler';
  readonly name: `work:${number}`;
  readonly isInBranch: boolean;
  readonly changesEntity: boolean;
  /** What it does with `job.signal` after its call. */
  readonly signal: 'ignores' | 'reads' | 'throws';
  /** Its first run throws before the call, or can't commit after it. With `always`, every run throws. */
  readonly failure: 'throw' | 'commit' | 'always' | null;
  readonly hasOwnAttempts: boolean;
  readonly members: readonly TreeJob[];
}

export interface Wait {
  readonly kind: 'sleep' | 'waitForSignal' | 'waitForBatch';
  readonly name: `${'nap' | 'go' | 'batch'}:${number}`;
}

export type TreePart =
  | Work
  | Wait
  | { readonly kind: 'iterate'; readonly pages: readonly Work[] }
  | { readonly kind: 'parallel'; readonly branches: ReadonlyArray<readonly TreePart[]> };

export type TreeStep = Exclude<TreePart, { kind: 'parallel' }>;

export interface TreeJob {
  /** Begins with the path of its owner. */
  readonly path: string;
  readonly depth: number;
  /** A `plain` job has no steps, and its only part is its handler. */
  readonly mode: 'workflow' | 'plain';
  readonly parts: TreePart[];
}

/** Where a job is when the cancel comes. `waiting` is in a wait, or in the backoff of a callback that has failed. */
export type Point =
  | { readonly job: TreeJob; readonly at: 'queued'; readonly unit: null }
  | { readonly job: TreeJob; readonly at: 'before' | 'inside' | 'after' | 'waiting'; readonly unit: Work | Wait };

/** A generated workflow with `onCancel`, whose batch members are plain jobs or such workflows. `TreeRun` runs it. */
export class RandomTree {
  /** The root first. */
  readonly jobs: TreeJob[] = [];
  readonly #random: Random;
  #names = 0;

  constructor(seed: number) {
    this.#random = new Random(seed);
    this.#job('root', 0);
  }

  get points(): Point[] {
    return this.jobs.flatMap(job => [
      { job, at: 'queued', unit: null } as const,
      ...stepsOf(job.parts).flatMap(step => pointsOf(job, step)),
    ]);
  }

  #job(path: string, depth: number): TreeJob {
    const random = this.#random;
    const isWorkflow = depth === 0 || (depth === 1 && random.chance(0.5));
    const mode = isWorkflow ? 'workflow' : 'plain';
    const job: TreeJob = { path, depth, mode, parts: [] };
    this.jobs.push(job);
    if (!isWorkflow) return (job.parts.push(this.#work(job, 'handler')), job);

    job.parts.push(...random.array(2 - depth, 3 - depth, () => this.#part(job, false)));
    // Without a wait, the members outlast their owner.
    for (const unit of unitsOf(job.parts)) {
      if (isWork(unit) && unit.members.length > 0 && random.chance(0.8)) {
        job.parts.push({ kind: 'waitForBatch', name: batchOf(unit) });
      }
    }
    if (random.chance(0.4)) job.parts.push(this.#work(job, random.oneOf(['step', 'transactional'] as const)));

    return job;
  }

  #part(job: TreeJob, isInBranch: boolean): TreePart {
    const random = this.#random;
    if (!isInBranch && random.chance(0.25)) {
      return { kind: 'parallel', branches: random.array(2, 3, () => random.array(1, 2, () => this.#part(job, true))) };
    }
    if (!isInBranch && random.chance(0.2)) {
      const index = this.#names++;
      return random.oneOf<Wait>([
        { kind: 'sleep', name: `nap:${index}` },
        { kind: 'waitForSignal', name: `go:${index}` },
      ]);
    }
    if (random.chance(0.2)) {
      return { kind: 'iterate', pages: random.array(1, 2, () => this.#work(job, 'page', isInBranch)) };
    }

    return this.#work(job, random.chance(isInBranch ? 0.7 : 0.4) ? 'step' : 'transactionalStep', isInBranch);
  }

  #work(job: TreeJob, kind: Work['kind'], isInBranch = false): Work {
    const random = this.#random;
    const index = this.#names++;
    const isStep = kind === 'step' || kind === 'transactionalStep';
    const stages = (kind === 'transactionalStep' || kind === 'page') && this.jobs.length < 5 && random.chance(0.7);
    const changesEntity = kind !== 'handler' && random.chance(0.6);
    const failures: Array<Work['failure']> = ['throw'];
    if (isStep && !stages) failures.push('always');
    if (kind === 'step' && changesEntity) failures.push('commit', 'commit');
    const failure = random.chance(0.25) ? random.oneOf(failures) : null;
    const member = () => this.#job(`${job.path}.${this.#names++}`, job.depth + 1);

    return {
      kind,
      name: `work:${index}`,
      isInBranch,
      changesEntity,
      signal: random.oneOf(['ignores', 'ignores', 'reads', 'throws'] as const),
      failure,
      hasOwnAttempts: failure === 'always' || (isStep && random.chance(0.4)),
      members: stages ? random.array(1, 2, member) : [],
    };
  }
}

export function isWork(unit: Work | Wait): unit is Work {
  return 'members' in unit;
}

export function batchOf({ name }: Work): `batch:${number}` {
  return `batch:${Number(name.split(':')[1])}`;
}

/** The parts without branches. Each is one row of `steps()`, except a final transaction. */
export function stepsOf(parts: readonly TreePart[]): TreeStep[] {
  return parts.flatMap(part => (part.kind === 'parallel' ? stepsOf(part.branches.flat()) : part));
}

export function unitsOf(parts: readonly TreePart[]): Array<Work | Wait> {
  return stepsOf(parts).flatMap<Work | Wait>(step => (step.kind === 'iterate' ? step.pages : step));
}

/** The handler has no control between two pages, so the first page stands for its iteration. */
function pointsOf(job: TreeJob, step: TreeStep): Point[] {
  const units = unitsOf([step]);
  const around = step.kind === 'handler' ? [] : (['before', 'after'] as const);
  const calls = units.filter(unit => isWork(unit) && unit.failure !== 'always');
  const suspending = units.filter(unit => !isWork(unit) || unit.failure !== null);

  return [
    ...around.map(at => ({ job, at, unit: units[0]! })),
    ...calls.map(unit => ({ job, at: 'inside', unit }) as const),
    ...suspending.map(unit => ({ job, at: 'waiting', unit }) as const),
  ];
}

export function outlineOf(parts: readonly TreePart[]): string[] {
  const block = (title: string, inner: readonly TreePart[]) => [title, ...outlineOf(inner).map(line => `  ${line}`)];

  return parts.flatMap(part => {
    if (part.kind === 'iterate') return block('iterate', part.pages);
    if (part.kind === 'parallel') return part.branches.flatMap((each, index) => block(`branch ${index}`, each));
    if (!isWork(part)) return `${part.kind} ${part.name}`;

    const { kind, name, signal, changesEntity, failure, hasOwnAttempts, members } = part;
    const traits = [`${signal} the signal`, changesEntity && 'entity', failure, hasOwnAttempts && 'own attempts'];
    return [
      `${kind} ${name} (${traits.filter(Boolean).join(', ')})`,
      ...members.flatMap(({ path, mode, parts }) => block(`${mode} ${path}`, parts).map(line => `  ${line}`)),
    ];
  });
}
