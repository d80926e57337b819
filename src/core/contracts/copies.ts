import type { JobSnapshot } from '../job/snapshot.ts';
import type { DoneBy } from './audit-queries.ts';

/**
 * The result of `runAgain()`. Only `queued` has changed anything.
 *
 * - `already_copied`: an earlier call with this `copyId` has made the copy.
 * - `key_held`: an unfinished job has the original's `uniqueKey` or `dedupe` key.
 * - `not_succeeded`: the job failed or was cancelled. Retry it, or pass `force`.
 * - `parents_not_succeeded`: the job itself couldn't start either.
 * - `interrupted`: its outcome is unknown. Retry it, or mark it as succeeded.
 * - `recurring`: a schedule created it. Use `recurring.runNow()`.
 */
export type RunAgainResult =
  | { readonly answer: 'queued' | 'already_copied'; readonly copy: JobSnapshot; readonly holder?: undefined }
  | { readonly answer: 'key_held'; readonly copy?: undefined; readonly holder: JobSnapshot }
  | { readonly answer: CopyRefusal; readonly copy?: undefined; readonly holder?: undefined };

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
