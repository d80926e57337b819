import type { TurnOrders } from '../../core/contracts/limits.ts';
import { unlimitedKey } from '../../core/job/limit.ts';
import { byArrival, Turns } from '../../core/stores/limit-keys.ts';
import { groupBy } from '../tables/group-by.ts';
import type { StoredJob } from '../tables/stored-job.ts';

interface Level {
  readonly turns: Turns;
  readonly jobs: Iterator<StoredJob, undefined>;
  readonly served: string[];
}

/** Lets the keys of each queue and priority take turns, during one claim. */
export class KeyTurns {
  readonly #levels = new Map<string, Level>();

  /**
   * @param due jobs of definitions with `limit`, in claim order
   * @param stored the order of turns that earlier claims left
   * @param mayStart asked when a job's turn has come
   */
  constructor(due: readonly StoredJob[], stored: TurnOrders, mayStart: (job: StoredJob) => boolean) {
    for (const [id, jobs] of groupBy(due, levelOf)) {
      const turns = new Turns(stored, id);
      const byKey = groupBy(jobs, limitKeyOfJob);
      const arrived = [...byKey].map(([key, [first]]) => ({ key, dueAt: first!.nextRunAt })).sort(byArrival);
      const queues = turns.orderOf(arrived.map(({ key }) => key)).map(key => byKey.get(key)!.values());
      this.#levels.set(id, { turns, jobs: inTurns(queues, mayStart), served: [] });
    }
  }

  /** The job to start next in the queue and priority of the given one; undefined if none may start. */
  next(job: StoredJob): StoredJob | undefined {
    const { jobs, served } = this.#levels.get(levelOf(job))!;
    const next = jobs.next().value;
    if (next !== undefined) {
      served.push(limitKeyOfJob(next));
    }

    return next;
  }

  /** Moves the keys that were served to the end of their order. */
  save(): void {
    this.#levels.forEach(({ turns, served }) => turns.served(served));
  }
}

function* inTurns(
  queues: Array<IterableIterator<StoredJob>>,
  mayStart: (job: StoredJob) => boolean,
): Generator<StoredJob, undefined> {
  // The outer loop also visits what it appends, and the inner one continues where it stopped.
  for (const queue of queues) {
    for (const job of queue) {
      if (mayStart(job)) {
        queues.push(queue);
        yield job;
        break;
      }
    }
  }
}

function levelOf({ queue, priority }: StoredJob): string {
  return `${priority} ${queue}`;
}

function limitKeyOfJob({ limitKey = unlimitedKey }: StoredJob): string {
  return limitKey;
}
