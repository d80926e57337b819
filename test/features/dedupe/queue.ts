import { beforeEach } from '@jest/globals';
import type { Attempt, Settlement } from '../../../src/core/contracts/attempt.ts';
import type { CrashAnswer } from '../../../src/core/contracts/store.ts';
import type { JobsEvent } from '../../../src/core/events/events.ts';
import type { DedupeOptions } from '../../../src/core/job/dedupe.ts';
import { defineJob } from '../../../src/core/job/define-job.ts';
import type { Identity, Submission, SubmissionOptions } from '../../../src/core/job/submission.ts';
import { sweepMerges } from '../../../src/executor/maintenance/sweeps.ts';
import { Jobs } from '../../../src/jobs.ts';
import { MemoryJobs } from '../../../src/memory/memory-jobs.ts';
import { testJobs, type TestKit } from '../../../src/testing/index.ts';
import { Log } from '../../executor/support/log.ts';
import { anExecutor, useJobs } from '../../support/builders.ts';
import { describeInMemory } from '../../support/describe-with.ts';
import { forEachDriver, type TestOrm } from '../../support/orm.ts';

export const reindex = defineJob<{ rev: number }>()({ name: 'page.reindex', onInterrupt: 'requeue' });

type Options = SubmissionOptions & Identity;

export const waiting = { key: 'page-1', while: 'waiting' } as const;
export const replacing = { key: 'page-1', replace: true } as const;
export const active = { key: 'page-1' } as const;

export function change(rev: number, dedupe: DedupeOptions, options: Options = {}): Submission {
  return reindex.create({ rev }, { ...options, dedupe });
}

/** A `Jobs` or `MemoryJobs` on a frozen clock, whose attempts the test starts and ends by hand. */
export class Queue<J extends Jobs | MemoryJobs = Jobs | MemoryJobs> {
  readonly jobs: J;
  readonly log: Log;
  readonly kit: TestKit<unknown>;
  readonly events: JobsEvent[] = [];
  readonly clock = { now: () => this.kit.clock.now.getTime() * 1000 };
  readonly #executor = anExecutor();

  private constructor(jobs: J, log: Log) {
    this.jobs = jobs;
    this.log = log;
    this.kit = testJobs<unknown>(jobs as MemoryJobs);
    jobs.events.subscribe(event => void this.events.push(event));
  }

  static async of<J extends Jobs | MemoryJobs>(create: (log: Log) => J): Promise<Queue<J>> {
    const log = new Log();
    const queue = new Queue(create(log), log);
    await queue.jobs.store.register(queue.#executor);

    return queue;
  }

  static on(orm: TestOrm): Promise<Queue<Jobs>> {
    return Queue.of(logger => new Jobs({ orm, logger, notifications: false }) as Jobs);
  }

  /** What an executor does in each maintenance turn. */
  async sweep(): Promise<void> {
    const { store } = this.jobs;
    const { hasUnmergedKeys }: CrashAnswer = await store.recoverLapsed(10);
    if (hasUnmergedKeys) await sweepMerges(store);
  }

  /** The time `ms` from now. */
  in(ms: number): Date {
    return new Date(this.kit.clock.now.getTime() + ms);
  }

  /** @returns the id of the new or matched job */
  async submit(rev: number, dedupe: DedupeOptions, options: Options = {}): Promise<string> {
    return (await this.jobs.submit(change(rev, dedupe, options))).job.id;
  }

  /** The key's jobs as `state:rev`, oldest first. */
  async ofKey(key = 'page-1'): Promise<string[]> {
    const found: string[] = [];
    for (const { id, state } of await this.jobs.listByKey(reindex, key)) {
      const { payload } = (await this.jobs.get(id, { payload: true }))!;
      found.push(`${state}:${reindex.parse(payload).rev}`);
    }

    return found;
  }

  tryStart(id: string): Promise<Attempt | null> {
    return this.jobs.store.tryStart({ scope: '', id }, this.#executor.id);
  }

  /** Submits a job and starts it. */
  async running(rev: number, dedupe: DedupeOptions, options: Options = {}): Promise<Attempt> {
    return (await this.tryStart(await this.submit(rev, dedupe, options)))!;
  }

  async settle(settlement: Settlement): Promise<void> {
    await this.jobs.store.settle([settlement]);
  }
}

/** Defines the tests once for the memory store and once for each database. Each test gets an empty queue. */
export function forEachStore(define: (queue: () => Queue) => void): void {
  describeInMemory(() => {
    let queue: Queue;
    beforeEach(async () => void (queue = await Queue.of(logger => new MemoryJobs({ logger }))));
    define(() => queue);
  });

  forEachDriver(driver => {
    const on = useJobs(driver);
    let queue: Queue;
    beforeEach(async () => void (queue = await Queue.on(on.orm)));
    define(() => queue);
  });
}
