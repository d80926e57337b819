import type { Clock } from '../../core/basics/clock.ts';
import { InvalidOptionError } from '../../core/basics/errors.ts';
import { checkKnown } from '../../core/basics/known-options.ts';
import type { KeyChange, LimitKeyStatus } from '../../core/contracts/limits.ts';
import { checkedConcurrency, checkedLimitKey, checkedRate, type LimitOptions } from '../../core/job/limit.ts';
import { checkedInteger } from '../../core/job/option-checks.ts';
import { doneBy, type ActorOption } from '../actor.ts';
import type { WithStores } from '../with-stores.ts';
import { KeyReader, maxBacklog, maxListed, statusOf } from './key-reader.ts';

/**
 * Pauses limit keys and overrides their limits, across all executors and scopes. A change applies to claims that begin
 * afterwards, and never stops a running job. The key needn't have any job yet. Its status is read after the change is
 * committed, so a call that rejects may have taken effect; it is safe to repeat.
 */
export interface LimitControl {
  /**
   * Overrides the limits of the key's definitions. It replaces the whole override: an omitted limit is the definition's
   * again, and null removes both. An ordered key runs one job at a time, whatever `concurrency` is set.
   *
   * @throws InvalidOptionError before any SQL
   */
  set(
    key: string,
    limits: Pick<LimitOptions, 'concurrency' | 'rate'> | null,
    options?: ActorOption,
  ): Promise<LimitKeyStatus>;
  /** No more jobs of the key start. Running jobs continue. */
  pause(key: string, options?: ActorOption): Promise<LimitKeyStatus>;
  /** Resumes a paused key. */
  resume(key: string, options?: ActorOption): Promise<LimitKeyStatus>;
  /**
   * Lists the keys that are full, paused or overridden, sorted by key. Its cost doesn't grow with the number of keys.
   *
   * It searches a sample for full keys, so it can miss a key that used up its rate many starts ago. With `keys`, it is
   * exact, and so is `whyWaiting()`. A key without any job, or without an active executor, shows only its override.
   */
  list(options?: {
    /** Lists these keys instead, whatever their status: at most 1,000. */
    readonly keys?: readonly string[];
    /** The last key of the previous page. */
    readonly after?: string;
    /** 1 to 1,000. @default 100, or all of `keys` */
    readonly limit?: number;
    /** Also counts each key's waiting jobs, with one more statement per key. @default false */
    readonly backlog?: boolean;
  }): Promise<LimitKeyStatus[]>;
}

export function limitControlOf(withStores: WithStores, clock: Clock): LimitControl {
  const change = (operation: string, key: string, changeOf: () => KeyChange, options?: ActorOption) => {
    return withStores(`limits.${operation}()`, async ({ limits }) => {
      await limits.change(checkedLimitKey('key', key), changeOf(), doneBy(options).actor ?? null);
      const [found] = await (await KeyReader.open(limits, clock)).read([{ key }]);

      return statusOf(found!);
    });
  };

  return Object.freeze<LimitControl>({
    set: (key, limits, options) => change('set', key, () => checkedOverride(limits), options),
    pause: (key, options) => change('pause', key, () => ({ isPaused: true }), options),
    resume: (key, options) => change('resume', key, () => ({ isPaused: false }), options),
    list: (options = {}) => {
      return withStores('limits.list()', async ({ limits }) => {
        const {
          keys,
          after,
          limit = keys ? maxListed : 100,
          backlog = false,
        } = checkKnown(options, ['keys', 'after', 'limit', 'backlog']);
        if (typeof backlog !== 'boolean') {
          throw new InvalidOptionError('backlog', 'be true or false', backlog);
        }
        const page = {
          after: after === undefined ? '' : checkedLimitKey('after', after),
          limit: checkedInteger('limit', limit, 1, maxListed),
        };
        const asked = keys === undefined ? undefined : checkedKeys(keys);
        const reader = await KeyReader.open(limits, clock);

        const statuses = (await (asked === undefined ? reader.notable(page) : reader.given(asked, page))).map(statusOf);
        if (!backlog) return statuses;

        const backlogs = await limits.backlogs(
          statuses.map(({ key }) => key),
          maxBacklog,
        );
        return statuses.map((status, index) => Object.freeze({ ...status, backlog: backlogs[index]! }));
      });
    },
  });
}

function checkedOverride(limits: Parameters<LimitControl['set']>[1]): KeyChange {
  if (limits === null) {
    return { concurrency: null, rate: null };
  }

  const rule = 'be an object with `concurrency` or `rate`, or null to remove the override';
  if (typeof limits !== 'object') {
    throw new InvalidOptionError('limits', rule, limits);
  }
  const { concurrency, rate } = checkKnown(limits, ['concurrency', 'rate']);
  if (concurrency === undefined && rate === undefined) {
    throw new InvalidOptionError('limits', rule, limits);
  }
  if (concurrency === 0) {
    throw new InvalidOptionError('concurrency', 'be positive (to run no jobs, pause the key)', 0);
  }

  return {
    concurrency: concurrency === undefined ? null : checkedConcurrency('concurrency', concurrency),
    rate: rate === undefined ? null : checkedRate('rate', rate),
  };
}

function checkedKeys(keys: readonly string[]): string[] {
  if (!Array.isArray(keys) || keys.length > maxListed) {
    throw new InvalidOptionError('keys', 'be an array of at most 1,000 keys', keys);
  }

  return Array.from(keys as readonly string[], key => checkedLimitKey('keys', key));
}
