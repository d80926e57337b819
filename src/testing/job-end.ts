import { whyWaiting } from '../admin/monitoring/why-waiting.ts';
import { microsOf, soonest, type Micros, type SettableClock } from '../core/basics/clock.ts';
import { describeKey, InvalidOptionError, JobsError } from '../core/basics/errors.ts';
import { keyText, type JobKey } from '../core/basics/job-key.ts';
import type { TestStores } from '../core/contracts/test-bench.ts';
import type { JobSnapshot } from '../core/job/snapshot.ts';
import { activeStates, isFinished } from '../core/job/states.ts';
import type { HandlerList } from '../executor/attempts/handler-list.ts';

/** An unrelated job that keeps enqueueing itself would otherwise use up the drain's `limit` during one long sleep. */
const maxOtherStops = 100;
/** How many of a batch's unfinished members are asked whether they can still run. */
const maxMembers = 1000;

/** When a job can go on, or why it never will. */
type Outlook = Micros | string;

/** Implements `runToEnd()`: moves the clock towards the end of one job. */
export class JobEnd {
  readonly #key: JobKey;
  readonly #clock: SettableClock;
  #otherStops = 0;
  #job: JobSnapshot | undefined;

  constructor(job: string | JobKey, clock: SettableClock) {
    const { scope, id } = typeof job === 'string' ? { scope: '', id: job } : (job ?? {});
    if (typeof scope !== 'string' || typeof id !== 'string') {
      throw new InvalidOptionError('job', 'be an id, or an object with `scope` and `id` such as a job', job);
    }

    this.#key = { scope, id };
    this.#clock = clock;
  }

  /** The job as it was last read. */
  get job(): JobSnapshot {
    return this.#job!;
  }

  /** Reads the job. @throws JobBlockedError if it doesn't exist */
  async isReached(stores: TestStores): Promise<boolean> {
    const job = await stores.store().get(this.#key);
    if (job === null && this.#job === undefined) {
      throw new JobBlockedError(
        this.#key,
        "It does not exist. Check its id and scope, and whether `keep: 'nothing'` has deleted it.",
      );
    }

    // `keep: 'nothing'` deletes a job when it succeeds.
    this.#job = job ?? Object.freeze({ ...this.#job!, state: 'succeeded' });
    return isFinished(this.#job.state);
  }

  /**
   * Moves the clock to the job's next event. It stops earlier for another job, which may send the awaited signal.
   *
   * @throws JobBlockedError if time alone can't help
   */
  async approach(stores: TestStores, handlers: HandlerList<unknown>, nextDueAt: Micros | null): Promise<void> {
    const outlook = await this.#outlookOf(this.#key, stores, handlers, new Set());
    if (typeof outlook === 'string') {
      throw new JobBlockedError(this.#key, outlook);
    }

    const next = nextDueAt !== null && nextDueAt > this.#clock.now() ? soonest([nextDueAt, outlook])! : outlook;
    const isOwn = next >= outlook - 999;
    this.#clock.set(isOwn || this.#otherStops++ < maxOtherStops ? next : outlook);
  }

  async #outlookOf(
    key: JobKey,
    stores: TestStores,
    handlers: HandlerList<unknown>,
    path: Set<string>,
  ): Promise<Outlook> {
    const jobs = stores.store();
    const job = await jobs.get(key);
    const why = await whyWaiting({ jobs, queues: stores.queues, limits: stores.limits }, key, this.#clock);
    const blocked = (text: string) => (path.size === 0 ? text : `It waits for job ${describeKey(key)}. ${text}`);
    if (job === null || isFinished(job.state) || path.has(keyText(key))) return blocked(why.text);
    if (!handlers.has(job)) return blocked(`\`handlers\` has no handler for ${job.name}@${job.version}.`);

    const at = (date: Date): Outlook => {
      // A date has lost the microseconds of its time.
      const time = microsOf(date) + 999;
      return time > this.#clock.now() ? time : blocked(why.text);
    };
    const firstOf = async (keys: readonly JobKey[]): Promise<Outlook | undefined> => {
      let outlook: Outlook | undefined;
      for (const other of keys) {
        outlook = await this.#outlookOf(other, stores, handlers, new Set(path).add(keyText(key)));
        if (typeof outlook !== 'string') break;
      }
      return outlook;
    };
    const inScope = (id: string) => ({ scope: key.scope, id });

    if (why.reason === 'parents') return (await firstOf(why.parents.map(({ id }) => inScope(id))))!;
    if (why.reason === 'dedupe') return (await firstOf([inScope(why.holderId)]))!;
    if (why.reason === 'key_ordered') return (await firstOf([why.holder]))!;
    if (why.reason === 'key_rate') return at(why.nextStartAt);
    if (why.reason === 'due_later' && why.problem !== undefined) return blocked(why.text);
    if (why.reason !== 'due_later' || why.step?.kind !== 'batch') return at(job.nextRunAt);

    const filter = { scope: key.scope, batchOf: key.id, states: activeStates };
    const members = await jobs.list(filter, { after: null, limit: maxMembers });
    const outlook = (await firstOf(members.map(member => member.job).reverse())) ?? Infinity;
    return typeof outlook === 'string' ? outlook : Math.min(outlook, microsOf(why.dueAt) + 999);
  }
}

/** The job of `runToEnd()` can't finish, however far the clock moves. */
export class JobBlockedError extends JobsError {
  readonly code = 'JOB_BLOCKED';
  readonly key: JobKey;

  constructor(key: JobKey, reason: string) {
    super(`Job ${describeKey(key)} can't run to its end. ${reason}`);
    this.key = key;
  }
}
