import { defineJob, defineWorkflow, StepFailedError, type JobOf, type Submission } from '../../../src/index.ts';
import { Note } from '../../executor/support/note.entity.ts';
import {
  batchOf,
  isWork,
  type Point,
  type TreeJob,
  type TreePart,
  type Wait,
  type Work,
} from './random-workflow-tree.ts';
import type { Em } from './support.ts';
import { planned } from './workflow-model.ts';

/** Every payload is the path of a `TreeJob`. */
export const undo = defineJob<string>()({ name: 'tree.undo', maxAttempts: 1 });
const retries = { maxAttempts: 20, retry: { base: '1s', factor: 1, jitter: 0 } } as const;
const options = { ...retries, steps: ['work', 'nap', 'batch'], signals: { go: true }, onCancel: undo } as const;
const workflow = defineWorkflow<string>()({ ...options, name: 'tree.workflow' });
export const definitions = {
  workflow,
  plain: defineJob<string>()({ ...retries, name: 'tree.plain' }) as unknown as typeof workflow,
};

/** A note that exists from the start, so that a second one fails a commit. */
export const takenNote = 'taken';

type Running = JobOf<typeof workflow, Em>;

/** One call to another system. Its value is also the id of its note. */
export interface Call {
  readonly job: TreeJob;
  readonly work: Work;
  readonly value: string;
  /** The position in `TreeRun.trace` at which it has had its effect. */
  readonly time: number;
  readonly failsCommit: boolean;
  hasReturned: boolean;
}

interface Surroundings {
  readonly hasEntities: boolean;
  idOf(job: TreeJob): string;
  reach(point: Point): Promise<void>;
  pause(job: TreeJob): Promise<void>;
}

/** The handlers of a `RandomTree`, and what they have done. */
export class TreeRun {
  readonly trace: string[] = [];
  readonly calls: Call[] = [];
  /** A unit for each run of its callback, also if that threw before its call. */
  readonly begun: Work[] = [];
  /** The jobs whose handler has been called. */
  readonly started = new Set<TreeJob>();
  /** The wait or failure that each job has met last in its latest attempt. */
  readonly waiting = new Map<TreeJob, Work | Wait>();
  readonly #world: Surroundings;

  constructor(world: Surroundings) {
    this.#world = world;
  }

  submissionOf(job: TreeJob): Submission {
    return definitions[job.mode].create(job.path, { id: this.#world.idOf(job) });
  }

  async handle(job: TreeJob, running: Running): Promise<void> {
    this.trace.push(`${job.path} starts attempt ${running.attempt}`);
    this.started.add(job);
    this.waiting.delete(job);
    await this.#sequence(job, running, job.parts);
  }

  async #sequence(job: TreeJob, running: Running, parts: readonly TreePart[]): Promise<void> {
    for (const part of parts) {
      if (part.kind === 'parallel') {
        await running.parallel(part.branches.map(branch => () => this.#sequence(job, running, branch)));
        continue;
      }

      const unit = part.kind === 'iterate' ? part.pages[0]! : part;
      await this.#world.reach({ job, at: 'before', unit });
      if (part.kind === 'iterate') await this.#iterate(job, running, part.pages);
      else if (isWork(part)) await this.#step(job, running, part).catch(ignoreFinalFailure);
      else await this.#wait(job, running, part);
      await this.#world.reach({ job, at: 'after', unit });
    }
  }

  async #iterate(job: TreeJob, running: Running, pages: readonly Work[]): Promise<void> {
    await running.iterate(pages[0]!.name, 0, async (em, page) => {
      await this.#callback(job, running, pages[page]!, em);
      return page + 1 < pages.length ? page + 1 : null;
    });
  }

  async #step(job: TreeJob, running: Running, work: Work): Promise<unknown> {
    const own = work.hasOwnAttempts ? { maxAttempts: 2 } : undefined;
    const callback = (em?: Em) => this.#callback(job, running, work, em);

    if (work.kind === 'step') return running.step(work.name, () => callback(), own);
    if (work.kind === 'transactionalStep') return running.transactionalStep(work.name, callback, own);
    return work.kind === 'handler' ? callback() : running.transactional(async em => void (await callback(em)));
  }

  async #wait(job: TreeJob, running: Running, wait: Wait): Promise<void> {
    const { kind, name } = wait;
    this.waiting.set(job, wait);
    if (kind === 'sleep') await running.sleep(name as 'nap', '5s');
    else if (kind === 'waitForSignal') await running.waitForSignal(name as 'go', { timeout: '5s' });
    else await running.waitForBatch(name as 'batch', { timeout: '1d' });
    this.waiting.delete(job);
  }

  async #callback(job: TreeJob, running: Running, work: Work, transaction?: Em): Promise<string> {
    const { name, failure, members } = work;
    const run = this.begun.filter(each => each === work).length + 1;
    this.begun.push(work);
    this.trace.push(`${job.path} begins ${name}`);
    const throws = failure === 'always' || (failure === 'throw' && run === 1);
    const failsCommit = failure === 'commit' && run === 1 && this.#world.hasEntities;
    if (throws || failsCommit) this.waiting.set(job, work);
    if (throws) throw new Error(planned);

    const signal = work.signal === 'ignores' ? null : running.signal;
    await this.#world.reach({ job, at: 'inside', unit: work });
    if (transaction === undefined) await this.#world.pause(job);

    const value = `${name}/${run}`;
    const call = {
      job,
      work,
      value,
      time: this.trace.push(`${job.path} calls ${value}`),
      failsCommit,
      hasReturned: false,
    };
    this.calls.push(call);
    if (work.changesEntity && this.#world.hasEntities) {
      const id = failsCommit ? takenNote : value;
      (transaction ?? running.em).persist(Object.assign(new Note(), { id, text: job.path }));
    }
    if (members.length > 0) {
      await running.stageBatch(
        transaction!,
        batchOf(work),
        members.map(member => this.submissionOf(member)),
      );
    }
    if (work.signal === 'throws') signal!.throwIfAborted();

    call.hasReturned = true;
    return value;
  }
}

function ignoreFinalFailure(error: unknown): void {
  if (!(error instanceof StepFailedError)) throw error;
}
