import {
  compensationWarning,
  kindText,
  redoneText,
  stepDurationMs,
  stepProgressText,
  stepStateText,
} from '../../admin/operator/step-labels.ts';
import { duration } from '../../admin/operator/format.ts';
import { failedBatchOf, maxListedValueLength, stepsPerPage } from '../../admin/operator/queries/job.ts';
import { isMasked, type ShownJob, type ShownStep } from '../../admin/operator/shown/shown-to.ts';
import { errorSummary } from '../../core/input/error-summary.ts';
import type { JobKey } from '../../index.ts';
import { formatNumber, formatTime, shellQuote } from '../output/format.ts';
import { styled, truncateTo } from '../output/span.ts';
import type { Invocation } from './command.ts';

/** Prints a job's newest steps, oldest first, with the start of each value. */
export function printSteps({ stdout, terminal }: Invocation, owner: ShownJob, steps: readonly ShownStep[]): void {
  const now = terminal.now();
  const shown = steps.slice(-stepsPerPage);

  stdout.table(
    ['STEP', 'KIND', 'STATE', 'STARTED', 'DURATION', 'ATTEMPTS', 'DEADLINE', 'VALUE'].map(title => ({ title })),
    shown.map(step => [
      step.name,
      kindText(step),
      stepStateText(step),
      formatTime(step.startedAt, now),
      step.endedAt === null ? '' : duration(stepDurationMs(step)!),
      step.attempts > 0 ? formatNumber(step.attempts) : '',
      formatTime(step.deadline, now),
      [stepProgressText(step), step.counts === null && previewOf(step)].filter(Boolean).join(': '),
    ]),
  );
  if (shown.length < steps.length) {
    const text = `These are the last ${shown.length} of ${formatNumber(steps.length)} steps. --json prints all of them.`;
    stdout.line(styled('dim', text));
  }
  for (const { name, error, state } of shown.filter(step => step.error !== null)) {
    stdout.line(
      styled('dim', `ERROR OF STEP ${name}${state === 'failed' ? ' (stored: only --redo runs it again)' : ''}`),
    );
    stdout.text(errorSummary(error!), '  ');
  }
  const caught = steps.findLast(({ state }) => state === 'failed');
  if (caught && owner.state === 'failed') {
    const which = redoneText(caught, steps);
    stdout.line(`To redo ${which}, run: retry --redo=${shellQuote(typedName(caught))} ${jobArgs(owner)}`);
    stdout.line(compensationWarning);
  }
  const signal = steps.findLast(({ kind, status }) => kind === 'signal' && status === 'open');
  if (signal && owner.finishedAt === null) {
    stdout.line(`To send the signal, run: signal ${jobArgs(owner, typedName(signal))} [JSON]`);
  }
  if (failedBatchOf(owner, steps) !== undefined) {
    stdout.line(`Before you retry this job, retry its failed members: retry ${batchArgs(owner)}`);
  }
  if (steps.some(({ kind }) => kind === 'batch')) {
    stdout.line(styled('dim', `To list the batch members, run: list ${batchArgs(owner)}`));
  }
}

/** A step's name in a command that the user may copy. The commands refuse it until a hidden suffix is filled in. */
function typedName({ name }: ShownStep): string {
  return isMasked(name) ? name.replace(/:.*/s, ':‹hidden›') : name;
}

/** The end of a command on one job. After `--`, an argument that starts with a dash isn't read as an option. */
function jobArgs({ scope, id }: JobKey, ...others: readonly string[]): string {
  const args = [id, ...others];
  const separator = args.some(arg => arg.startsWith('-')) ? '-- ' : '';

  return `${scope === '' ? '' : `--scope=${shellQuote(scope)} `}${separator}${args.map(shellQuote).join(' ')}`;
}

const maxPreviewWidth = 80;

function previewOf(step: ShownStep): string {
  return step.valueLength > maxListedValueLength
    ? '(large: use --json)'
    : truncateTo(step.valueText ?? '', maxPreviewWidth);
}

/** The options that select the members of a job's batches, for a command that the user may copy. */
function batchArgs({ scope, id }: JobKey): string {
  return `--batch-of=${shellQuote(id)}${scope === '' ? '' : ` --scope=${shellQuote(scope)}`}`;
}
