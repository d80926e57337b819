import { usageError } from '../../cli-error.ts';
import { confirm } from '../confirm.ts';
import { filterOptions } from '../../options/job-filter.ts';
import type { Command } from '../command.ts';
import { groupOption } from '../failure-group.ts';
import { impactOf, type Change } from './change.ts';
import { changeByIds } from './change-by-ids.ts';
import { changeMatching } from './change-matching.ts';

/** Creates a command that takes ids or the filters of `list`, so it can act on exactly what `list` shows. */
export function commandFor(change: Change): Command {
  const { name, summary, options, examples } = change;

  return {
    name,
    args: '[ID…]',
    summary,
    options: { ...filterOptions, ...options },
    examples,
    isReadOnly: false,
    run: async invocation => {
      const isFiltered = Object.keys({ ...filterOptions, ...groupOption }).some(
        option => invocation.values.has(option) && option !== 'scope',
      );
      if (invocation.values.has('redo') && invocation.args.length !== 1) {
        throw usageError('--redo requires exactly one job ID, for example: resurrect order-77 --redo labels');
      }
      if (invocation.args.length > 0) {
        if (isFiltered) {
          throw usageError('Specify job IDs or filters, not both.');
        }
        return changeByIds(invocation, change, () => confirm(invocation, impactOf(change, invocation.args.length > 1)));
      }
      if (!isFiltered && !invocation.values.has('scope')) {
        throw usageError(`Specify job IDs or the filters of \`list\`, for example: ${examples.at(-1)}`);
      }

      return changeMatching(invocation, change, () => confirm(invocation, impactOf(change, true)));
    },
  };
}
