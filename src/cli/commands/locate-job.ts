import type { ShownJob, ShownJobs } from '../../admin/operator/shown/shown-to.ts';
import { findByTypedId } from '../../core/input/search.ts';
import type { JobFilter } from '../../index.ts';
import { CliError, exitCodes, usageError } from '../cli-error.ts';
import { shellQuote } from '../output/format.ts';
import type { Invocation } from './command.ts';

/**
 * Finds the job with this id, in `scope` or else in any scope. Returns null if there is none.
 *
 * @throws CliError if the id exists in several scopes
 */
export async function locateJob(shown: ShownJobs, id: string, scope: string | undefined): Promise<ShownJob | null> {
  const found = await findByTypedId(id, async exact => {
    return (await shown.find(exact)).filter(job => scope === undefined || job.scope === scope);
  });
  if (found.length > 1) {
    const scopes = found.map(job => `--scope ${shellQuote(job.scope)}`);
    throw usageError(`Job ${id} exists in ${found.length} scopes. Add ${scopes.slice(0, 5).join(' or ')}`);
  }

  return found[0] ?? null;
}

/** @throws CliError if the job doesn't exist */
export async function requireJob(shown: ShownJobs, id: string, scope: string | undefined): Promise<ShownJob> {
  if (id.trim() === '') {
    throw new CliError('NOT_FOUND', exitCodes.problemFound, 'The job ID is empty.');
  }
  const job = await locateJob(shown, id, scope);
  if (job === null) {
    throw new CliError(
      'NOT_FOUND',
      exitCodes.problemFound,
      `Job ${id.trim()} not found${scope === undefined ? '' : ` with --scope ${shellQuote(scope)}`}. Check the ID. A job also doesn't exist if its transaction was rolled back or its retention has ended.\nTo search for a partial ID, run: find ${shellQuote(id.trim())}`,
    );
  }

  return job;
}

/**
 * Narrows the filter to the batch members of the job in `--batch-of`, if that is given, and to that job's scope.
 *
 * @throws CliError if the job doesn't exist, or its id exists in several scopes
 */
export async function withBatch({ shown, values }: Invocation, filter: JobFilter): Promise<JobFilter> {
  const typed = values.text('batch-of');
  if (typed === undefined) {
    return filter;
  }

  const { scope, id } = await requireJob(shown, typed, filter.scope);
  return { ...filter, scope, batchOf: id };
}
