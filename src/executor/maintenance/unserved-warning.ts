import { microsOfMs, type Micros } from '../../core/basics/time.ts';
import type { Clock } from '../../core/basics/clock.ts';
import type { Logger } from '../../core/basics/logger.ts';
import type { JobQueries } from '../../core/contracts/job-queries.ts';
import { unservedJobs, type UnknownJobs } from '../../core/contracts/unserved-jobs.ts';

interface Parts {
  /** One without reads for people is not asked. */
  readonly store: Partial<JobQueries>;
  readonly clock: Clock;
  readonly logger: Logger;
  /** How long other executors have to start, or to be replaced. */
  readonly patienceMs: number;
}

/** A store that lists no lanes counts all that is queued. */
const restMs = 3_600_000;
const maxNamed = 3;

/**
 * Warns of queued jobs that no active executor serves, once for each definition: otherwise a forgotten handler and a
 * misspelt queue look like jobs that do nothing.
 */
export class UnservedWarning {
  readonly #parts: Parts;
  readonly #suspected = new Set<string>();
  readonly #warned = new Set<string>();
  #looksAt: Micros;

  constructor(parts: Parts) {
    this.#parts = parts;
    this.#looksAt = this.#soon();
  }

  /** Has it look soon: there are new jobs that this executor doesn't serve. */
  suspect(jobs: ReadonlyArray<Pick<UnknownJobs, 'name' | 'version'>>): void {
    const fresh = jobs.map(keyOf).filter(key => !this.#suspected.has(key));
    if (fresh.length > 0) {
      fresh.forEach(key => this.#suspected.add(key));
      this.#looksAt = Math.min(this.#looksAt, this.#soon());
    }
  }

  async run(): Promise<void> {
    const { store, clock } = this.#parts;
    const now = clock.now();
    if (now < this.#looksAt || !hasQueries(store)) {
      return;
    }

    this.#looksAt = now + microsOfMs(restMs);
    // An idle executor asks no more than this.
    if ((await store.lanes?.())?.lanes.length === 0) {
      return;
    }

    const jobs = (await unservedJobs(store)).filter(each => !this.#warned.has(keyOf(each)));
    if (jobs.length > 0) {
      jobs.forEach(each => this.#warned.add(keyOf(each)));
      this.#warn(jobs);
    }
  }

  #warn(jobs: readonly UnknownJobs[]): void {
    const named = jobs.slice(0, maxNamed).map(({ name, version, queue }) => {
      return `"${name}" (version ${version}) in queue "${queue}"`;
    });
    this.#parts.logger.warn(
      { event: 'jobs_unserved', jobs: jobs.slice(0, 100) },
      'no executor handles these queued jobs: ' +
        `${named.join(', ')}${jobs.length > maxNamed ? ' and others' : ''}. Add their handlers to an executor, ` +
        'or their queues to its `queues`. `jobs.admin.unknown()` lists all of them',
    );
  }

  #soon(): Micros {
    return this.#parts.clock.now() + microsOfMs(this.#parts.patienceMs);
  }
}

function hasQueries(store: Partial<JobQueries>): store is JobQueries {
  return store.counts !== undefined && store.executors !== undefined;
}

/** As JSON, so that no name and version run together. */
function keyOf({ name, version }: Pick<UnknownJobs, 'name' | 'version'>): string {
  return JSON.stringify([name, version]);
}
