import { exitCodes } from '../cli-error.ts';
import { filterOptions } from '../options/job-filter.ts';
import { databaseLabel, formatCount } from '../output/format.ts';
import { styled } from '../output/span.ts';
import { singleArg, type Command } from './command.ts';
import { confirm } from './confirm.ts';
import { requireJob } from './locate-job.ts';
import { signal } from './signal.ts';

const cancelWorkflow: Command = {
  name: 'cancel-workflow',
  args: 'ID',
  summary: 'Like cancel, but also cancels the batch members of a job that has succeeded.',
  options: { scope: filterOptions.scope! },
  examples: ['cancel-workflow import-7'],
  isReadOnly: false,
  run: async invocation => {
    const { jobs, shown, values, terminal, stdout, isJson } = invocation;
    const { scope, id } = await requireJob(shown, singleArg(invocation, 'job ID'), values.text('scope'));
    invocation.stderr.line(
      databaseLabel(invocation),
      `: ${id} and every unfinished job in its batches, at any depth, would be cancelled.`,
    );
    await confirm(invocation, 'many');

    const { job, descendants } = await jobs.scope(scope).cancelWorkflow(id, { actor: terminal.actor });
    const outcome = {
      cancelled: 'is cancelled',
      requested: 'was asked to stop',
      finished: 'had finished',
      not_found: 'was deleted',
    }[job];
    if (isJson) stdout.json({ scope, id, job, descendants });
    else stdout.line(styled('green', '✓ '), `${id} ${outcome}; ${formatCount(descendants, 'descendant')} cancelled.`);

    return exitCodes.ok;
  },
};

export const workflowCommands = [signal, cancelWorkflow];
