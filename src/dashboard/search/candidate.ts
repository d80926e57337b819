import type { JobSnapshot } from '../../index.ts';
import type { Context } from '../pages/page.ts';
import { displayedSubject } from '../queries/job-rows.ts';
import { readDisplayedJob, type DisplayedJob } from '../redaction/displayed-job.ts';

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

export function candidateFor(context: Context, row: JobSnapshot): Candidate {
  let loaded: Promise<DisplayedJob | null> | undefined;
  const displayed = () => (loaded ??= readDisplayedJob(context, row));
  const shownSubject = () => displayedSubject(context, row, displayed);

  return {
    row,
    displayed,
    shownSubject,
    showsSubject: async subject => row.subject === subject && (await shownSubject()) === subject,
  };
}
