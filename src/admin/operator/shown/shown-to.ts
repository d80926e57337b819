import { listedName } from '../../../core/job/steps.ts';
import type { AuditFilter, JobKey, PageOptions } from '../../../index.ts';
import type { MessagePageOptions } from '../../message-lists.ts';
import type { DashboardJobs } from '../dashboard-jobs.ts';
import type { ListFilter } from '../queries/list-filter.ts';
import { stateCountsIn } from '../queries/state-counts.ts';
import { auditPage } from './audit.ts';
import { shownGroups, type GroupOptions } from './groups.ts';
import { candidatePage, jobCount, jobPage } from './job-lists.ts';
import { maskOf, readMask } from './job-mask.ts';
import { jobReport, type ReportOptions } from './job-report.ts';
import { shownDetails, shownJobs } from './job-values.ts';
import { shownMessages } from './messages.ts';
import { monitoringReads } from './monitoring.ts';
import { Source, type Reader } from './reader.ts';

export type { ShownAuditEntry } from './audit.ts';
export type { ShownGroup } from './groups.ts';
export { allowedFilter, type Candidate, type ShownPage } from './job-lists.ts';
export { isMasked } from './job-mask.ts';
export { jobAuditActions, type JobReport, type ShownFamily, type ShownLog, type ShownWhy } from './job-report.ts';
export type { ShownAttempt, ShownDetails, ShownJob, ShownStep } from './job-values.ts';
export type { ShownOverview } from './monitoring.ts';
export type { Reader } from './reader.ts';

export type ShownJobs = ReturnType<typeof shownTo>;

/**
 * The only API through which the dashboard and the CLI read. It applies the reader's scopes and permissions, and then
 * masks what remains. A `scope` of null means all scopes.
 *
 * Its calls throw `ScopeError` for a scope that isn't the reader's.
 */
export function shownTo(given: Reader, jobs: DashboardJobs) {
  const isAllHidden = given.redact === 'all';
  const reader: Reader = {
    redact: given.redact,
    scopes: given.scopes,
    readsWhole: given.readsWhole === true,
    mayReadPayloads: given.mayReadPayloads && !isAllHidden,
    mayReadMessages: given.mayReadMessages && !isAllHidden,
  };
  const source = new Source(reader, jobs);

  return {
    reader,
    /** A job with its payloads and result; null if there is none. */
    get: async ({ scope, id }: JobKey) => {
      const job = await source.in(scope).get(id, { payload: true });
      return job && shownDetails(job, await readMask(source, job));
    },
    /** Masks JSON as the value of the job's step `name`, such as a signal that was just sent. */
    stepValue: async ({ scope, id }: JobKey, name: string, json: string) => {
      const job = await source.in(scope).get(id, { payload: true });
      return (job && maskOf(reader, job).value(json, name)) ?? '"‹hidden value›"';
    },
    report: (key: JobKey, options?: ReportOptions) => jobReport(source, key, options),
    /** The jobs with this id in all of the reader's scopes, newest first. */
    find: async (id: string) => {
      const found = await jobs.admin.find(id);
      return shownJobs(source, found.filter(({ scope }) => source.maySee(scope))); // prettier-ignore
    },
    list: (scope: string | null, filter: ListFilter, page?: PageOptions) => jobPage(source, scope, filter, page),
    candidates: (scope: string | null, filter: ListFilter, page: PageOptions) =>
      candidatePage(source, scope, filter, page),
    /** The signal that a job waits for, without its suffix. */
    awaitedSignal: async ({ scope, id }: JobKey) => {
      const why = await source.in(scope).whyWaiting(id);
      return why.reason === 'due_later' && why.step?.kind === 'signal' ? listedName(why.step.name) : undefined;
    },
    count: (scope: string | null, filter: ListFilter) => jobCount(source, scope, filter),
    /** The number of jobs in each state, within the filter's queues and names. */
    countByState: (scope: string | null, { queues, names }: ListFilter, now: Date) => {
      return stateCountsIn(source.for(scope).admin, { ...(scope !== null && { scope }), queues, names }, now);
    },
    groups: (scope: string | null, filter: ListFilter, options?: GroupOptions) =>
      shownGroups(source, scope, filter, options),
    messages: () => shownMessages(source),
    ...monitoringReads(source),
    audit: (filter: AuditFilter, page?: MessagePageOptions) => auditPage(source, filter, page),
  };
}
