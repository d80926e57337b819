/**
 * How likely a job is to crash its process, and how little it can afford another crash, in ascending order.
 * - `none`: its previous attempt didn't end in a crash.
 * - `crashed_once`: it did, for the first time, and the job has an attempt to spare after the next one.
 * - `crashed_again`: it did, and an earlier attempt was interrupted too. The job has an attempt to spare.
 * - `last_start`: it did, and the next attempt is the job's last.
 */
export const suspicions = ['none', 'crashed_once', 'crashed_again', 'last_start'] as const;

export type Suspicion = (typeof suspicions)[number];
