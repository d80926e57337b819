import { InvalidOptionError } from '../basics/errors.ts';
import type { RecurringJob, RecurringStore } from '../contracts/recurring-store.ts';
import type { Store } from '../contracts/store.ts';
import { isPadded } from '../input/invisible-characters.ts';
import { scheduleAmbiguities } from '../input/schedule-advice.ts';
import { jobStates } from '../job/states.ts';

/**
 * Refuses a cron expression or time zone that probably means other times, unless the stored schedule has it already:
 * an application may rely on those times.
 *
 * @throws InvalidOptionError
 */
export async function refuseAmbiguousSchedules(
  store: Pick<RecurringStore, 'getRecurring'>,
  schedules: ReadonlyArray<Pick<RecurringJob, 'scope' | 'id' | 'cron' | 'timeZone'>>,
): Promise<void> {
  for (const schedule of schedules) {
    for (const { option, reading } of scheduleAmbiguities(schedule)) {
      if ((await store.getRecurring(schedule))?.[option] !== schedule[option]) {
        const message = `Invalid option: \`${option}\` of the recurring job "${schedule.id}" is ambiguous. ${reading}`;
        throw new InvalidOptionError(option, 'be unambiguous', schedule[option], { message });
      }
    }
  }
}

/**
 * Refuses a name that looks like a badly split list, unless a stored job or schedule has it or `isInUse` says so. It isn't trimmed
 * or split, because a queue may have exactly that name.
 *
 * @throws InvalidOptionError
 */
export async function refuseAmbiguousQueue(
  { jobs, recurring }: { readonly jobs: Store; readonly recurring: RecurringStore },
  option: string,
  queue: string,
  isInUse: () => boolean | Promise<boolean>,
): Promise<void> {
  const problem = queueProblem(queue);
  if (problem === null || (await isInUse())) {
    return;
  }

  // Each state has its own index, whereas a query for all of them scans the whole table.
  for (const state of jobStates) {
    if ((await jobs.counts({ queues: [queue], states: [state] })).length > 0) return;
  }
  for (let page = await recurring.pageOfRecurring(null, 200); page.length > 0;) {
    if (page.some(({ template }) => template.queue === queue)) return;
    page = await recurring.pageOfRecurring(page.at(-1)!, 200);
  }
  const advice = `No job is in that queue, and names are matched exactly, ${problem}`;
  throw new InvalidOptionError(option, 'name a queue unambiguously', queue, { advice });
}

function queueProblem(queue: string): string | null {
  if (isPadded(queue)) {
    return 'including a space or invisible character at the start or end. Trim the name.';
  }
  if (/^["']|["']$/.test(queue)) {
    return 'including quotation marks. Remove them.';
  }

  return /[,*]/.test(queue) ? 'not as a list or a pattern. Name each queue separately.' : null;
}
