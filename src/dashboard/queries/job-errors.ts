import { errorSummary, firstLine } from '../../core/input/error-summary.ts';
import type { JobKey, JobSnapshot } from '../../index.ts';
import type { Context } from '../pages/page.ts';
import { displayedJob } from '../../admin/operator/redaction/displayed-job.ts';
import { cached, cacheKey, payloadOwner } from './job-rows.ts';
import { nullIfTooSlow } from '../../admin/operator/queries/too-slow.ts';

type Mask = (text: string) => string;

/** Sets `errorLine` to the masked summary of each job's error, unless that is only its first line. */
export async function withErrorLines<Job extends JobSnapshot>(
  context: Context,
  jobs: readonly Job[],
): Promise<Array<Job & { readonly errorLine?: string }>> {
  const rows = [];
  for (const job of jobs) {
    const error = job.state === 'succeeded' ? '' : (job.lastError ?? '');
    const read = () => maskedBy(context, job, mask => errorSummary(mask(error), mask));
    const hasCause = errorSummary(error) !== firstLine(error);
    rows.push(
      hasCause ? { ...job, errorLine: await cached(payloadOwner(context), cacheKey('error', job), read) } : job,
    );
  }

  return rows;
}

/** A cause may quote a secret without a label, which only the payload identifies. Undefined if that can't be read. */
async function maskedBy(
  { authorized, options }: Context,
  { scope, id }: JobKey,
  show: (mask: Mask) => string | undefined,
) {
  if (options.redact === 'none') {
    return show(text => text);
  }

  const stored = await nullIfTooSlow(authorized.in(scope).get(id, { payload: true }));
  return stored === null ? undefined : show(displayedJob(stored, options).redact);
}
