import type { Logger } from '../basics/logger.ts';
import type { StageResult } from '../job/snapshot.ts';
import type { Submission } from '../job/submission.ts';

/**
 * Warns when a `uniqueKey` drops a job in favour of one of another definition, once for each name of a dropped job. That
 * is rarely intended: in other queues, such a key belongs to one queue or job type.
 */
export class SharedKeyWarning {
  readonly #logger: Logger;
  readonly #warned = new Set<string>();

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /** @returns `results` */
  check(submissions: readonly Submission[], results: StageResult[]): StageResult[] {
    results.forEach(({ matched, job }, index) => {
      const { scope, name } = submissions[index]!;
      if (matched === 'uniqueKey' && job.name !== name && !this.#warned.has(name)) {
        this.#warned.add(name);
        this.#logger.warn(
          { event: 'unique_key_shared', scope, name, holderName: job.name, holderId: job.id },
          'a job was not enqueued, because a job of another definition has its uniqueKey; for a key per definition, use dedupe',
        );
      }
    });

    return results;
  }
}
