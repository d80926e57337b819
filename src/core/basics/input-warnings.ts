import { isPadded } from '../input/invisible-characters.ts';
import { scheduleAmbiguities } from '../input/schedule-advice.ts';
import { describeKey, shown } from './errors.ts';
import type { JobKey } from './job-key.ts';
import type { Logger } from './logger.ts';

/** Warns of schedules that probably fire at unintended times. They are valid, so an application may rely on them. */
export function warnOfAmbiguousSchedules(
  logger: Logger,
  schedules: ReadonlyArray<JobKey & { readonly cron: string; readonly timeZone: string }>,
): void {
  for (const { scope, id, cron, timeZone } of schedules) {
    for (const ambiguity of scheduleAmbiguities({ cron, timeZone })) {
      logger.warn(
        { event: 'schedule_ambiguous', scope, id, cron, timeZone },
        `recurring job ${describeKey({ scope, id })} may run at unintended times. ${ambiguity}`,
      );
    }
  }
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
