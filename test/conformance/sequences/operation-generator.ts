import * as build from '../../../src/conformance/builders.ts';
import type { JobKey } from '../../../src/core/basics/job-key.ts';
import type { Micros } from '../../../src/core/basics/clock.ts';
import type { AttemptRef, Settlement } from '../../../src/core/contracts/attempt.ts';
import type { Conditional, Repair } from '../../../src/core/contracts/operator-actions.ts';
import { suspicions } from '../../../src/core/contracts/claims.ts';
import { finishedStates, type JobState } from '../../../src/core/job/states.ts';
import { randomNumbers } from '../../support/random.ts';
import { definitions, labelOf, type JobRequest, type Operation, type StoredJob } from './store-runner.ts';

/** Longer than the 50 ms for which the SQL stores reuse the lanes of the previous claim and may overlook a new one. */
export const tick: Micros = 100_000;

/** How often each call is drawn, relative to the others. */
const weights: Record<Operation['call'], number> = {
  submit: 5, claim: 9, tryStart: 4, progress: 4, settle: 9, release: 3, recover: 4, cancel: 5, runNow: 2, repair: 2,
  markSucceeded: 2, retry: 4, resurrect: 3, returnFamily: 2, resolve: 1, purge: 1, deleteRow: 1,
}; // prettier-ignore
const calls = Object.entries(weights).flatMap(([call, weight]) => Array<string>(weight).fill(call));
const unsuccessful: readonly JobState[] = ['failed', 'cancelled', 'interrupted'];

/** What the generator knows of the store, so that most operations hit a job that they can change. */
export interface StoreView {
  readonly now: Micros;
  readonly jobs: readonly StoredJob[];
  readonly started: readonly AttemptRef[];
}

/** Draws operations. The same seed and the same views give the same operations. */
export class OperationGenerator {
  readonly #random: () => number;
  readonly #types: ReadonlyArray<JobRequest['type']>;
  readonly #requests: JobRequest[] = [];
  #view: StoreView = { now: 0, jobs: [], started: [] };

  /** @param types the definitions to draw from; one that is listed twice is drawn twice as often */
  constructor(seed: number, types: ReadonlyArray<JobRequest['type']> = ['mail', 'mail', 'report']) {
    this.#types = types;
    this.#random = randomNumbers(seed);
  }

  next(view: StoreView): Operation {
    this.#view = view;

    for (;;) {
      const operation = this.#draw(view.jobs.length === 0 ? 'submit' : (this.#pick(calls) as Operation['call']));
      if (operation !== null) return operation;
    }
  }

  /** Null if the call has nothing to act on. */
  #draw(call: Operation['call']): Operation | null {
    switch (call) {
      case 'submit':
        return { call, jobs: this.#some(() => this.#request()) };
      case 'claim':
        return this.#claim();
      case 'progress':
      case 'settle':
      case 'release':
      case 'recover':
        return this.#view.started.length > 0 && this.#isWorthTrying(['running']) ? this.#attemptCall(call) : null;
      case 'tryStart':
        return { call, key: this.#preferParent(0.7, ['queued'], this.#key(['queued'])) };
      case 'cancel': {
        const how = { ...this.#operator(), ...this.#maybe(0.5, { reason: this.#text('reason') }) };
        const key = this.#key(this.#pick([['running'], ['running', 'queued', 'awaiting']]));
        return { call, key: this.#preferParent(0.4, ['running'], key), how };
      }
      case 'runNow':
        return { call, key: this.#key(['queued']), how: this.#operator() };
      case 'repair':
        return { call, key: this.#key(['queued', 'awaiting']), how: this.#repair() };
      case 'markSucceeded':
      case 'retry':
      case 'resurrect':
      case 'returnFamily':
        return this.#isWorthTrying(unsuccessful) ? this.#finishedJobCall(call) : null;
      case 'resolve':
        return { call };
      case 'purge':
        return { call, key: this.#key(finishedStates) };
      case 'deleteRow':
        return this.#deleteParent();
    }
  }

  #request(): JobRequest {
    const stored = new Set(this.#view.jobs.map(labelOf));
    const repeatable = this.#requests.filter(request => stored.has(labelOf(request)));
    if (repeatable.length > 0 && this.#chance(0.15)) {
      const request = this.#pick(repeatable);
      return request.isIdGenerated || this.#chance(0.6) ? request : { ...request, payload: -1 };
    }

    const request = this.#newRequest(this.#pick(['', '', 'tenant']));
    this.#requests.push(request);
    return request;
  }

  /** Explicit ids are counted per scope, so that both scopes have the same ones. */
  #newRequest(scope: string): JobRequest {
    const isIdGenerated = this.#chance(0.3);
    const earlier = this.#requests.filter(request => request.scope === scope);
    const active = this.#view.jobs.filter(job => job.scope === scope && !job.finishedAt && job.keep !== 'nothing');
    const parent = () => {
      return { scope, id: this.#pick<JobKey>(active.length > 0 && this.#chance(0.6) ? active : earlier.slice(-4)).id };
    };
    const type = this.#pick(this.#types);

    return {
      scope,
      id: isIdGenerated ? `generated-${this.#requests.length}` : `job-${earlier.length}`,
      isIdGenerated,
      type,
      payload: this.#requests.length,
      delayMs: this.#chance(0.25) ? this.#pick([100, 500, 5000]) : null,
      options: {
        maxAttempts: this.#pick([1, 2, 2, 4]),
        onInterrupt: this.#pick(['hold', 'requeue']),
        keep:
          type === 'metered' ? 'everything' : this.#pick(['everything', 'everything', 'everything', 'job', 'nothing']),
        ...this.#maybe(0.3, { priority: this.#pick([-1, 5]) }),
        ...this.#maybe(0.2, { queue: 'slow' }),
        ...this.#maybe(0.3, { uniqueKey: this.#pick(['a', 'b']) }),
        ...this.#maybe(0.3, { retry: { lifetime: 60_000 } }),
        ...(earlier.length > 0 && this.#chance(0.5) && { after: this.#some(parent) }),
      },
    };
  }

  #claim(): Operation | null {
    if (!this.#isWorthTrying(['queued'])) return null;

    const request = {
      limit: this.#pick([0, 1, 1, 2, 2, 3, 3, 10]),
      queues: this.#chance(0.15) ? [this.#pick(['default', 'slow'])] : null,
      ...this.#maybe(0.3, { maxSuspicion: this.#pick(suspicions) }),
    };
    return { call: 'claim', types: this.#chance(0.15) ? this.#types.slice(0, 1) : [...new Set(this.#types)], request };
  }

  #attemptCall(call: 'progress' | 'settle' | 'release' | 'recover'): Operation {
    const attempts = this.#some(() => this.#attempt());

    switch (call) {
      case 'progress': {
        // A batch holds one report per attempt, as an executor's does.
        const reports = [...new Set(attempts)].map(attempt => ({ ...attempt, ...this.#progress() }));
        return { call, attempts: reports };
      }
      case 'settle':
        return { call, attempts: attempts.map(attempt => this.#settlement(attempt)) };
      case 'release':
        return { call, attempts };
      case 'recover': {
        const requeue = this.#pick(['declared', 'declared', 'always', 'never']);
        return { call, attempts, how: { requeue, reason: this.#pick(['lease_lapsed', 'shutdown']) } };
      }
    }
  }

  /** Usually the latest attempt of a running job. Otherwise an earlier one of such a job, or any: mostly stale tokens. */
  #attempt(): AttemptRef {
    const { jobs, started } = this.#view;
    const running = jobs.filter(({ state }) => state === 'running');
    if (running.length === 0 || this.#chance(0.15)) return this.#pick(started.slice(-6));

    const label = labelOf(this.#pick(running));
    const ofJob = started.filter(attempt => labelOf(attempt) === label);
    return this.#chance(0.75) ? ofJob.at(-1)! : this.#pick(ofJob);
  }

  #settlement(attempt: AttemptRef): Settlement {
    const job = this.#view.jobs.find(job => labelOf(job) === labelOf(attempt));
    const progress = this.#chance(0.3) ? this.#progress() : null;
    const ending = { progress, error: this.#text('error') };
    const retry = build.rescheduled(attempt, this.#soon(), ending);

    return this.#pick([
      build.succeeded(attempt, { progress, resultRef: null }),
      build.succeeded(attempt, { progress, resultRef: this.#pick([null, 'result']) }),
      build.failed(attempt, ending),
      build.interrupted(attempt, { ...ending, ...this.#maybe(0.5, { error: null }) }),
      build.snoozed(attempt, this.#soon(), { progress }),
      // Rescheduling a job without attempts left is invalid input, for which each store throws an error of its own.
      job !== undefined && job.attemptCount < job.attemptLimit ? retry : build.failed(attempt, ending),
    ]);
  }

  #progress(): { value: number; message: string | null } {
    return { value: this.#pick([0, 30, 60, 100]), message: this.#chance(0.5) ? this.#text('step') : null };
  }

  #finishedJobCall(call: 'markSucceeded' | 'retry' | 'resurrect' | 'returnFamily'): Operation {
    const key = this.#key(this.#chance(0.15) ? ['succeeded'] : unsuccessful);
    const retry = { ...this.#operator(), ...this.#maybe(0.3, { at: this.#soon() }) };
    const resurrection = { ...this.#operator(), ...this.#maybe(0.5, this.#repair()) };

    switch (call) {
      case 'markSucceeded':
        return {
          call,
          key: this.#preferParent(0.8, ['interrupted'], key),
          how: { ...this.#operator(), resultRef: this.#pick([null, 'manual']) },
        };
      case 'retry':
        return { call, key, how: retry };
      case 'resurrect':
        return { call, key, how: resurrection };
      case 'returnFamily':
        return {
          call,
          key: this.#chance(0.7) ? (this.#parentOfJobIn('cancelled') ?? key) : key,
          how: this.#chance(0.5) ? { budget: 'rest', ...retry } : { budget: 'fresh', ...resurrection },
        };
    }
  }

  #operator(): { actor?: string } & Conditional {
    return {
      ...this.#maybe(0.5, { actor: this.#text('operator') }),
      ...this.#maybe(0.15, { onlyIf: { queues: [this.#pick(['default', 'slow'])] } }),
    };
  }

  #repair(): Repair {
    const { name, version } = definitions[this.#pick(this.#types)];

    return {
      ...this.#maybe(0.5, { actor: this.#text('operator') }),
      ...this.#maybe(0.5, { repair: { name, version, payload: JSON.stringify(this.#text('repaired')) } }),
      ...this.#maybe(0.5, { priority: this.#pick([-1, 0, 9]) }),
      ...this.#maybe(0.5, { queue: this.#pick(['default', 'slow']) }),
    };
  }

  /** The stores resolve children as soon as a parent ends, so only a manual deletion leaves work for `resolve`. */
  #deleteParent(): Operation | null {
    const key = this.#parentOfJobIn('awaiting');
    return key === null ? null : { call: 'deleteRow', key };
  }

  /** Replaces `key` with a job in one of the states that has an awaiting child, which chance alone rarely hits. */
  #preferParent(probability: number, states: readonly JobState[], key: JobKey): JobKey {
    const labels = new Set(this.#parentsOfJobsIn('awaiting').map(labelOf));
    const parents = this.#view.jobs.filter(job => states.includes(job.state) && labels.has(labelOf(job)));

    return parents.length > 0 && this.#chance(probability) ? build.keyOf(this.#pick(parents)) : key;
  }

  #parentOfJobIn(state: JobState): JobKey | null {
    const parents = this.#parentsOfJobsIn(state);
    return parents.length === 0 ? null : this.#pick(parents);
  }

  #parentsOfJobsIn(state: JobState): JobKey[] {
    const children = new Set(this.#view.jobs.filter(job => job.state === state).map(labelOf));
    return this.#requests.filter(job => children.has(labelOf(job))).flatMap(job => job.options.after ?? []);
  }

  /** Usually a job in one of the states, sometimes any job, and rarely one that doesn't exist. */
  #key(states: readonly JobState[]): JobKey {
    if (this.#chance(0.04)) return { scope: '', id: 'missing' };

    const matching = this.#view.jobs.filter(({ state }) => states.includes(state));
    return build.keyOf(this.#pick(matching.length > 0 && this.#chance(0.8) ? matching : this.#view.jobs));
  }

  #isWorthTrying(states: readonly JobState[]): boolean {
    return this.#view.jobs.some(({ state }) => states.includes(state)) || this.#chance(0.1);
  }

  #soon(): Micros {
    return this.#view.now + this.#pick([0, 1, 3, 20]) * tick;
  }

  #text(prefix: string): string {
    return `${prefix} ${this.#pick([1, 2])}`;
  }

  #some<T>(draw: () => T): T[] {
    return Array.from({ length: this.#pick([1, 1, 1, 2, 3]) }, draw);
  }

  #maybe<T extends object>(probability: number, fields: T): Partial<T> {
    return this.#chance(probability) ? fields : {};
  }

  #pick<const T>(values: readonly T[]): T {
    return values[Math.floor(this.#random() * values.length)]!;
  }

  #chance(probability: number): boolean {
    return this.#random() < probability;
  }
}
