import { parseSignalValue } from '../../core/input/parse-signal-value.ts';
import { exitCodes, usageError } from '../cli-error.ts';
import { filterOptions } from '../options/job-filter.ts';
import { databaseLabel, formatCount } from '../output/format.ts';
import { styled } from '../output/span.ts';
import { changeByIds } from './change-jobs.ts';
import { rejectExtraArgs, singleArg, type Command } from './command.ts';
import { confirm } from './confirm.ts';
import { requireJob } from './locate-job.ts';

const signal: Command = {
  name: 'signal',
  args: 'ID NAME [JSON]',
  summary: 'Sends a job the signal that it waits for. If its schema rejects the value, it keeps waiting.',
  options: { scope: filterOptions.scope! },
  examples: ['signal order-77:review approved true'],
  isReadOnly: false,
  run: async invocation => {
    const [id, typedName, json = '', ...others] = invocation.args;
    if (id === undefined || typedName === undefined) {
      throw usageError(`Specify a job ID and a signal, for example: ${signal.examples[0]}`);
    }
    // Only a suffix can contain whitespace.
    const name = typedName.includes(':') ? typedName.trimStart() : typedName.trim();
    rejectExtraArgs({ args: others }, 'Put the JSON in quotes.');
    const value = parseSignalValue(json);
    if (value === undefined) {
      throw usageError(`The value isn't valid JSON. Write it like '{"isApproved":true}' or '"text"'.`);
    }

    const resultTexts = {
      sent: '✓ was sent the signal; `show` tells whether it accepted the value',
      already_sent: 'has this signal already, and keeps the first value',
      timed_out: 'has stopped waiting for this signal',
      finished: 'has finished',
      not_found: 'was not found',
    };
    return changeByIds(
      { ...invocation, args: [id] },
      { changeOne: (jobs, found, { actor }) => jobs.sendSignal(found, name, { value, actor }), resultTexts },
      () => confirm(invocation, 'one'),
    );
  },
};

const cancelWorkflow: Command = {
  name: 'cancel-workflow',
  args: 'ID',
  summary: 'Cancels a job and all members of its batches, including nested ones.',
  options: { scope: filterOptions.scope! },
  examples: ['cancel-workflow import-7'],
  isReadOnly: false,
  run: async invocation => {
    const { jobs, values, terminal, stdout, isJson } = invocation;
    const { scope, id } = await requireJob(jobs, singleArg(invocation, 'job ID'), values.text('scope'));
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
