import { msBetween, type Clock, type Micros } from '../../core/basics/clock.ts';
import type { Logger } from '../../core/basics/logger.ts';
import type { Attempt } from '../../core/contracts/attempt.ts';
import type { ExpiredJob, ExpiringStore, LaneExpiry } from '../../core/contracts/expiry.ts';
import type { EventStream } from '../../core/events/event-stream.ts';
import type { Expiry } from '../../core/job/expiry.ts';

type Lane = LaneExpiry['lane'];

interface LateJobsParts {
  readonly store: ExpiringStore;
  readonly executorId: () => string;
  /** Called for each job that has expired. */
  readonly onExpired: (lane: Lane) => void;
  readonly events: Pick<EventStream, 'emit'>;
  readonly clock: Clock;
  readonly logger: Logger;
}

const pageSize = 500;
const logEvery: Micros = 60_000_000;

/**
 * Clears the backlog behind a job that was claimed too late (`expiresAfter`), and reports expired jobs. Under a small
 * limit, claims alone would expire one job at a time, and the fresh jobs behind the backlog would become late too.
 */
export class LateJobs {
  readonly #parts: LateJobsParts;
  /** The lanes that may have more late jobs, in the order of their turns. */
  readonly #lanes = new Map<string, Pick<LaneExpiry, 'lane' | 'expiry'>>();
  readonly #loggedAt = new Map<string, Micros>();

  constructor(parts: LateJobsParts) {
    this.#parts = parts;
  }

  get mayHaveBacklog(): boolean {
    return this.#lanes.size > 0;
  }

  /** Call for each attempt that was claimed too late. */
  found({ queue, name, version, priority }: Attempt, expiry: Expiry): void {
    const lane = { queue, name, version, priority };
    this.#lanes.set(JSON.stringify(lane), { lane, expiry });
  }

  /**
   * Expires one page of one lane, so that claims of other jobs continue in between. If the lane has more late jobs, a
   * claim finds the next. Never rejects. If the response to the commit is lost, the page has expired without events or
   * statistics, but with its failure jobs.
   */
  async expirePage(): Promise<void> {
    const { store, executorId, logger } = this.#parts;
    const [key, { lane, expiry }] = this.#lanes.entries().next().value!;
    this.#lanes.delete(key);

    try {
      const jobs = await store.expireLane({ executorId: executorId(), lane, expiry, limit: pageSize });
      jobs.forEach(job => this.report(lane, job));
    } catch (error) {
      if (this.#mayLog('expiry_failed', lane)) {
        logger.error(
          { event: 'expiry_failed', queue: lane.queue, name: lane.name, version: lane.version, error },
          'could not expire a backlog of late jobs; they still expire as they are claimed',
        );
      }
    }
  }

  /** Call when a job's expiry is stored. */
  report(lane: Lane, { scope, id, dueAt }: ExpiredJob): void {
    const { onExpired, events, clock, logger } = this.#parts;
    const { queue, name, version } = lane;
    const waitMs = msBetween(dueAt, clock.now());
    const event = { event: 'job_expired', scope, id, name, version, queue, waitMs } as const;

    onExpired(lane);
    if (this.#mayLog(event.event, lane)) {
      logger.warn(
        { ...event },
        "a job failed because it didn't start within `expiresAfter`; logged once a minute for each definition",
      );
    }
    events.emit(event);
  }

  #mayLog(event: string, { name, version }: Lane): boolean {
    const key = `${event}\0${name}\0${version}`;
    const now = this.#parts.clock.now();
    if (Math.abs(now - (this.#loggedAt.get(key) ?? -Infinity)) < logEvery) {
      return false;
    }

    this.#loggedAt.set(key, now);
    return true;
  }
}
