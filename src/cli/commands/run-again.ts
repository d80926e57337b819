import type { ShownJob } from '../../admin/operator/shown/shown-to.ts';
import { exitCodes } from '../cli-error.ts';
import { filterOptions } from '../options/job-filter.ts';
import { databaseLabel, shellQuote } from '../output/format.ts';
import { styled } from '../output/span.ts';
import type { CopyResult } from './actions.ts';
import { singleArg, type Command } from './command.ts';
import { confirm } from './confirm.ts';
import { requireJob } from './locate-job.ts';

export const runAgain: Command = {
  name: 'run-again',
  args: 'ID',
  summary: 'Enqueues a copy of a finished job, which repeats its effects.',
  options: {
    'copy-id': { value: 'ID', summary: 'The ID of the copy. Repeating the command with it makes no second copy.' },
    force: { summary: 'Also copies a failed or cancelled job. If that is retried too, both run.' },
    scope: filterOptions.scope!,
  },
  examples: ['run-again order-42:receipt', 'run-again order-42:receipt --copy-id ticket-981 --yes'],
  isReadOnly: false,
  run: async invocation => {
    const { jobs, shown, values, terminal, stdout, stderr, isJson } = invocation;
    const job = await requireJob(shown, singleArg(invocation, 'job ID'), values.text('scope'));
    const { scope, id, name, state } = job;

    const preview = isJson ? stderr : stdout;
    preview.line(databaseLabel(invocation));
    preview.line(`A copy of ${id} (${name}, ${state}) would repeat its effects, such as an email or a charge.`);
    await confirm(invocation, 'repeat');

    const options = { copyId: values.text('copy-id')?.trim(), force: values.has('force'), actor: terminal.actor };
    const result = await jobs.scope(scope).runAgain(id, options);
    const { answer, copy, holder } = result;
    if (isJson) {
      stdout.json({ jobs: [{ id, scope, answer, copyId: copy?.id, holderId: holder?.id }] });
    } else {
      stdout.line(copy ? styled('green', '✓ ') : styled('red', '✗ '), `${id} ${resultText(job, result)}`);
    }

    return copy ? exitCodes.ok : exitCodes.problemFound;
  },
};

function resultText({ scope, recurringId }: ShownJob, { answer, copy, holder }: CopyResult): string {
  switch (answer) {
    case 'queued':
      return `will run again as ${copy.id}`;
    case 'already_copied':
      return `already has the copy ${copy.id} (${copy.state}), so no other was made`;
    case 'key_held':
      return `has the same unique or dedupe key as ${holder.id} (${holder.state}): wait until that has finished`;
    case 'not_succeeded':
      return "didn't succeed: use `retry`. --force makes a copy, but then both can run";
    case 'parents_not_succeeded':
      return "depends on jobs that haven't succeeded: retry those first";
    case 'interrupted':
      return 'was interrupted: use `retry` or `mark-succeeded`';
    case 'recurring':
      return `belongs to a recurring job: use \`recurring run ${shellQuote(recurringId!)} --scope ${shellQuote(scope)}\``;
    case 'not_finished':
      return "hasn't finished";
    case 'not_found':
      return 'was not found';
  }
}
