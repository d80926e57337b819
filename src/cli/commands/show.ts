import { executorLabel, maskedLogOf, type MaskedLog } from '../../admin/operator/queries/job-log.ts';
import { heldMemberOf, stepsOf, suspensionNote, type HeldMember } from '../../admin/operator/queries/job.ts';
import { indentedWithin } from '../../admin/operator/redaction/json-text.ts';
import { redactedResult, StepRedactor } from '../../admin/operator/redaction/values.ts';
import { redacted, withoutSecrets, type Redacted } from '../../admin/operator/redaction/secrets.ts';
import type {
  AttemptSnapshot,
  AuditEntry,
  JobDetails,
  JobFamily,
  JobSnapshot,
  TimelineEntry,
  WhyWaiting,
} from '../../index.ts';
import { exitCodes } from '../cli-error.ts';
import { filterOptions } from '../options/job-filter.ts';
import { databaseLabel, formatDuration, formatTime, shellQuote } from '../output/format.ts';
import { maskedAuditEntry, maskedJob, withoutUrlPasswords } from '../output/masking.ts';
import { styled } from '../output/span.ts';
import { singleArg, type Command, type Invocation } from './command.ts';
import { nameOf, stateOf } from './job-table.ts';
import { requireJob } from './locate-job.ts';
import { printSteps } from './step-table.ts';

const redact = 'secrets';

export const show: Command = {
  name: 'show',
  args: 'ID',
  summary:
    'Shows why a job is waiting or has failed, with its steps, attempts, log, payload, result, dependencies and audit log.',
  options: { scope: filterOptions.scope! },
  examples: ['show order-77:charge'],
  isReadOnly: true,
  run: async invocation => {
    const { jobs, values, isJson, stdout } = invocation;
    const { scope, id } = await requireJob(jobs, singleArg(invocation, 'job ID'), values.text('scope'));
    const scoped = jobs.scope(scope);
    const stored = (await scoped.get(id, { payload: true }))!;
    const payload = redacted(stored.repairedPayload ?? stored.payload, redact, stored);
    const redactor = new StepRedactor(stored, payload, redact);
    const steps = await stepsOf(scoped, id);
    const why = withMaskedStep(await scoped.whyWaiting(id), redactor);
    const log = await maskedLogOf(scoped, stored, redact);
    const report: JobReport = {
      ...masked(stored, payload, await scoped.attempts(id, { executor: true }), why),
      ...(log.lines.length > 0 && { log }),
      family: graphWithoutErrors(await scoped.family(id, { limit: 20 })),
      audit: (await jobs.admin.audit({ scope, targets: [id] }, { limit: 10 })).entries.map(entry =>
        maskedAuditEntry(withMaskedNames(entry, redactor)),
      ),
    };

    if (isJson) {
      const maskedSteps = steps.map(step => ({
        ...step,
        name: redactor.name(step.name),
        valueText: redactor.value(step),
        error: step.error && redactor.text(step.error),
      }));
      const stored = maskedSteps.filter(({ isStored }) => isStored);
      const unstored = maskedSteps.filter(({ isStored }) => !isStored);
      stdout.json({
        ...report,
        ...(stored.length > 0 && { steps: stored }),
        ...(unstored.length > 0 && { failedSteps: unstored }),
      });
    } else {
      printReport(invocation, forDisplay(report), steps, redactor, await heldMemberOf(scoped, id, why));
    }
    return exitCodes.ok;
  },
};

interface JobReport {
  readonly job: JobDetails;
  readonly why: WhyWaiting;
  readonly attempts: readonly AttemptSnapshot[];
  readonly log?: MaskedLog;
  readonly family: DependencyGraph;
  readonly audit: readonly AuditEntry[];
}

/** Related jobs without their errors, which may quote secrets from payloads that aren't loaded here. */
interface DependencyGraph extends Omit<JobFamily, 'jobs'> {
  readonly jobs: ReadonlyArray<Pick<JobSnapshot, 'id' | 'name' | 'version' | 'state'>>;
}

function graphWithoutErrors({ jobs, ...others }: JobFamily): DependencyGraph {
  return { jobs: jobs.map(({ id, name, version, state }) => ({ id, name, version, state })), ...others };
}

/** Masks the passwords of URLs in the fields that `--json` prints as stored, because scripts read them. */
function forDisplay({ job, attempts, ...others }: JobReport): JobReport {
  const { metadata, subject, uniqueKey, resultRef, cancelReason } = job;

  return {
    ...others,
    job: { ...job, ...withoutUrlPasswords({ metadata, subject, uniqueKey, resultRef, cancelReason }) },
    attempts: attempts.map(attempt => ({ ...attempt, resultRef: withoutUrlPasswords(attempt.resultRef) })),
  };
}

/** Redacts secrets as the dashboard does, including where an error quotes them. */
function masked(
  job: JobDetails,
  { text: payload, hidden }: Redacted,
  attempts: readonly AttemptSnapshot[],
  why: WhyWaiting,
): Pick<JobReport, 'job' | 'attempts' | 'why'> {
  const result = redactedResult(job, { text: payload, hidden }, redact);
  const { failure, dedupe, limitKey } = job;
  const mask = (text: string | null | undefined) => {
    return text ? withoutSecrets(text, { redact }, hidden.values()) : null;
  };

  return {
    job: {
      ...maskedJob(job, [...hidden.values()]),
      payload,
      // If an operator replaced (repaired) the payload, both fields hold the redacted replacement: the original could
      // reveal values that were redacted from it.
      repairedPayload: job.repairedPayload === null ? null : payload,
      ...(result !== null && { result }),
      ...(failure !== undefined && { failure: { ...failure, message: mask(failure.message) } }),
      ...(dedupe !== undefined && { dedupe: { ...dedupe, key: mask(dedupe.key) ?? '' } }),
      ...(limitKey !== undefined && { limitKey: mask(limitKey) ?? '' }),
    },
    attempts: attempts.map(attempt => ({
      ...attempt,
      error: mask(attempt.error),
      errorMessage: mask(attempt.errorMessage),
      progressMessage: attempt.progressMessage && mask(attempt.progressMessage),
    })),
    why: 'key' in why ? withKey(why, mask(why.key) ?? '') : why,
  };
}

function withKey(why: Extract<WhyWaiting, { key: string }>, key: string): WhyWaiting {
  return { ...why, key, text: why.text.replaceAll(why.key, () => key) };
}

function withMaskedStep(why: WhyWaiting, redactor: StepRedactor): WhyWaiting {
  if (why.reason === 'due_later' && why.retriedStep !== undefined) {
    const retriedStep = redactor.name(why.retriedStep);
    return { ...why, retriedStep, text: why.text.replaceAll(why.retriedStep, () => retriedStep) };
  }
  if (why.reason !== 'due_later' || why.step === undefined) {
    return why;
  }

  const name = redactor.name(why.step.name);
  return { ...why, step: { ...why.step, name }, text: why.text.replaceAll(why.step.name, () => name) };
}

function withMaskedNames(entry: AuditEntry, redactor: StepRedactor): AuditEntry {
  const { signal, redo } = entry.details;
  const names = {
    ...(typeof signal === 'string' && { signal: redactor.name(signal) }),
    ...(Array.isArray(redo) && { redo: redo.map(name => redactor.name(String(name))) }),
  };

  return { ...entry, details: { ...entry.details, ...names } };
}

/** A payload whose indented JSON would exceed this many characters is printed as it is stored. */
const maxIndentedLength = 4_000_000;

function printReport(
  invocation: Invocation,
  { job, why, attempts, log, family, audit }: JobReport,
  steps: readonly TimelineEntry[],
  redactor: StepRedactor,
  held: HeldMember | null,
): void {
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
  if (note) stdout.line(redactor.text(note));
  printFailure(invocation, job);
  if (job.lastError !== null) {
    heading('ERROR');
    stdout.text(job.lastError, '  ');
  }
  printSteps(invocation, job, steps, redactor);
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
  if (log !== undefined) printLog(invocation, log);
  heading(job.isRepaired ? 'PAYLOAD (repaired)' : 'PAYLOAD');
  stdout.text(indentedWithin(job.payload, maxIndentedLength), '  ');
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

function printLog({ stdout }: Invocation, { lines, isMore }: MaskedLog): void {
  if (isMore) stdout.line("Earlier log lines aren't shown. `jobs.logs()` returns all of them.");

  lines.forEach(({ attempt, at, message }, index) => {
    if (attempt !== lines[index - 1]?.attempt) stdout.line(styled('dim', `LOG OF ATTEMPT ${attempt}`));
    // The indentation keeps a line break in a message from imitating another entry.
    stdout.text(`${at.toISOString()}  ${message.replaceAll('\n', '\n    ')}`, '  ');
  });
}

/** For an `onFailure` or `onCancel` job: the job that ended, and why. */
function printFailure({ stdout }: Invocation, { failure }: JobDetails): void {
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

function printMetadata({ stdout }: Invocation, job: JobDetails): void {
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
function printDependencies({ stdout }: Invocation, { jobs, edges }: DependencyGraph): void {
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
