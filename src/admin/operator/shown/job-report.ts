import type { AuditAction, Control, JobDetails, JobEdge, JobKey, JobLogLine, WhyWaiting } from '../../../index.ts';
import { waitingText } from '../../monitoring/why-waiting.ts';
import { awaitedStep, heldMemberOf, stepsOf, type HeldMember } from '../queries/job.ts';
import { shownEntry, type ShownAuditEntry } from './audit.ts';
import { readMask, restrictedMask, type JobMask } from './job-mask.ts';
import {
  shownAttempt,
  shownDetails,
  shownJob,
  shownStep,
  type ShownAttempt,
  type ShownDetails,
  type ShownJob,
  type ShownStep,
} from './job-values.ts';
import { shownProblem } from './monitoring.ts';
import { asShown, type Shown, type Source } from './reader.ts';

/** Everything about one job. */
export interface JobReport {
  readonly job: ShownDetails;
  /** Whether the reader gets none of its texts. */
  readonly isRestricted: boolean;
  readonly why: ShownWhy;
  /** A batch member that can't start, while the job waits for its batch. */
  readonly held: HeldMember | null;
  /** They name their executors for a reader of all scopes, which executors serve. */
  readonly attempts: readonly ShownAttempt[];
  readonly log: ShownLog;
  /** Oldest first. A form identifies a step by its position, because its suffix may be hidden. */
  readonly steps: readonly ShownStep[];
  /** The sleep, signal or batch that the job waits for. */
  readonly awaited: ShownStep | undefined;
  readonly family: ShownFamily;
  /** Newest first. */
  readonly audit: readonly ShownAuditEntry[];
  /** The result of `ReportOptions.links`. None for a restricted reader, because they may be made of the payload. */
  readonly links: readonly Link[];
}

export type ShownWhy = Shown<WhyWaiting>;

/** The end of a job's log. */
export type ShownLog = Shown<{
  readonly lines: readonly JobLogLine[];
  /** Whether the job has lines that aren't among `lines`. */
  readonly isMore: boolean;
}>;

export interface ShownFamily {
  /** As a restricted reader sees them, so that their payloads needn't be read. */
  readonly jobs: readonly ShownJob[];
  readonly edges: readonly JobEdge[];
  readonly isMore: boolean;
}

interface Link {
  readonly label: string;
  readonly href: string;
}

export interface ReportOptions {
  /** @default 200 */
  readonly familyLimit?: number;
  readonly links?: (job: JobDetails) => readonly Link[];
}

/** The audit actions that target a job. Needed as a filter, because recurring jobs and messages may share its id. */
export const jobAuditActions: readonly AuditAction[] = [
  'cancel', 'retry', 'resurrect', 'mark_succeeded', 'run_now', 'run_again', 'repair', 'signal',
]; // prettier-ignore

/** Null if there is no such job. */
export async function jobReport(
  source: Source,
  { scope, id }: JobKey,
  { familyLimit = 200, links = () => [] }: ReportOptions = {},
): Promise<JobReport | null> {
  const jobs = source.in(scope);
  const job = await jobs.get(id, { payload: true });
  if (job === null) {
    return null;
  }

  const how = await readMask(source, job);
  const executor = source.reader.scopes === 'all';
  const attempts = job.attemptCount === 0 ? [] : await jobs.attempts(id, { executor });
  const why = await whyOf(jobs, job);
  const stored = await stepsOf(jobs, id, { job, attempts });
  const steps = stored.map((step, index) => shownStep(step, index + 1, how));
  const family = await jobs.family(id, { limit: familyLimit });
  const audit = await source.for(scope).admin.audit({ scope, targets: [id], actions: jobAuditActions }, { limit: 20 });

  return {
    job: shownDetails(job, how),
    isRestricted: how.isRestricted,
    why: shownWhy(source, why, job, how),
    held: await heldMemberOf(jobs, id, why),
    attempts: attempts.map(attempt => shownAttempt(attempt, how)),
    log: await logOf(jobs, job, how),
    steps,
    awaited: steps[stored.indexOf(awaitedStep(why, stored)!)],
    family: {
      jobs: family.jobs.map(each => shownJob(each, restrictedMask)),
      edges: family.edges,
      isMore: family.isMore,
    },
    audit: audit.entries.map(entry => shownEntry(source.reader, entry, how)),
    links: how.isRestricted ? [] : links(job),
  };
}

/** Asks the database only about a job that waits, or whose cancellation may have enqueued an `onCancel` job. */
async function whyOf(jobs: Control, job: JobDetails): Promise<WhyWaiting> {
  const { state, cancelRequestedAt } = job;
  if (state === 'queued' || state === 'awaiting' || (state === 'cancelled' && job.attemptCount > 0)) {
    return jobs.whyWaiting(job.id);
  }

  return {
    reason: 'not_waiting',
    state,
    ...(state === 'running' && cancelRequestedAt && { cancelRequestedAt }),
    text: '',
  };
}

/** Writes the text anew, from the masked details. */
function shownWhy({ reader }: Source, why: WhyWaiting, job: JobDetails, how: JobMask): ShownWhy {
  const found = {
    ...why,
    ...('key' in why && { key: how.text(why.key) }),
    ...('step' in why && why.step && { step: { ...why.step, name: how.stepName(why.step.name) } }),
    ...('retriedStep' in why && why.retriedStep && { retriedStep: how.stepName(why.retriedStep) }),
    ...('problems' in why && why.problems && { problems: why.problems.map(each => shownProblem(reader, each)) }),
  };

  return asShown({ ...found, text: waitingText(found, job, shownJob(job, how)) });
}

const maxLoggedAttempts = 20;
/** More than one attempt can store. Each line is searched for each secret of the payload. */
const maxLines = 2000;

async function logOf(jobs: Control, job: JobDetails, how: JobMask): Promise<ShownLog> {
  const isRead = job.attemptCount > 0 && !how.isRestricted;
  const all = isRead ? await jobs.logs(job.id, { lastAttempts: maxLoggedAttempts + 1 }) : [];
  const oldest = [...new Set(all.map(({ attempt }) => attempt))].at(-maxLoggedAttempts) ?? 0;
  const last = all.filter(({ attempt }) => attempt >= oldest).slice(-maxLines);

  return asShown({
    lines: last.map(({ attempt, at, message }) => ({ attempt, at, message: how.text(message) })),
    isMore: last.length < all.length,
  });
}
