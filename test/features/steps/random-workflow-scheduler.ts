import { randomUUID } from 'node:crypto';
import { testBench } from '../../../src/core/contracts/test-bench.ts';
import { HandlerList } from '../../../src/executor/attempts/handler-list.ts';
import type { Jobs, JobSnapshot, RegisteredHandler } from '../../../src/index.ts';
import { runAttempts } from '../../../src/testing/run-attempt.ts';
import { latch, turns } from '../../executor/support/latch.ts';
import type { ManualClock } from '../../support/builders.ts';
import type { Random } from '../../support/property.ts';
import type { Em } from './support.ts';

interface Parts {
  readonly jobs: Jobs<Em>;
  readonly clock: ManualClock;
  readonly random: Random;
  readonly handlers: Array<RegisteredHandler<Em>>;
  /** Whether an attempt hears of a cancel at once. If not, it learns of it from its next write. */
  readonly isNotified: boolean;
  /** Called for each queued job before each choice. @returns whether it has changed a job */
  readonly onQueued: (job: JobSnapshot) => Promise<boolean>;
}

const tickMs = 6000;
/** Together they stay below the five minutes after which a cancel job stops waiting for members. */
const maxTicks = 10;

/** Interleaves jobs in a seeded order: it starts a due job, resumes a paused callback or advances the clock. */
export class Scheduler {
  /** What the attempts have thrown. */
  readonly errors: unknown[] = [];
  readonly #parts: Parts;
  /** Each resolves when its task has ended or has paused. */
  readonly #tasks = new Map<string, ReturnType<typeof latch<void>>>();
  readonly #paused: Array<{ readonly task: string; readonly resume: () => void }> = [];
  #ticks = 0;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  /** Resolves when the task has ended or has paused. */
  start(task: string, work: () => Promise<unknown>): Promise<void> {
    const rest = latch();
    this.#tasks.set(task, rest);
    void work()
      .catch((error: unknown) => this.errors.push(error))
      .then(() => (this.#tasks.get(task)!.open(), this.#tasks.delete(task)));

    return rest.opened;
  }

  /** Lets other tasks run. Never call it in a transaction, which may hold the only connection. */
  pause(task: string): Promise<void> {
    return new Promise(resume => {
      this.#paused.push({ task, resume });
      this.#tasks.get(task)!.open();
    });
  }

  /** Runs until no job is active. @returns false if that never happens */
  async run(): Promise<boolean> {
    const { jobs, clock, random, onQueued } = this.#parts;
    const attempt = await this.#runner();

    for (let left = 500; left > 0; left--) {
      // Lets the other branches of a paused attempt reach their callbacks.
      await turns(2);
      const isIdle = this.#tasks.size === 0;
      const listed = await jobs.store.list({ states: ['queued'] }, { after: null, limit: 100 });
      const queued = listed.map(({ job }) => job).sort((a, b) => (a.name + a.id < b.name + b.id ? -1 : 1));
      if (await this.#changesOne(queued, onQueued)) continue;
      if (isIdle && queued.length === 0) return true;

      const waitOf = ({ nextRunAt }: JobSnapshot) => nextRunAt.getTime() - clock.now() / 1000;
      const due = queued.filter(job => waitOf(job) <= 0 && !this.#tasks.has(job.id));
      const choices = [
        ...due.flatMap(({ id }) => Array.from({ length: 2 }, () => () => this.start(id, () => attempt(id)))),
        ...this.#paused.map((_, index) => () => this.#resume(index)),
      ];
      if (isIdle && due.length === 0) clock.advance(Math.ceil(Math.min(...queued.map(waitOf))) + 1);
      else if (choices.length === 0) await [...this.#tasks.values()][0]?.opened;
      else if (due.length < queued.length && this.#ticks < maxTicks && random.chance(0.2)) this.#tick();
      else await random.oneOf(choices)();
    }
    return false;
  }

  async #changesOne(queued: readonly JobSnapshot[], onQueued: Parts['onQueued']): Promise<boolean> {
    for (const job of queued) if (await onQueued(job)) return true;
    return false;
  }

  #tick(): void {
    this.#ticks++;
    this.#parts.clock.advance(tickMs);
  }

  async #resume(index: number): Promise<void> {
    const { task, resume } = this.#paused.splice(index, 1)[0]!;
    // Another paused branch may keep the attempt from coming any further.
    if (this.#paused.every(each => each.task !== task)) this.#tasks.set(task, latch());
    resume();
    await this.#tasks.get(task)!.opened;
  }

  async #runner(): Promise<(id: string) => Promise<void>> {
    const { jobs, handlers, isNotified } = this.#parts;
    const { store, [testBench]: bench } = jobs;
    const { clock, logger } = bench;
    const hear: typeof bench.hear = listener => bench.hear(hint => isNotified && listener(hint));
    const stage: typeof bench.stage = (em, submissions) => bench.stage(em, submissions);
    const list = new HandlerList<unknown>(handlers);
    const stores = { ...(await bench.place(undefined)), store: () => store };
    const executor = randomUUID();
    await store.register({ id: executor, name: 'scheduler', host: '', leaseUntil: null, metadata: {} });

    return async id => {
      const attempt = await store.tryStart({ scope: '', id }, executor);
      const ends = attempt ? await runAttempts([attempt], list, { clock, logger, hear, stage }, stores) : [];
      this.errors.push(...ends.flatMap(({ error }) => (error ? [error.error] : [])));
    };
  }
}
