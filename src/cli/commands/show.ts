import type { AttemptSnapshot, AuditEntry, JobDetails, JobFamily, JobSnapshot, WhyWaiting } from '../../index.ts';
import { indentedWithin } from '../../dashboard/redaction/json-text.ts';
import { redacted, withoutSecrets } from '../../dashboard/redaction/secrets.ts';
import { exitCodes } from '../cli-error.ts';
import { filterOptions } from '../options/job-filter.ts';
import { nameOf as databaseName } from '../screen/header.ts';
import { styled } from '../screen/span.ts';
import { spanOf, timeOf } from '../screen/times.ts';
import { inWordsOfCommands } from './advice.ts';
import type { Call, Command } from './command.ts';
import { nameOf, stateOf, withMaskedError } from './job-table.ts';
import { theJob } from './locate.ts';
import { theWord } from './refuse-words.ts';

const redact = 'secrets';

export const show: Command = {
  name: 'show',
  words: 'ID',
  summary: 'Shows why a job is waiting or has failed, with its attempts, payload, dependencies and audit log.',
  options: { scope: filterOptions.scope! },
  examples: ['show order-77:charge'],
  isReadOnly: true,
  run: async call => {
    const { jobs, given, isJson, screen } = call;
    const { scope, id } = await theJob(jobs, theWord(call, 'job ID'), given.text('scope'));
    const ofScope = jobs.scope(scope);
    const stored = (await ofScope.get(id, { payload: true }))!;
    const all: Shown = {
      ...masked(stored, await ofScope.attempts(id)),
      why: await ofScope.whyWaiting(id),
      family: relativesIn(await ofScope.family(id, { limit: 20 })),
      audit: (await jobs.admin.audit({ scope, targets: [id] }, { limit: 10 })).entries,
    };

    if (isJson) {
      screen.json(all);
    } else {
      showAll(call, all);
    }
    return exitCodes.fine;
  },
};

interface Shown {
  readonly job: JobDetails;
  readonly why: WhyWaiting;
  readonly attempts: readonly AttemptSnapshot[];
  readonly family: Relatives;
  readonly audit: readonly AuditEntry[];
}

/** Related jobs without their errors, which may quote secrets from payloads that aren't loaded here. */
interface Relatives extends Omit<JobFamily, 'jobs'> {
  readonly jobs: ReadonlyArray<Pick<JobSnapshot, 'id' | 'name' | 'version' | 'state'>>;
}

function relativesIn({ jobs, ...others }: JobFamily): Relatives {
  return { jobs: jobs.map(({ id, name, version, state }) => ({ id, name, version, state })), ...others };
}

/** Redacts secrets as the dashboard does, including where an error quotes them. */
function masked(job: JobDetails, attempts: readonly AttemptSnapshot[]): Pick<Shown, 'job' | 'attempts'> {
  const { text: payload, hidden } = redacted(job.repairedPayload ?? job.payload, redact, job);
  const mask = (text: string | null | undefined) => {
    return text ? withoutSecrets(text, { redact }, hidden.values()) : null;
  };

  return {
    job: {
      ...withMaskedError(job, [...hidden.values()]),
      payload,
      // `payload` holds the repaired payload too: the original would reveal values that are hidden in it.
      repairedPayload: job.repairedPayload === null ? null : payload,
    },
    attempts: attempts.map(attempt => ({
      ...attempt,
      error: mask(attempt.error),
      errorMessage: mask(attempt.errorMessage),
    })),
  };
}

/** A payload that would be longer with indentation is printed as it is stored. */
const maxIndentedLength = 4_000_000;

function showAll(call: Call, { job, why, attempts, family, audit }: Shown): void {
  const { screen, terminal } = call;
  const now = terminal.now();
  const heading = (text: string) => screen.line(styled('dim', text));

  screen.line(databaseName(call));
  screen.line(
    styled('bold', job.id),
    job.scope === '' ? '' : ` in scope ${job.scope}`,
    '  ',
    stateOf(job.state),
    `  ${nameOf(job)} in queue ${job.queue}`,
  );
  screen.line(inWordsOfCommands(why.text));
  if (job.lastError !== null) {
    heading('ERROR');
    screen.text(job.lastError, '  ');
  }
  if (attempts.length > 0) {
    screen.table(
      ['ATTEMPT', 'STATE', 'STARTED', 'DURATION', 'REASON', 'EXECUTOR'].map(title => ({ title })),
      attempts.map(({ attempt, state, startedAt, endedAt, failureReason, executorId }) => [
        String(attempt),
        state,
        timeOf(startedAt, now),
        spanOf((endedAt?.getTime() ?? now) - startedAt.getTime()),
        failureReason ?? '',
        executorId,
      ]),
    );
  }
  heading(job.isRepaired ? 'PAYLOAD (repaired)' : 'PAYLOAD');
  screen.text(indentedWithin(job.payload, maxIndentedLength), '  ');
  showLabels(call, job);
  showFamily(call, family);
  if (audit.length > 0) {
    screen.table(
      ['TIME', 'ACTION', 'ACTOR', 'RESULT'].map(title => ({ title })),
      audit.map(({ at, action, actor, answer }) => [timeOf(at, now), action, actor, answer ?? '']),
    );
  }
}

function showLabels({ screen }: Call, { metadata, uniqueKey, recurringId, resultRef }: JobDetails): void {
  const labels = Object.entries({
    ...metadata,
    ...(uniqueKey !== null && { 'unique key': uniqueKey }),
    ...(recurringId !== null && { 'recurring job': recurringId }),
    ...(resultRef !== null && { result: resultRef }),
  });

  screen.table(
    [{ title: 'METADATA' }, { title: '' }],
    labels.map(([label, value]) => [label, value]),
  );
}

/** Prints the dependency graph as a table of parent and child pairs. */
function showFamily({ screen }: Call, { jobs, edges }: Relatives): void {
  const states = new Map(jobs.map(({ id, state }) => [id, state]));
  const cellOf = (id: string) => {
    const state = states.get(id);
    return state === undefined ? id : [`${id} `, stateOf(state)];
  };

  screen.table(
    [{ title: 'PARENT' }, { title: 'CHILD' }],
    edges.map(({ parentId, childId }) => [cellOf(parentId), cellOf(childId)]),
  );
}
