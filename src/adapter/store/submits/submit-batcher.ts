import type { CreationClock } from '../../../core/basics/clock.ts';
import { dueLanesOf } from '../../../core/stores/due-lanes.ts';
import { nextTurn, flushMicrotasks } from '../../../core/loops/next-turn.ts';
import type { JobSnapshot, StageResult } from '../../../core/job/snapshot.ts';
import type { Submission } from '../../../core/job/submission.ts';
import { isRejectedByDatabase } from '../../sql/database-errors.ts';
import { dueHint, type Hints } from '../../../core/stores/notification-channel.ts';
import { chunksOf } from './inserts.ts';
import { newJobRow, rowKey, snapshotOfNew, type NewJobRow } from '../../sql/job-row.ts';
import type { Session } from '../../sql/session.ts';
import type { JobKeyRow } from '../../sql/dialect.ts';
import { insertNewJobs } from '../../sql/jobs.ts';

export interface SubmitBatcherDeps {
  /** Creates the session for one batch. */
  readonly session: () => Session;
  readonly creationClock: CreationClock;
  readonly hints: Pick<Hints, 'send'>;
  readonly emitStaged: (jobs: readonly JobSnapshot[]) => void;
  /** Submits one job without batching. */
  readonly alone: (submission: Submission) => Promise<StageResult>;
}

interface Entry {
  readonly submission: Submission;
  readonly row: NewJobRow;
  readonly answer: PromiseWithResolvers;
}

interface PromiseWithResolvers {
  readonly promise: Promise<StageResult>;
  readonly resolve: (result: StageResult | Promise<StageResult>) => void;
  readonly reject: (error: unknown) => void;
}

/** The longest that a batch waits for the previous one, so that a stalled batch doesn't block later ones. */
const patienceMs = 20;

/**
 * Batches concurrent submissions into one statement, so that ten requests cost one commit instead of ten. Only for
 * submissions with a newly generated id, which can't conflict with an existing row, so that one submission's lock wait
 * never delays the others. Each succeeds or fails independently: those that the statement didn't insert are resubmitted
 * individually.
 */
export class SubmitBatcher {
  readonly #deps: SubmitBatcherDeps;
  #due: Entry[] = [];
  #sending: Promise<void> | null = null;

  constructor(deps: SubmitBatcherDeps) {
    this.#deps = deps;
  }

  submit(submission: Submission): Promise<StageResult> {
    const { creationClock } = this.#deps;
    // Assign creation times in call order, regardless of batching.
    const times = { now: creationClock.now(), createdAt: creationClock.next() };
    const entry = { submission, row: newJobRow(submission, times, null), answer: withResolvers() };

    this.#due.push(entry);
    this.#sending ??= this.#sendAll();

    return entry.answer.promise;
  }

  async #sendAll(): Promise<void> {
    // Yield first, so that concurrent callers join the batch.
    await flushMicrotasks();
    for (;;) {
      const groups = [...chunksOf(this.#due)];
      this.#due = [];
      await within(patienceMs, Promise.all(groups.map(group => this.#send(group))));
      if (this.#due.length === 0) {
        break;
      }
      await nextTurn();
    }
    this.#sending = null;
  }

  async #send(group: readonly Entry[]): Promise<void> {
    try {
      const inserted = await this.#insert(group);
      if (inserted.size > 0) {
        const created = [...inserted.values()];
        this.#deps.emitStaged(created);
        this.#deps.hints.send(dueHint(dueLanesOf(created)));
      }
      group.forEach(entry => this.#answer(entry, inserted));
    } catch (error) {
      group.forEach(entry => this.#refuse(entry, group.length, error));
    }
  }

  async #insert(group: readonly Entry[]): Promise<Map<NewJobRow, JobSnapshot>> {
    // If a batch contains the same submission twice, the first is inserted and the second finds the existing job.
    const rows = new Map([...group].reverse().map(({ row }) => [rowKey(row), row]));
    const { tables, write } = this.#deps.session();
    const inserted = (await write(insertNewJobs(tables, [...rows.values()]))) as JobKeyRow[];

    return new Map(inserted.map(key => rows.get(rowKey(key))!).map(row => [row, snapshotOfNew(row)]));
  }

  #answer({ submission, row, answer }: Entry, inserted: ReadonlyMap<NewJobRow, JobSnapshot>): void {
    const job = inserted.get(row);
    answer.resolve(
      job === undefined ? this.#deps.alone(submission) : Object.freeze({ job, created: true, matched: 'none' }),
    );
  }

  #refuse({ submission, answer }: Entry, groupSize: number, error: unknown): void {
    if (groupSize > 1 && isRejectedByDatabase(error)) {
      answer.resolve(this.#deps.alone(submission));
    } else {
      answer.reject(error);
    }
  }
}

/** Resolves when `work` does, or after `ms`. */
function within(ms: number, work: Promise<unknown>): Promise<void> {
  return new Promise(resolve => {
    const timer = setTimeout(resolve, ms);
    void work.then(() => {
      clearTimeout(timer);
      resolve();
    });
  });
}

function withResolvers(): PromiseWithResolvers {
  let resolve!: PromiseWithResolvers['resolve'];
  let reject!: PromiseWithResolvers['reject'];
  const promise = new Promise<StageResult>((...functions) => ([resolve, reject] = functions));

  return { promise, resolve, reject };
}
