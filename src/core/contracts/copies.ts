import type { JobSnapshot } from '../job/snapshot.ts';
import type { DoneBy } from './audit-queries.ts';

/**
 * The result of `runAgain()`. Only `queued` has changed anything.
 *
 * - `already_copied`: an earlier call with this `copyId` has made the copy.
 * - `key_held`: the unfinished job `holder` has the original's `uniqueKey` or `dedupe` key. Wait until it has finished.
 * - `not_finished`: the job is waiting or running.
 * - `not_succeeded`: the job failed or was cancelled. Retry it, or pass `force`.
 * - `parents_not_succeeded`: the job failed or was cancelled, and a parent hasn't succeeded. Retry the parent. `force`
 *   overrides neither this nor the refusals below.
 * - `interrupted`: its outcome is unknown. Retry it, or mark it as succeeded.
 * - `recurring`: a schedule created it. Use `recurring.runNow()`.
 */
export type RunAgainResult =
  | { readonly answer: 'queued' | 'already_copied'; readonly copy: JobSnapshot; readonly holder?: undefined }
  | { readonly answer: 'key_held'; readonly copy?: undefined; readonly holder: JobSnapshot }
  | { readonly answer: CopyRefusal; readonly copy?: undefined; readonly holder?: undefined };

/** Why a job can't be run again. */
export type CopyRefusal =
  | 'not_found'
  | 'not_finished'
  | 'not_succeeded'
  | 'parents_not_succeeded'
  | 'interrupted'
  | 'recurring';

/** The validated options of `runAgain()`. */
export interface CopyRequest extends DoneBy {
  readonly copyId: string;
  readonly force: boolean;
}
