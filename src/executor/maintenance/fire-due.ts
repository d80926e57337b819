import type { Clock, Micros } from '../../core/basics/clock.ts';
import type { EventStream } from '../../core/events/event-stream.ts';
import { nextTurn } from '../../core/loops/waiting.ts';
import type { FireAnswer, Firing, RecurringJob, RecurringStore } from '../../core/contracts/recurring-store.ts';
import { refuseUnreadable } from '../../core/job/stored-fields.ts';
import { FiringPass } from './firing-pass.ts';

/** The maximum number of jobs created per transaction. On SQLite, the transaction blocks the process. */
const jobsPerTransaction = 250;
/** How many cron expressions are evaluated before yielding to the event loop. */
const plansPerTurn = 10;

export interface FiringParts {
  readonly store: Pick<RecurringStore, 'dueRecurring' | 'fire' | 'fireAll'>;
  readonly clock: Clock;
  readonly events: Pick<EventStream, 'emit'>;
}

export interface Fired {
  /** When the next recurring job is due, ignoring those that failed to fire. May be now; null if there is none. */
  readonly nextFireAt: Micros | null;
  /** The errors of the recurring jobs that failed to fire. These are still due. */
  readonly errors: readonly unknown[];
}

/** A due recurring job and its planned firing: the occurrences to create jobs for, and its next due time. */
interface Due {
  readonly job: RecurringJob;
  readonly firing: Firing;
}

/**
 * Fires the next batch of due recurring jobs, many per transaction. A failure of one doesn't block the others.
 *
 * @param pass remembers the recurring jobs already tried. Reuse it while the result's `nextFireAt` isn't in the future
 */
export async function fireDue(
  parts: FiringParts,
  stopping?: AbortSignal,
  pass: FiringPass = new FiringPass(),
): Promise<Fired> {
  const { due, nextFireAt } = await pass.nextBatch(parts.store, parts.clock);
  const plans = await planned(parts, pass, due);
  const { fresh, probes, postponed } = pass.refused.partition(plans);
  const fire = (some: readonly Due[]) => fireGroups(parts, pass, some, stopping);

  const fired = [...(await fire(fresh)), ...(await fire(probes))];
  if (probes.some(({ job }) => !pass.refused.has(job))) {
    fired.push(...(await fire(postponed)));
  }

  const refused = plans.filter(({ job }) => pass.refused.has(job));
  refused.forEach(({ job }) => pass.skip(job));

  return {
    nextFireAt: soonest([nextFireAt, ...fired.map(({ next }) => next)]),
    errors: refused.map(({ job }) => pass.refused.errorOf(job)),
  };
}

/** @returns the firings that didn't fail, including those that the store declined */
async function fireGroups(
  parts: FiringParts,
  pass: FiringPass,
  due: readonly Due[],
  stopping: AbortSignal | undefined,
): Promise<Firing[]> {
  const fired: Firing[] = [];

  for (const group of groupsOf(due, parts.store.fireAll === undefined)) {
    if (stopping?.aborted) {
      break;
    }

    const firings = group.map(({ firing }) => firing);
    for (const [index, answer] of (await answersTo(parts.store, firings)).entries()) {
      const { job, firing } = group[index]!;
      if ('error' in answer) {
        pass.refused.add(job, answer.error);
      } else {
        pass.refused.delete(job);
        fired.push(firing);
        if (answer.won) {
          emitFired(parts, firing, answer);
        } else {
          pass.lose(job);
        }
      }
    }
  }

  return fired;
}

/** Plans the firings. Skips unreadable jobs: another process may know the time zone, or run a newer version. */
async function planned({ clock, events }: FiringParts, pass: FiringPass, due: readonly RecurringJob[]): Promise<Due[]> {
  const plans: Due[] = [];

  for (const [index, job] of due.entries()) {
    if (index % plansPerTurn === plansPerTurn - 1) {
      await nextTurn();
    }

    const { scope, id, missed, nextFireAt, lastFireAt } = job;
    const expected = nextFireAt!;
    try {
      refuseUnreadable(job);
      const { fire, next } = pass.scheduleOf(job).plan(expected, clock.now(), missed, pass.since, lastFireAt);
      plans.push({ job, firing: { key: { scope, id }, expected, next, occurrences: fire } });
    } catch (error) {
      if (pass.skipBroken(job)) {
        events.emit({ event: 'schedule_broken', scope, id, error });
      }
    }
  }

  return plans;
}

function* groupsOf(due: readonly Due[], isOneByOne: boolean): Generator<Due[]> {
  let group: Due[] = [];
  let jobs = 0;

  for (const one of due) {
    const { length } = one.firing.occurrences;
    if (group.length > 0 && (isOneByOne || jobs + length > jobsPerTransaction)) {
      yield group;
      group = [];
      jobs = 0;
    }
    group.push(one);
    jobs += length;
  }

  if (group.length > 0) {
    yield group;
  }
}

/** Stores the firings. If a batch fails, bisects it to isolate the failing ones. */
async function answersTo(
  store: FiringParts['store'],
  firings: readonly Firing[],
): Promise<Array<FireAnswer | { readonly error: unknown }>> {
  try {
    return firings.length === 1 ? [await store.fire(firings[0]!)] : await store.fireAll!(firings);
  } catch (error) {
    if (firings.length === 1) {
      return [{ error }];
    }

    const half = Math.ceil(firings.length / 2);
    const answers = [
      ...(await answersTo(store, firings.slice(0, half))),
      ...(await answersTo(store, firings.slice(half))),
    ];
    // In an outer transaction, every statement fails after the first error, so report that error as the cause.
    return answers.every(answer => 'error' in answer) ? answers.map(() => ({ error })) : answers;
  }
}

function emitFired({ events }: FiringParts, { key, occurrences }: Firing, { created }: FireAnswer): void {
  events.emit({ event: 'recurring_fired', ...key, created, skipped: occurrences.length - created });
}

function soonest(times: ReadonlyArray<Micros | null>): Micros | null {
  const known = times.filter(time => time !== null);

  return known.length === 0 ? null : Math.min(...known);
}
