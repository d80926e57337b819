import { InvalidOptionError } from '../core/basics/errors.ts';
import { checkKnown } from '../core/basics/known-options.ts';
import { checkedInteger, checkedText } from '../core/job/option-checks.ts';
import type { JobCount } from '../core/contracts/job-queries.ts';
import { activeStates } from '../core/job/states.ts';
import { refuseAmbiguousQueue } from '../core/rules/ambiguous-input.ts';
import { summed } from './jobs/job-lists.ts';
import type { QueueSettings, QueueStore } from '../core/contracts/queue-store.ts';
import type { WithStores } from './with-stores.ts';
import type { Store } from '../core/contracts/store.ts';
import { type ActorOption, checkedActor } from './actor.ts';

/** The number of unfinished jobs in a queue, by state. If all are 0, check the queue name for a typo. */
export interface QueueLoad {
  readonly awaiting: number;
  readonly queued: number;
  readonly running: number;
}

/**
 * Pauses queues and sets their concurrency limits, across all executors and scopes. A change applies to claims that
 * begin afterwards. `pause`, `resume` and `limit` return the queue's job counts, in a type that is also assignable to
 * `void`. The jobs are counted after the change is committed, so that a slow count can't delay or prevent a pause. A
 * call that rejects may therefore have taken effect; it is safe to repeat.
 *
 * A name that looks like a list, such as `'mail,billing'`, throws `InvalidOptionError` unless that queue is in use.
 */
export interface QueueControl {
  /**
   * No more jobs of the queue are claimed. Running jobs continue, and a claim that is under way still starts its jobs,
   * so handlers can begin shortly after this resolves.
   */
  pause(name: string, options?: ActorOption): Promise<QueueLoad & void>;
  /** Resumes a paused queue. */
  resume(name: string, options?: ActorOption): Promise<QueueLoad & void>;
  /** Sets the queue's concurrency limit across all executors; null removes it. */
  limit(name: string, maxRunning: number | null, options?: ActorOption): Promise<QueueLoad & void>;
  /** Lists the queues that have ever been paused or given a concurrency limit. */
  list(): Promise<QueueSettings[]>;
}

export function queueControlOf(withStores: WithStores): QueueControl {
  const change = (operation: string, name: string, set: (queues: QueueStore) => Promise<void>) => {
    return withStores(`queues.${operation}()`, async ({ queues, jobs, recurring }) => {
      checkedText('name', name);
      await refuseAmbiguousQueue({ jobs, recurring }, 'name', name, () => isRestricted(queues, name));
      await set(queues);

      return loadOf(jobs, name);
    });
  };

  return Object.freeze({
    pause: (name: string, options?: ActorOption) => {
      return change('pause', name, queues => queues.setQueuePaused(name, true, actorOf(options)));
    },
    resume: (name: string, options?: ActorOption) => {
      return change('resume', name, queues => queues.setQueuePaused(name, false, actorOf(options)));
    },
    limit: (name: string, maxRunning: number | null, options?: ActorOption) => {
      return change('limit', name, queues => queues.setQueueLimit(name, checkedLimit(maxRunning), actorOf(options)));
    },
    list: () => withStores('queues.list()', ({ queues }) => queues.queueSettings()),
  });
}

/** A row with the defaults doesn't count, because an earlier mistyped pause and resume leave one. */
async function isRestricted(queues: QueueStore, queue: string): Promise<boolean> {
  const settings = (await queues.queueSettings()).find(({ name }) => name === queue);
  return settings !== undefined && (settings.isPaused || settings.maxRunning !== null);
}

/** Counts one state at a time: each has its own index, whereas a query for all of them scans the whole table. */
async function loadOf(jobs: Store, queue: string): Promise<QueueLoad & void> {
  const counts: JobCount[] = [];
  for (const state of activeStates) {
    counts.push(...(await jobs.counts({ queues: [queue], states: [state] })));
  }

  const { awaiting, queued, running } = summed(counts).byState;
  return Object.freeze({ awaiting, queued, running }) as QueueLoad & void;
}

function actorOf(options: ActorOption = {}): string | null {
  return checkedActor(checkKnown(options, ['actor']).actor);
}

function checkedLimit(maxRunning: number | null): number | null {
  if (maxRunning === 0) {
    throw new InvalidOptionError(
      'maxRunning',
      'be positive, or null for no limit (to run no jobs, pause the queue)',
      0,
    );
  }

  return maxRunning === null ? null : checkedInteger('maxRunning', maxRunning, 1, 2_147_483_647);
}
