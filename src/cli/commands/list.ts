import { exitCodes } from '../cli-error.ts';
import { filterOptions, areAllFinished, explainExactNames, jobFilterOf, limitOf } from '../options/job-filter.ts';
import { formatCount } from '../output/format-count.ts';
import { databaseLabel } from '../output/database-label.ts';
import { styled } from '../output/span.ts';
import { formatTime } from '../output/format-time.ts';
import type { Invocation, Command } from './command.ts';
import { groupOption, withGroup } from './failure-group.ts';
import { jobColumns, jobRow, withMaskedError } from './job-table.ts';
import { withBatch } from './locate-job.ts';
import { jobsMatching, type Matching } from './matching-jobs.ts';
import { rejectExtraArgs } from './positional-args.ts';

const defaultLimit = 50;

export const list: Command = {
  name: 'list',
  summary: 'Lists jobs, newest first.',
  options: { ...filterOptions, ...groupOption },
  examples: ['list --state failed --since 1d', 'list --queue billing --metadata orderId=77 --limit 200'],
  isReadOnly: true,
  run: async invocation => {
    rejectExtraArgs(invocation, 'To find a job, use `find`.');
    const { values, jobs, terminal } = invocation;
    const filter = await withGroup(invocation, await withBatch(invocation, jobFilterOf(values, terminal.now())));
    const order = areAllFinished(filter.states) ? 'ended' : 'created';
    const found = await jobsMatching(jobs, filter, order, limitOf(values) ?? defaultLimit);

    printJobs(invocation, found);
    if (found.jobs.length === 0) {
      explainExactNames(values, invocation.stderr);
    }
    return exitCodes.ok;
  },
};

export function printJobs(invocation: Invocation, { jobs, next, searchedTo }: Matching): void {
  const { stdout, terminal, isJson } = invocation;
  if (isJson) {
    stdout.json({ jobs: jobs.map(job => withMaskedError(job)), next, searchedTo });
    return;
  }

  const now = terminal.now();
  stdout.line(
    databaseLabel(invocation),
    ` · ${jobs.length === 0 ? 'no matching jobs' : formatCount(jobs.length, 'job')}`,
  );
  stdout.table(
    jobs.length === 0 ? [] : jobColumns,
    jobs.map(job => jobRow(job, now)),
  );
  if (searchedTo !== null) {
    stdout.line(
      styled(
        'dim',
        `Searched back to ${formatTime(searchedTo, now)}. To search further, filter by --state or --since.`,
      ),
    );
  } else if (next !== null) {
    stdout.line(styled('dim', 'More jobs match. Raise the limit, for example --limit 1000.'));
  }
}
