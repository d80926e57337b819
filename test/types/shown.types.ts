// A page can't read or print a stored value that hasn't passed `shownTo()`. Compiled by both type checks, never run.
import type { ShownDetails, ShownJob } from '../../src/admin/operator/shown/shown-to.ts';
import type { Context } from '../../src/dashboard/pages/page.ts';
import type { JobDetails, JobSnapshot } from '../../src/index.ts';

declare const context: Context;
declare const stored: JobDetails & JobSnapshot;

// @ts-expect-error a stored job isn't a shown one
export const row: ShownJob = stored;
// @ts-expect-error nor are its details
export const details: ShownDetails = stored;

// @ts-expect-error the options don't lead to the API
void context.options.jobs.admin;
// @ts-expect-error a scope has no list
void context.authorized.in('').list;
// @ts-expect-error nor attempts
void context.authorized.in('').attempts;
// @ts-expect-error nor groups of errors
void context.authorized.in('').deadLetters.groups;
// @ts-expect-error there is no audit trail
void context.authorized.allScopes().admin.audit;
// @ts-expect-error nor an inbox
void context.authorized.allScopes().inbox;

export async function answers(): Promise<void> {
  const jobs = context.authorized.in('');
  // @ts-expect-error an action's check has no error
  void (await jobs.get('a'))?.lastError;
  // @ts-expect-error a copy has only its key
  void (await jobs.runAgain('a')).copy?.subject;
  // @ts-expect-error and so has a schedule's job
  void (await jobs.recurring.runNow('a'))?.metadata;
}
