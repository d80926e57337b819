import { wrongUse } from '../../cli-error.ts';
import { confirm } from '../../guard/confirm.ts';
import { filterOptions } from '../../options/job-filter.ts';
import type { Command } from '../command.ts';
import { reachOf, type Change } from './change.ts';
import { changeByIds } from './change-by-ids.ts';
import { changeMatching } from './change-matching.ts';

/** Creates a command that takes ids or the filters of `list`, so it can act on exactly what `list` shows. */
export function commandFor(change: Change): Command {
  const { name, summary, options, examples } = change;

  return {
    name,
    words: '[ID…]',
    summary,
    options: { ...filterOptions, ...options },
    examples,
    isReadOnly: false,
    run: async call => {
      const isFiltered = Object.keys(filterOptions).some(option => call.given.has(option) && option !== 'scope');
      if (call.words.length > 0) {
        if (isFiltered) {
          throw wrongUse('Specify job IDs or filters, not both.');
        }
        return changeByIds(call, change, () => confirm(call, reachOf(change, call.words.length > 1)));
      }
      if (!isFiltered && !call.given.has('scope')) {
        throw wrongUse(`Specify job IDs or the filters of \`list\`, for example: ${examples.at(-1)}`);
      }

      return changeMatching(call, change, () => confirm(call, reachOf(change, true)));
    },
  };
}
