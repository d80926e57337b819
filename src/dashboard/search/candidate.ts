import { setImmediate } from 'node:timers/promises';
import type { JobDetails, JobSnapshot } from '../../index.ts';
import type { Context } from '../pages/page.ts';
import { displayedSubject, subjectNeedsPayload } from '../queries/job-rows.ts';
import { nullIfTooSlow } from '../../admin/operator/queries/too-slow.ts';
import { displayedJob, type DisplayedJob } from '../../admin/operator/redaction/displayed-job.ts';

/** A job whose stored values match a search. Its payload is read on demand, and at most once. */
export interface Candidate {
  readonly row: JobSnapshot;
  /** Null if the job has been deleted. */
  displayed(): Promise<DisplayedJob | null>;
  /** Whether the job has this subject, and no part of it is masked. */
  showsSubject(subject: string): Promise<boolean>;
  /** The subject with its secrets masked. */
  shownSubject(): Promise<string | undefined>;
}

/**
 * The candidates of one page. The first to need its payload also reads those that the others are expected to need. A job
 * that this read leaves out, for example by timing out on large payloads, is read alone.
 *
 * @param isTextSearch whether jobs without a subject need their payload too
 */
export function* candidatesFor(
  context: Context,
  rows: readonly JobSnapshot[],
  isTextSearch: boolean,
): Generator<Candidate> {
  const { authorized, options } = context;
  const expected = rows.filter(row => isTextSearch || subjectNeedsPayload(context, row));
  let together: Promise<JobDetails[] | null> | undefined;

  for (const row of rows) {
    yield candidateFor(context, row, async () => {
      // Masking is synchronous, and so is SQLite: yield to the event loop.
      await setImmediate();
      const jobs = await (together ??= nullIfTooSlow(authorized.detailsOfAll(expected)));
      const stored =
        jobs?.find(job => job.id === row.id && job.scope === row.scope) ??
        (await authorized.in(row.scope).get(row.id, { payload: true }));

      return stored && displayedJob(stored, options);
    });
  }
}

function candidateFor(context: Context, row: JobSnapshot, load: Candidate['displayed']): Candidate {
  let loaded: Promise<DisplayedJob | null> | undefined;
  const displayed = () => (loaded ??= load());
  const shownSubject = () => displayedSubject(context, row, displayed);

  return {
    row,
    displayed,
    shownSubject,
    showsSubject: async subject => row.subject === subject && (await shownSubject()) === subject,
  };
}
