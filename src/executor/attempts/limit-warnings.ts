import type { Logger } from '../../core/basics/logger.ts';
import type { Attempt } from '../../core/contracts/attempt.ts';
import { eventAttempt } from '../../core/events/events.ts';
import { currentKeyOf, limitedKeepOf, limitOf, unlimitedKey } from '../../core/job/limit.ts';

/** Warns, once per definition, if a started job shows that its `limit` or `keep` doesn't have the declared effect. */
export class LimitWarnings {
  readonly #logger: Logger;
  readonly #withChangedKey = new Set<object>();
  readonly #withOverriddenKeep = new Set<object>();

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /** Never throws. */
  check(attempt: Attempt, definition: object): void {
    if (limitOf(definition)?.ordered && !this.#withChangedKey.has(definition) && hasOtherKey(attempt, definition)) {
      this.#withChangedKey.add(definition);
      this.#warnOfChangedKey(attempt);
    }
    if (attempt.hasRate && limitedKeepOf(definition) !== 'everything' && !this.#withOverriddenKeep.has(definition)) {
      this.#withOverriddenKeep.add(definition);
      this.#warnOfKeep(attempt, definition);
    }
  }

  #warnOfChangedKey(attempt: Attempt): void {
    this.#logger.warn(
      { event: 'ordered_key_changed', ...eventAttempt(attempt) },
      `an ordered job of ${attempt.name} was stored with another key than \`limit.key\` returns now, so jobs with the ` +
        'old and the new key can overlap and run in any order. Let the waiting jobs finish before you change the ' +
        'function, and upsert its schedules again. Ignore this if the function depends on more than the payload',
    );
  }

  #warnOfKeep({ name, scope, id }: Attempt, definition: object): void {
    this.#logger.warn(
      { event: 'keep_overridden', name, scope, id },
      `${name} has \`keep: '${limitedKeepOf(definition)}'\`, but its limit key has a rate, which counts attempts. Its jobs ` +
        'are kept with their payloads and attempts until their retention ends. `jobs.limits.list()` shows the rate.',
    );
  }
}

function hasOtherKey({ scope, payload, limitKey = unlimitedKey }: Attempt, definition: object): boolean {
  try {
    return currentKeyOf(definition, { scope, payload }) !== limitKey;
  } catch {
    // The function may need the context of the request that enqueues the job.
    return false;
  }
}
