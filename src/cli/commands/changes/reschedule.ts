import { usageError } from '../../cli-error.ts';
import { filterOptions } from '../../options/job-filter.ts';
import { parseTime } from '../../options/parse-time.ts';
import { formatTime } from '../../output/format-time.ts';
import type { Command } from '../command.ts';
import { confirm } from '../confirm.ts';
import { impactOf } from './change.ts';
import { changeByIds } from './change-by-ids.ts';

/** Takes only ids: `jobs.reschedule()` has no `onlyIf` with which to recheck a filter. */
export const reschedule: Command = {
  name: 'reschedule',
  args: 'ID…',
  summary: 'Changes when queued or awaiting jobs are due.',
  options: {
    at: { value: 'TIME', summary: 'The new time: 2h (from now), 13:40 (the next one) or 2026-12-24T09:00.' },
    scope: filterOptions.scope!,
  },
  examples: ['reschedule order-77:reminder --at 2h', 'reschedule order-77:reminder --at 2026-12-24T09:00'],
  isReadOnly: false,
  run: async invocation => {
    const { args, values, terminal } = invocation;
    const time = values.text('at');
    if (args.length === 0 || time === undefined) {
      throw usageError(`Specify job IDs and --at, for example: ${reschedule.examples[0]}`);
    }
    const now = terminal.now();
    const at = parseTime('at', time, now);
    const resultTexts = {
      rescheduled: at.getTime() > now ? `✓ is rescheduled to ${formatTime(at, now)}` : '✓ is rescheduled to now',
      not_waiting: 'is running or has finished',
      not_found: 'was not found',
    };

    return changeByIds(
      invocation,
      { changeOne: (jobs, id, { actor }) => jobs.reschedule(id, at, { actor }), resultTexts },
      () => confirm(invocation, impactOf({}, args.length > 1)),
    );
  },
};
