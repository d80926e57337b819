import type { Jobs, JobSnapshot, ScopedJobs } from '../../../index.ts';
import { exitCodes, type ExitCode } from '../../cli-error.ts';
import { databaseLabel } from '../../output/database-label.ts';
import { formatCount } from '../../output/format-count.ts';
import { styled } from '../../output/span.ts';
import type { Invocation } from '../command.ts';
import { jobColumns, jobRow } from '../job-table.ts';
import { locateJob } from '../locate-job.ts';
import type { Change } from './change.ts';

/** Applies a change to each job that is given by id, and prints each result. */
export async function changeByIds(
  invocation: Invocation,
  change: Pick<Change, 'changeOne' | 'resultTexts' | 'adviceFor'>,
  askConfirmation: () => Promise<void>,
): Promise<ExitCode> {
  const { args, jobs, values, terminal, stdout, stderr, isJson } = invocation;
  const ids = [...new Set(args)];
  const found = new Map<string, JobSnapshot | null>();
  for (const id of ids) {
    const job = await locateJob(jobs, id, values.text('scope'));
    found.set(job?.id ?? id, job);
  }

  const previewOutput = isJson ? stderr : stdout;
  previewOutput.line(databaseLabel(invocation));
  if (ids.length > 1) {
    previewOutput.table(
      jobColumns,
      [...found.values()].flatMap(job => (job === null ? [] : [jobRow(job, terminal.now())])),
    );
  }
  if ([...found.values()].some(job => job !== null)) {
    await askConfirmation();
  }

  const results = [];
  for (const [id, job] of found) {
    const context = { actor: terminal.actor, values };
    const { result, dependents } = await countingDependents(jobs, id, async () =>
      job === null ? 'not_found' : change.changeOne(jobs.scope(job.scope) as ScopedJobs<never>, id, context),
    );
    results.push({ id, scope: job?.scope ?? null, answer: result });
    if (!isJson) {
      stdout.line(...resultLine(id, change.resultTexts[result] ?? result));
      if (dependents > 0) {
        stdout.line(styled('green', '✓ '), `${formatCount(dependents, 'dependent job')} requeued`);
      }
      const advice = job && (await change.adviceFor?.(jobs, job));
      if (advice) {
        stdout.line('  ', advice);
      }
    }
  }
  if (isJson) {
    stdout.json({ jobs: results });
  }

  return results.every(({ answer: result }) => isSuccess(change, result)) ? exitCodes.ok : exitCodes.problemFound;
}

/** Counts the jobs that `--children` requeues by their events, because a change's result describes only the job `id`. */
async function countingDependents({ events }: Jobs, id: string, change: () => Promise<string>) {
  let dependents = 0;
  const unsubscribe = events.subscribe(event => {
    if ((event.event === 'job_retried' || event.event === 'job_resurrected') && event.id !== id) dependents++;
  });
  const result = await change().finally(unsubscribe);

  return { result, dependents };
}

function isSuccess({ resultTexts }: Pick<Change, 'resultTexts'>, result: string): boolean {
  return resultTexts[result]?.startsWith('✓') ?? false;
}

function resultLine(id: string, text: string) {
  return text.startsWith('✓ ')
    ? [styled('green', '✓ '), `${id} ${text.slice(2)}`]
    : [styled('red', '✗ '), `${id} ${text}`];
}
