import { exitCodes } from '../cli-error.ts';
import { filterOptions, isOfFinished, jobFilterOf, limitOf } from '../options/job-filter.ts';
import { countOf } from '../screen/counts.ts';
import { nameOf } from '../screen/header.ts';
import { styled } from '../screen/span.ts';
import { timeOf } from '../screen/times.ts';
import type { Call, Command } from './command.ts';
import { jobColumns, jobRow, withMaskedError } from './job-table.ts';
import { jobsMatching, type Matching } from './matching.ts';
import { refuseWords } from './refuse-words.ts';

const usualLimit = 50;

export const list: Command = {
  name: 'list',
  summary: 'Lists jobs, newest first.',
  options: filterOptions,
  examples: ['list --state failed --since 1d', 'list --queue billing --metadata orderId=77 --limit 200'],
  isReadOnly: true,
  run: async call => {
    refuseWords(call, 'To find a job, use `find`.');
    const { given, jobs, terminal } = call;
    const filter = jobFilterOf(given, terminal.now());
    const order = isOfFinished(filter.states) ? 'ended' : 'created';
    const found = await jobsMatching(jobs, filter, order, limitOf(given) ?? usualLimit);

    showJobs(call, found);
    return exitCodes.fine;
  },
};

export function showJobs(call: Call, { jobs, next, searchedTo }: Matching): void {
  const { screen, terminal, isJson } = call;
  if (isJson) {
    screen.json({ jobs: jobs.map(job => withMaskedError(job)), next, searchedTo });
    return;
  }

  const now = terminal.now();
  screen.line(nameOf(call), ` · ${jobs.length === 0 ? 'no matching jobs' : countOf(jobs.length, 'job')}`);
  screen.table(
    jobs.length === 0 ? [] : jobColumns,
    jobs.map(job => jobRow(job, now)),
  );
  if (searchedTo !== null) {
    screen.line(
      styled('dim', `Searched back to ${timeOf(searchedTo, now)}. To search further, filter by --state or --since.`),
    );
  } else if (next !== null) {
    screen.line(styled('dim', 'More jobs match. Raise the limit, for example --limit 1000.'));
  }
}
