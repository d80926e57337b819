import { beforeEach } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { succeeded } from '../../../src/conformance/builders.ts';
import type { Attempt, Settlement } from '../../../src/core/contracts/attempt.ts';
import type { PollAnswer, QueueClaimRequest } from '../../../src/core/contracts/store.ts';
import { defineJob } from '../../../src/core/job/define-job.ts';
import type { LimitOptions } from '../../../src/core/job/limit.ts';
import type { Submission, SubmissionOptions } from '../../../src/core/job/submission.ts';
import { HandlerList } from '../../../src/executor/attempts/handler-list.ts';
import { Jobs } from '../../../src/jobs.ts';
import { MemoryJobs } from '../../../src/memory/memory-jobs.ts';
import { Log } from '../../executor/support/log.ts';
import { anExecutor, ManualClock, useJobs } from '../../support/builders.ts';
import { describeInMemory } from '../../support/describe-with.ts';
import { forEachDriver } from '../../support/orm.ts';

export interface Keyed {
  readonly key: string | null;
}

/** A definition whose key is in its payload. */
export function keyed(limit: Omit<LimitOptions, 'key'>, name = 'sync') {
  return defineJob<Keyed>()({ name, limit: { key: ({ key }) => key, ...limit } });
}

export type KeyedDefinition = ReturnType<typeof keyed>;
type Given = SubmissionOptions & { readonly notBefore?: Date };

/** A job whose key is its id without the number: `a1` has the key `a`. `free1` has none. */
export function aJob(definition: KeyedDefinition, id: string, given: Given = {}): Submission {
  const key = id.replace(/\d+$/, '');
  return definition.create({ key: key === 'free' ? null : key }, { id, ...given });
}

/** An executor's side of the store: the test claims, starts and settles by hand. */
export class Worker {
  readonly id = randomUUID();
  readonly #queue: KeyedQueue;
  readonly #handlers: HandlerList<unknown>;

  constructor(queue: KeyedQueue, definitions: readonly KeyedDefinition[]) {
    this.#queue = queue;
    this.#handlers = new HandlerList<unknown>(definitions.map(each => queue.jobs.handler(each, () => {}) as never));
  }

  async register(leaseMs: number | null): Promise<this> {
    const leaseUntil = leaseMs === null ? null : this.#queue.at(leaseMs);
    await this.#queue.store.register(anExecutor({ id: this.id, leaseUntil, metadata: { ...this.#handlers.metadata } }));

    return this;
  }

  async claim(request: Partial<QueueClaimRequest> = {}): Promise<PollAnswer> {
    const { definitions } = this.#handlers;
    const all = { executorId: this.id, definitions, queues: null, limit: 100, ...request };
    const answer = await this.#queue.store.claim(all);
    answer.attempts.forEach(attempt => this.#queue.attempts.set(attempt.id, attempt));

    return answer;
  }

  /** Claims until nothing starts, because one claim may leave jobs that could. @returns their ids, sorted */
  async claimAll(request: Partial<QueueClaimRequest> = {}): Promise<string[]> {
    const ids = idsOf(await this.claim(request));
    return ids.length === 0 ? [] : [...ids, ...(await this.claimAll(request))].sort();
  }

  /** Runs jobs one at a time, until none can start or `count` have run. @returns their ids */
  async runInOrder(count = Infinity): Promise<string[]> {
    const ids: string[] = [];
    while (ids.length < count) {
      const [id] = idsOf(await this.claim({ limit: 1 }));
      if (id === undefined) break;
      await this.#queue.end(id);
      ids.push(id);
    }

    return ids;
  }

  async tryStart(id: string, scope = ''): Promise<boolean> {
    const attempt = await this.#queue.store.tryStart({ scope, id }, this.id);
    if (attempt !== null) this.#queue.attempts.set(id, attempt);

    return attempt !== null;
  }
}

export class KeyedQueue {
  jobs!: Jobs;
  clock!: ManualClock;
  /** The latest attempt of each job. */
  readonly attempts = new Map<string, Attempt>();

  get store(): Jobs['store'] {
    return this.jobs.store;
  }

  worker(...definitions: KeyedDefinition[]): Promise<Worker> {
    return new Worker(this, definitions).register(null);
  }

  /** @param ids separated by spaces */
  async submit(definition: KeyedDefinition, ids: string, given: Given = {}): Promise<void> {
    await this.jobs.submit(ids.split(' ').map(id => aJob(definition, id, given)));
  }

  async end(id: string, outcome: (attempt: Attempt) => Settlement = succeeded): Promise<void> {
    await this.store.settle([outcome(this.attempts.get(id)!)]);
  }

  /** The time `ms` from now, in microseconds. */
  at(ms: number): number {
    return this.clock.now() + ms * 1000;
  }

  in(ms: number): { readonly notBefore: Date } {
    return { notBefore: new Date(this.at(ms) / 1000) };
  }
}

export function idsOf({ attempts }: PollAnswer): string[] {
  return attempts.map(({ id }) => id);
}

/** Defines the tests once for the memory store and once for each database. Each test gets an empty queue. */
export function forEachStore(define: (queue: KeyedQueue) => void): void {
  describeInMemory(() => {
    defineWith(define, async clock => new MemoryJobs({ clock, logger: new Log() }) as unknown as Jobs);
  });

  forEachDriver(driver => {
    const on = useJobs(driver);
    defineWith(define, async clock => {
      await on.orm.em.fork().execute('delete from durable_job_key');
      await on.orm.em.fork().execute('delete from durable_job_queue');
      return new Jobs({ orm: on.orm, clock, logger: new Log(), notifications: false }) as Jobs;
    });
  });
}

function defineWith(define: (queue: KeyedQueue) => void, open: (clock: ManualClock) => Promise<Jobs>): void {
  const queue = new KeyedQueue();
  beforeEach(async () => {
    queue.clock = new ManualClock();
    queue.jobs = await open(queue.clock);
    queue.attempts.clear();
  });

  define(queue);
}
