import { expect } from '@jest/globals';
import * as build from '../../../src/conformance/builders.ts';
import { dateOf } from '../../../src/core/basics/clock.ts';
import type { Firing } from '../../../src/core/contracts/recurring-store.ts';
import { testBench } from '../../../src/core/contracts/test-bench.ts';
import { finishedStates, type JobState } from '../../../src/core/job/states.ts';
import type { Submission, SubmissionOptions } from '../../../src/core/job/submission.ts';
import { fireDue } from '../../../src/executor/maintenance/scheduler.ts';
import type { flow } from '../steps/flow.ts';
import type { Em, StepWorld } from '../steps/support.ts';
import { Random } from '../../support/property.ts';
import { reachedIn } from './coverage.ts';
import { reasonToSpare, violationsOf } from './invariants.ts';
import { drawSubmission, drawTypes, type JobType } from './job-types.ts';
import { Ledger, type Entry } from './ledger.ts';
import { Worker, type Plan } from './worker.ts';
import { refusedAnswer } from '../../support/refused-signal.ts';

/** How often each operation is drawn, relative to the others. */
const weights = {
  submit: 9, claim: 8, tryStart: 3, run: 20, crash: 2, release: 1, settleLate: 1, signal: 2, cancel: 2, resurrect: 2,
  markSucceeded: 1, repair: 1, purge: 1, prune: 3, schedule: 1, fire: 2,
}; // prettier-ignore
const calls = Object.entries(weights).flatMap(([call, weight]) => Array<Call>(weight).fill(call as Call));
const day = 86_400_000;

type Call = keyof typeof weights;

/** Runs random operations on one store, and checks the invariants after each. */
export class Sequence {
  /** Each operation with its result and the jobs that it changed. A seed gives the same log on every store. */
  readonly log: string[] = [];
  readonly reached = new Set<string>();
  readonly #world: StepWorld;
  readonly #random: Random;
  readonly #ledger: Ledger;
  readonly #worker: Worker;
  readonly #lastIds: Record<string, number> = {};

  constructor(world: StepWorld, seed: number) {
    this.#world = world;
    this.#random = new Random(seed);
    this.#ledger = new Ledger(drawTypes(this.#random, seed % 4 === 0));
    this.#worker = new Worker(world, this.#ledger, this.reached);
  }

  /** After the operations, it lets all jobs finish and expire. */
  async run(operations: number): Promise<void> {
    await this.#worker.register();

    try {
      while (this.log.length < operations) {
        await this.#draw(this.#random.oneOf(calls));
        reachedIn(this.#ledger).forEach(name => this.reached.add(name));
      }
      await this.#finishAll();
      this.#world.clock.advance(31 * day);
      // A job that a retry would need outlasts its parent or owner by one turn.
      for (let left = Infinity; this.#ledger.stored.length < left;) {
        left = this.#ledger.stored.length;
        await this.#apply('prune', undefined, () => this.#prune(finishedStates));
      }
      expect(this.#ledger.stored.map(({ alias }) => alias)).toEqual([]);
    } catch (error) {
      throw new Error(`The sequence fails after these operations:\n${this.log.join('\n')}`, { cause: error });
    }
  }

  /** Does nothing if the operation has no job to act on. */
  async #draw(call: Call): Promise<void> {
    const { jobs } = this.#world;
    const [random, worker] = [this.#random, this.#worker];
    const scope = random.oneOf(['', 'tenant', 'tenant']);
    const onJob = async (
      states: readonly JobState[],
      act: (entry: Entry) => Promise<unknown>,
      only = (_: Entry) => true,
    ) => {
      const entry = random.oneOf(this.#inState(...states).filter(only));
      if (entry) await this.#apply(`${call} ${entry.alias}`, entry.key.scope, () => act(entry));
    };

    switch (call) {
      case 'submit':
        return this.#apply(call, scope, () => this.#submit(scope));
      case 'claim': {
        const type = random.oneOf(this.#inState('queued'))?.type;
        return type && this.#claim(type);
      }
      case 'tryStart':
        return onJob(['queued'], entry => worker.tryStart(entry));
      case 'run':
        return onJob(['running'], entry => this.#run(entry, ['return', 'return', 'commit', 'throw', 'fail']));
      case 'crash':
        return onJob(['running'], entry => {
          return jobs.store.recover([worker.attempts.get(entry)!], { requeue: 'declared', reason: 'lease_lapsed' });
        });
      case 'release':
        return onJob(['running'], entry => jobs.store.release([worker.attempts.get(entry)!]));
      case 'settleLate':
        return onJob(['failed', 'interrupted'], entry =>
          jobs.store.settle([build.failed(worker.attempts.get(entry)!)]),
        );
      case 'signal':
        return onJob(
          ['awaiting', 'queued', 'running', 'failed'],
          entry => this.#signal(entry),
          ({ type }) => type.wait === 'signal',
        );
      case 'cancel':
        return onJob(['awaiting', 'queued', 'running'], ({ key }) => {
          return this.#maybeInTransaction(em => this.#control(key.scope, em).cancel(key.id));
        });
      case 'resurrect':
        return onJob(['failed', 'cancelled', 'interrupted'], entry => this.#resurrect(entry));
      case 'markSucceeded':
        return onJob(['failed', 'interrupted'], ({ key }) => jobs.scope(key.scope).markSucceeded(key.id));
      case 'repair':
        return onJob(['awaiting', 'queued'], entry => {
          entry.payload = entry.payload === 'a' ? 'b' : 'a';
          return jobs.store.repair(entry.key, { repair: entry.type.definition.create(entry.payload) });
        });
      case 'purge':
        return onJob(finishedStates, entry => {
          if (this.#ledger.childrenOf(entry).every(({ state }) => state !== 'awaiting')) entry.deletedBy = 'purge';
          return jobs.store.purge([entry.key], finishedStates);
        });
      case 'prune':
        return this.#apply(call, undefined, () => this.#prune(random.chance(0.4) ? finishedStates : ['succeeded']));
      case 'schedule':
        return this.#apply(call, scope, () => this.#schedule(scope));
      case 'fire':
        return this.#apply(call, undefined, () => this.#fire());
    }
  }

  async #apply(title: string, scope: string | undefined, operation: () => Promise<unknown>): Promise<void> {
    const { jobs, clock } = this.#world;
    const ledger = this.#ledger;
    clock.advance(1000);
    const now = dateOf(clock.now());
    const line = this.log.push(`${now.toISOString()} ${title}`) - 1;

    const result = await operation();
    await ledger.read(jobs.store);
    this.#worker.keys.update(ledger.stored.map(({ job }) => job!).reverse());
    for (const merged of this.#world.events.splice(0).filter(event => event.event === 'job_merged')) {
      const survivor = ledger.of({ scope: merged.scope, id: merged.into });
      ledger.of(merged).deletedBy = 'merge';
      survivor.features.add('dedupe');
      expect(survivor.job).toMatchObject({ name: merged.name, attemptCount: 0, finishedAt: null });
    }

    this.log[line] += [` ${JSON.stringify(result) ?? ''}`, ...ledger.changes()].join('\n    ');
    expect(violationsOf({ ledger, now, scope })).toEqual([]);
  }

  async #submit(scope: string): Promise<unknown> {
    const { jobs } = this.#world;
    const random = this.#random;
    const submissions = random.array(1, 2, () => this.#submission(scope, this.#ledger.types));
    const results = await this.#maybeInTransaction(em => (em ? jobs.stage(em, submissions) : jobs.submit(submissions)));

    return results.map(({ job, created, matched }, index) => {
      const { name, after } = submissions[index]!;
      expect(job).toMatchObject({ scope, name });
      if (created) this.#ledger.of(job).parents = after.map(id => this.#ledger.of({ scope, id }));
      else this.#ledger.of(job).features.add('dedupe');

      return matched;
    });
  }

  #submission(scope: string, types: readonly JobType[], { isMember = false } = {}): Submission {
    const random = this.#random;
    const keeps: Array<SubmissionOptions['keep']> = ['everything', 'job', isMember ? 'job' : 'nothing'];
    const modes = isMember ? [{}] : [{}, { while: 'waiting' as const }, { replace: true }];
    const parents = this.#ledger.stored.filter(({ first, isActive }) => {
      const mayBeDeleted = first.keep === 'nothing' || first.dedupe?.while === 'waiting';
      return first.scope === scope && !mayBeDeleted && (isActive || (!isMember && random.chance(0.3)));
    });

    return drawSubmission(random, random.oneOf([types[0]!, ...types]), () => ({
      scope,
      keep: random.oneOf(keeps),
      ...(random.chance(0.15) && { notBefore: dateOf(this.#world.clock.now() + 5_000_000) }),
      ...(random.chance(0.5) && { dedupe: { key: 'k', ...random.oneOf(modes) } }),
      ...(random.chance(0.3) && parents.length > 0 && { after: random.array(1, 2, () => random.oneOf(parents).key) }),
      ...(random.chance(0.4) && { id: this.#nextId(scope) }),
    }));
  }

  #claim(type: JobType): Promise<void> {
    return this.#apply(`claim ${type.definition.name}`, undefined, () => this.#worker.claim(type));
  }

  #run(entry: Entry, endings: ReadonlyArray<Plan['ending']>): Promise<string> {
    const types = this.#ledger.types.filter(({ wait }) => wait !== 'batch' || this.#random.chance(0.2));
    const member = (): Submission => {
      const drawn = this.#submission(entry.key.scope, types, { isMember: true });
      return waitsForOwner(drawn, entry) ? member() : drawn;
    };

    return this.#worker.run(entry, { ending: this.#random.oneOf(endings), member });
  }

  async #signal(entry: Entry): Promise<string> {
    const { key, type, signals } = entry;
    const value = this.log.length;
    const answer = await this.#maybeInTransaction(em => {
      return this.#control(key.scope, em)
        .signal(type.definition as typeof flow, key.id, 'go', value)
        .catch(refusedAnswer);
    });
    if (answer === 'sent') signals.push(value);
    if (type.rounds > 1) expect(answer).toBe('sent');

    return answer;
  }

  async #resurrect({ key, isCompensated }: Entry): Promise<unknown> {
    const children = this.#random.chance(0.5);
    const answer = this.#maybeInTransaction(em => this.#control(key.scope, em).resurrect(key.id, { children }));
    if (!isCompensated) return answer;

    await expect(answer).rejects.toMatchObject({ code: 'INVALID_OPTION', option: 'redo' });
    this.reached.add('a compensated job is not resurrected');
    return 'refused';
  }

  /** Ends the retention of all jobs in these states. */
  async #prune(states: readonly JobState[]): Promise<unknown> {
    const now = this.#world.clock.now();
    for (const entry of this.#inState(...states)) {
      const reason = reasonToSpare(entry, this.#ledger, dateOf(now));
      entry.features.add('retention');
      if (reason === null) entry.deletedBy = 'retention';
      else this.reached.add(`retention spares ${reason}`);
    }

    const cutoffs = Object.fromEntries(finishedStates.map(state => [state, states.includes(state) ? now : null]));
    return this.#world.jobs.store.prune({ finishedBefore: cutoffs as never, executorsBefore: 0, limit: 1000 });
  }

  /** The scopes' schedules have the same id, but different times: stores fire simultaneous ones in any order. */
  async #schedule(scope: string): Promise<void> {
    const { recurring } = this.#world.jobs.scope(scope);
    const overlap = this.#random.oneOf(['queue', 'skip'] as const);
    const job = drawSubmission(this.#random, this.#random.oneOf(this.#ledger.types), () => {
      const keep = this.#random.oneOf(['everything', 'nothing'] as const);
      return { scope, keep, metadata: { overlap, keep } };
    });

    await recurring.upsert('tick', { cron: `${scope === '' ? '0,30' : '15,45'} * * * * *`, overlap, job });
    await recurring.runNow('tick');
  }

  async #fire(): Promise<void> {
    const { recurring } = await this.#world.jobs[testBench].place(undefined);
    // One at a time, schedules fire in the order of their due times.
    const store = {
      dueRecurring: recurring.dueRecurring.bind(recurring),
      fire: recurring.fire.bind(recurring),
      fireAll: (firings: readonly Firing[]) => Array.fromAsync(firings.values(), firing => recurring.fire(firing)),
    };
    const { errors } = await fireDue({
      store: store as never,
      clock: this.#world.clock,
      events: { emit: () => {} },
    });

    expect(errors).toEqual([]);
  }

  /** Only interrupted jobs may need an operator. All others must finish by themselves. */
  async #finishAll(): Promise<void> {
    for (let idleRounds = 0; this.#ledger.stored.some(({ outcome }) => outcome === 'pending');) {
      for (const type of new Set(this.#inState('queued').map(({ type }) => type))) await this.#claim(type);

      const running = this.#inState('running');
      for (const entry of running) {
        await this.#apply(`run ${entry.alias}`, entry.key.scope, () => this.#run(entry, ['return']));
      }

      // Interrupted jobs come last, so that the jobs behind them are asked for first.
      const interrupted = running.length > 0 ? [] : this.#inState('interrupted');
      for (const entry of interrupted) {
        const resolve = () => this.#world.jobs.store.markSucceeded(entry.key, { resultRef: null });
        await this.#apply(`markSucceeded ${entry.alias}`, entry.key.scope, resolve);
      }

      idleRounds = running.length + interrupted.length > 0 ? 0 : idleRounds + 1;
      if (idleRounds > 1) throw new Error('The remaining jobs are stuck.');
      this.#world.clock.advance(idleRounds > 0 ? day : 30_000);
    }
  }

  #inState(...states: readonly JobState[]): Entry[] {
    return this.#ledger.stored.filter(({ state }) => states.includes(state));
  }

  /** Ids are counted per scope, so that both scopes have the same ones. */
  #nextId(scope: string): string {
    this.#lastIds[scope] = (this.#lastIds[scope] ?? 1000) + 1;
    return `job${this.#lastIds[scope]}`;
  }

  #maybeInTransaction<T>(work: (em: Em | null) => Promise<T>): Promise<T> {
    const { driver, orm } = this.#world;
    return this.#random.chance(0.4) && driver !== null ? orm.em.fork().transactional(em => work(em as Em)) : work(null);
  }

  #control(scope: string, em: Em | null) {
    const control = this.#world.jobs.scope(scope);
    return em === null ? control : control.in(em);
  }
}

/** `stageBatch()` refuses such a member with a rollback, which the memory store can't do. */
function waitsForOwner(member: Submission, { key, type, first, job }: Entry): boolean {
  // A duplicate stands for a stored job, which may have the other key.
  const mayHaveKey =
    member.limitKey === job!.limitKey || (member.dedupe != null && member.limitKey?.startsWith('ordered'));

  return (
    member.after.includes(key.id) ||
    (type.limit === 'ordered' && mayHaveKey === true) ||
    (member.name === first.name && member.dedupe != null && first.dedupe != null)
  );
}
