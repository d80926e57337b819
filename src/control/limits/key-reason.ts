import type { JobKey } from '../../core/basics/job-key.ts';
import { dateOf } from '../../core/basics/clock.ts';
import type { Limit } from '../../core/job/limit.ts';
import type { JobState } from '../../core/job/states.ts';
import type { KeyReading } from './key-reader.ts';

/** The reasons for which a job's limit key lets it wait. */
export type KeyReason =
  /** Its key is paused. `changedBy` and `changedAt` describe the key's last change, usually the pause. */
  | { readonly reason: 'key_paused'; readonly key: string; readonly changedBy: string | null; readonly changedAt: Date }
  /** Its key is `ordered`, and `holder` is an earlier job that is unfinished or interrupted. */
  | { readonly reason: 'key_ordered'; readonly key: string; readonly holder: JobKey & { readonly state: JobState } }
  /** Its key has reached its concurrency limit. */
  | { readonly reason: 'key_concurrency'; readonly key: string; readonly concurrency: number; readonly running: number }
  /** Its key has used up its rate. The key's next job, which may be another one, can start at `nextStartAt`. */
  | {
      readonly reason: 'key_rate';
      readonly key: string;
      readonly rate: NonNullable<Limit['rate']>;
      readonly nextStartAt: Date;
    };

/** Returns null if the key lets the job start. */
export function keyReason(job: JobKey, reading: KeyReading): KeyReason | null {
  const { key, settings, limit, running, first, full, nextStartAt } = reading;
  if (settings.isPaused) {
    return { reason: 'key_paused', key, changedBy: settings.changedBy, changedAt: dateOf(settings.updatedAt ?? 0) };
  }
  if (limit.ordered && first !== null && (first.scope !== job.scope || first.id !== job.id)) {
    return { reason: 'key_ordered', key, holder: { scope: first.scope, id: first.id, state: first.state } };
  }

  switch (full) {
    case 'concurrency':
      return { reason: 'key_concurrency', key, concurrency: limit.concurrency!, running };
    case 'rate':
      return { reason: 'key_rate', key, rate: limit.rate!, nextStartAt: dateOf(nextStartAt!) };
    case null:
      return null;
  }
}
