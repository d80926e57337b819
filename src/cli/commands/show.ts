import { executorLabel } from '../../admin/operator/executor-label.ts';
import { suspensionNote } from '../../admin/operator/queries/job.ts';
import { indentedWithin } from '../../core/redaction/json-text.ts';
import type { JobReport, ShownDetails, ShownFamily, ShownLog } from '../../admin/operator/shown/shown-to.ts';
import { exitCodes } from '../cli-error.ts';
import { filterOptions } from '../options/job-filter.ts';
import { databaseLabel, formatDuration, formatTime, shellQuote } from '../output/format.ts';
import { styled } from '../output/span.ts';
import { singleArg, type Command, type Invocation } from './command.ts';
import { nameOf, stateOf } from './job-table.ts';
import { requireJob } from './locate-job.ts';
import { printSteps } from './step-table.ts';

export const show: Command = {
  name: 'show',
  args: 'ID',
  summary:
    'Shows why a job is waiting or has failed, with its steps, attempts, log, payload, result, dependencies and audit log.',
  options: { scope: filterOptions.scope! },
  examples: ['show order-77:charge'],
  isReadOnly: true,
  run: async invocation => {
    const { shown, values, isJson, stdout } = invocation;
    const job = await requireJob(shown, singleArg(invocation, 'job ID'), values.text('scope'));
    const report = (await shown.report(job, { familyLimit: 20 }))!;

    if (isJson) {
      stdout.json(jsonOf(report));
    } else {
      printReport(invocation, report);
    }
    return exitCodes.ok;
  },
};

function jsonOf({ job, why, attempts, log, steps, family, audit }: JobReport) {
  const entries = steps.map(({ valueLength: _, ...entry }) => entry);
  const [stored, unstored] = [true, false].map(kind => entries.filter(({ isStored }) => isStored === kind));

  return {
    // The payload that the job runs with.
    job: { ...job, payload: job.repairedPayload ?? job.payload },
    attempts,
    why,
    ...(log.lines.length > 0 && { log }),
    family: { ...family, jobs: family.jobs.map(({ id, name, version, state }) => ({ id, name, version, state })) },
    audit,
    ...(stored!.length > 0 && { steps: stored }),
    ...(unstored!.length > 0 && { failedSteps: unstored }),
  };
}

/** A payload whose indented JSON would exceed this many characters is printed as it is stored. */
const maxIndentedLength = 4_000_000;

function printReport(invocation: Invocation, { job, why, held, attempts, log, steps, family, audit }: JobReport): void {
  const { stdout, terminal } = invocation;
  const now = terminal.now();
  const heading = (text: string) => stdout.line(styled('dim', text));

  stdout.line(databaseLabel(invocation));
  stdout.line(
    styled('bold', job.id),
    job.scope === '' ? '' : ` in scope ${job.scope}`,
    '  ',
    stateOf(job.state),
    `  ${nameOf(job)} in queue ${job.queue}`,
  );
  stdout.line(withCommandNames(why.text));
  if (held) stdout.line(`Members such as ${held.id} are waiting for ${held.waitsFor}.`);
  const note = steps.length > 0 && suspensionNote(job, attempts);
  if (note) stdout.line(note);
  printFailure(invocation, job);
  if (job.lastError !== null) {
    heading('ERROR');
    stdout.text(job.lastError, '  ');
  }
  printSteps(invocation, job, steps);
  if (attempts.length > 0) {
    stdout.table(
      ['ATTEMPT', 'STATE', 'STARTED', 'DURATION', 'REASON', 'EXECUTOR'].map(title => ({ title })),
      attempts.map(({ attempt, state, startedAt, endedAt, failureReason }, index) => [
        String(attempt),
        state,
        formatTime(startedAt, now),
        formatDuration((endedAt?.getTime() ?? now) - startedAt.getTime()),
        failureReason ?? '',
        executorLabel(attempts[index]!),
      ]),
    );
  }
  printLog(invocation, log);
  heading(job.isRepaired ? 'PAYLOAD (repaired)' : 'PAYLOAD');
  stdout.text(indentedWithin(job.repairedPayload ?? job.payload, maxIndentedLength), '  ');
  if (job.result !== undefined) {
    heading('RESULT');
    stdout.text(indentedWithin(job.result, maxIndentedLength), '  ');
  }
  printMetadata(invocation, job);
  printDependencies(invocation, family);
  if (audit.length > 0) {
    stdout.table(
      ['TIME', 'ACTION', 'ACTOR', 'RESULT'].map(title => ({ title })),
      audit.map(({ at, action, actor, answer }) => [formatTime(at, now), action, actor, answer ?? '']),
    );
  }
}

function printLog({ stdout }: Invocation, { lines, isMore }: ShownLog): void {
  if (isMore) stdout.line("Earlier log lines aren't shown. `jobs.logs()` returns all of them.");

  lines.forEach(({ attempt, at, message }, index) => {
    if (attempt !== lines[index - 1]?.attempt) stdout.line(styled('dim', `LOG OF ATTEMPT ${attempt}`));
    // The indentation keeps a line break in a message from imitating another entry.
    stdout.text(`${at.toISOString()}  ${message.replaceAll('\n', '\n    ')}`, '  ');
  });
}

/** For an `onFailure` or `onCancel` job: the job that ended, and why. */
function printFailure({ stdout }: Invocation, { failure }: ShownDetails): void {
  if (failure === undefined) {
    return;
  }

  const isCancelled = failure.reason === 'cancel_requested';
  stdout.line(styled('dim', `CREATED BY A ${isCancelled ? 'CANCELLATION' : 'FAILURE'}`));
  stdout.line(
    `  ${failure.id}  `,
    stateOf(isCancelled ? 'cancelled' : failure.state),
    `  ${failure.name}  ${failure.reason}`,
  );
  if (failure.message !== null) {
    stdout.text(failure.message, '  ');
  }
}

function printMetadata({ stdout }: Invocation, job: ShownDetails): void {
  const { metadata, uniqueKey, dedupe, limitKey, recurringId, resultRef } = job;
  const labels = Object.entries({
    ...metadata,
    // Not `subject`, which is a common metadata key.
    ...(job.subject !== undefined && { 'job subject': shellQuote(job.subject) }),
    ...(uniqueKey !== null && { 'unique key': uniqueKey }),
    ...(dedupe !== undefined && { 'dedupe key': `${dedupe.key} (while ${dedupe.while})` }),
    ...(limitKey !== undefined && { 'limit key': shellQuote(limitKey) }),
    ...(job.copyOf !== undefined && { 'copy of': job.copyOf }),
    ...(recurringId !== null && { 'recurring job': recurringId }),
    ...(resultRef !== null && { result: resultRef }),
  });

  stdout.table(
    [{ title: 'METADATA' }, { title: '' }],
    labels.map(([label, value]) => [label, value]),
  );
}

/** Prints the dependency graph as a table of parent and child pairs. */
function printDependencies({ stdout }: Invocation, { jobs, edges }: ShownFamily): void {
  const states = new Map(jobs.map(({ id, state }) => [id, state]));
  const cellOf = (id: string) => {
    const state = states.get(id);
    return state === undefined ? id : [`${id} `, stateOf(state)];
  };

  stdout.table(
    [{ title: 'PARENT' }, { title: 'CHILD' }],
    edges.map(({ parentId, childId }) => [cellOf(parentId), cellOf(childId)]),
  );
}

/** The API calls that `whyWaiting().text` recommends, with the equivalent CLI commands. */
const commandFor: ReadonlyArray<readonly [call: string, command: string]> = [
  ['call `jobs.queues.resume()`', 'use `resume`'],
  ['with `jobs.queues.limit()`', 'with `limit`'],
  ['call `jobs.limits.resume()`', 'use `limits resume`'],
  ['call `jobs.limits.set()`', 'use `limits set`'],
  ['`jobs.limits.set()`', '`limits set`'],
  ['call `runNow()`', 'use `run-now`'],
  ['call `resurrect()`', 'use `retry`'],
  ['call `markSucceeded()`', 'use `mark-succeeded`'],
  ['call `retry()`', 'use `retry`'],
  ['call `signal()`', 'use `signal`'],
  ['To count them, call `steps()`; to list them, use the filter `batchOf`.', 'To list them, use `list --batch-of`.'],
  ['`runNow()`', '`run-now`'],
  ['`markSucceeded()`', '`mark-succeeded`'],
  ['`retry()`', '`retry`'],
  ['`resurrect()`', '`retry`'],
  ['`purge()`', '`purge`'],
];

/** Replaces the method names in `whyWaiting().text` with CLI command names. */
function withCommandNames(text: string): string {
  return commandFor.reduce((rest, [call, command]) => rest.replaceAll(call, command), text);
}
