import { isPadded } from '../input/invisible-characters.ts';
import { scheduleAmbiguities } from '../input/schedule-advice.ts';
import { describeKey, shown } from './errors.ts';
import type { JobKey } from './job-key.ts';
import type { Logger } from './logger.ts';

interface GivenSchedule extends JobKey {
  readonly cron: string;
  readonly timeZone: string;
  readonly template: { readonly name: string; readonly keep?: string };
}

/** Warns of schedules that probably don't do what was meant. They are valid, so an application may rely on them. */
export function warnOfSchedules(logger: Logger, schedules: readonly GivenSchedule[]): void {
  for (const schedule of schedules) {
    warnOfAmbiguousTimes(logger, schedule);
    warnOfIgnoredKeep(logger, schedule);
  }
}

function warnOfAmbiguousTimes(logger: Logger, { scope, id, cron, timeZone }: GivenSchedule): void {
  for (const ambiguity of scheduleAmbiguities({ cron, timeZone })) {
    logger.warn(
      { event: 'schedule_ambiguous', scope, id, cron, timeZone },
      `recurring job ${describeKey({ scope, id })} may run at unintended times. ${ambiguity}`,
    );
  }
}

/** An application may have a schedule for each of its users, so each job name is reported once. */
const namesWithIgnoredKeep = new WeakMap<Logger, Set<string>>();

function warnOfIgnoredKeep(logger: Logger, { scope, id, template }: GivenSchedule): void {
  const { name, keep = 'everything' } = template;
  const warned = namesWithIgnoredKeep.get(logger) ?? new Set<string>();
  if (keep === 'everything' || warned.has(name)) {
    return;
  }

  namesWithIgnoredKeep.set(logger, warned.add(name));
  logger.warn(
    { event: 'keep_overridden', name, scope, id },
    `${name} has \`keep: '${keep}'\`, but the jobs of recurring job ${describeKey({ scope, id })} are kept with their ` +
      'payloads and attempts until their retention ends. To poll without leaving rows, let each job stage the next one. ' +
      "Otherwise remove `keep`, or pass `keep: 'everything'` when you create the schedule's job.",
  );
}

/** Warns of names that look like a badly split list. They aren't trimmed, because a queue may have exactly that name. */
export function warnOfAmbiguousQueues(logger: Logger, queues: readonly string[]): void {
  for (const queue of queues) {
    const problem = queueProblem(queue);
    if (problem !== null) {
      logger.warn({ event: 'queue_ambiguous', queue }, `the queue name ${shown(queue)} is matched exactly, ${problem}`);
    }
  }
}

function queueProblem(queue: string): string | null {
  if (isPadded(queue)) {
    return 'including the space or invisible character at its start or end. Trim the name.';
  }
  if (/^["']|["']$/.test(queue)) {
    return 'including its quotation marks. Remove them.';
  }

  return /[,*]/.test(queue) ? 'not as a list or a pattern. Name each queue separately.' : null;
}
