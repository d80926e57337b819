import { v7 as uuidV7 } from 'uuid';
import type { RecurringJob } from '../contracts/recurring-store.ts';
import { fromStoredKey } from '../job/limit.ts';
import type { Submission } from '../job/submission.ts';
import { dateOf, type Micros } from '../basics/clock.ts';

/**
 * Creates the submissions for the given occurrences, where null is a manual run. With overlap `skip`, only one job may
 * be active: it returns none while an earlier job is (`isActive`), and otherwise only one for the first occurrence.
 */
export function occurrencesOf(
  { template, overlap }: Pick<RecurringJob, 'template' | 'overlap'>,
  occurrences: ReadonlyArray<Micros | null>,
  isActive: boolean,
): Submission[] {
  const maxJobs = overlap === 'queue' ? Infinity : isActive ? 0 : 1;

  return occurrences.slice(0, maxJobs).map(occurrence => ({
    ...template,
    ...fromStoredKey(template.limitKey),
    id: uuidV7(),
    notBefore: occurrence === null ? null : dateOf(occurrence),
    uniqueKey: null,
    after: [],
    // The schedule triggers an occurrence, so there is no request to trace.
    trace: null,
  }));
}
