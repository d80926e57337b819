import { durationMs, type Duration } from '../basics/duration.ts';
import { InvalidOptionError } from '../basics/errors.ts';
import { checkKnown } from '../basics/known-options.ts';
import { finishedStates, type FinishedState } from './states.ts';

/** How long the finished jobs of a definition are kept, by state: at least one minute, or `false` for forever. */
export type JobRetention = { readonly [State in FinishedState]?: Duration | false };

/** In milliseconds; null means forever. */
export type RetentionMs<Kind extends string = FinishedState> = { readonly [K in Kind]?: number | null };

/** A registered symbol, so that the ESM and CommonJS copies of this package share it. */
const retentionField = Symbol.for('mikro-orm-jobs.definition.retention');

/**
 * The shortest retention. If the database's response is lost, an executor repeats the write of an attempt's outcome,
 * and the job must still exist then.
 */
const shortestMs = 60_000;
/** Pruning can't find a job's failure job or cancel job, so the job must outlast their wait and their retries. */
const shortestWithFailureJobMs = 86_400_000;

interface Options {
  readonly retention?: JobRetention | false;
  readonly onFailure?: unknown;
  readonly onCancel?: unknown;
}

/** The internal field of a definition with `retention`. @throws InvalidOptionError */
export function retentionFields({ retention, onFailure, onCancel }: Options): object {
  if (retention === undefined) {
    return {};
  }

  const periods = checkedRetention(retention, finishedStates);
  const either = onFailure ?? onCancel;
  const readers = { succeeded: undefined, failed: either, interrupted: either, cancelled: onCancel };
  const state = finishedStates.find(each => readers[each] && (periods[each] ?? Infinity) < shortestWithFailureJobMs);
  if (state !== undefined) {
    const rule = "be at least '1d', because the `onFailure` or `onCancel` job may read this job and its steps";
    throw new InvalidOptionError(`retention.${state}`, rule, (retention as JobRetention)[state]);
  }

  return { [retentionField]: periods };
}

/** Applies a default `retention` state by state, because a deletion is final. Leaves an invalid option to its check. */
export function mergedRetention(defaults: unknown, own: JobRetention | false | undefined): unknown {
  if (own === undefined) return defaults;
  if (defaults === undefined || typeof own !== 'object' || own === null) return own;

  const omitted = finishedStates.filter(state => own[state] === undefined);
  return {
    ...own,
    ...Object.fromEntries(omitted.map(state => [state, defaults && (defaults as JobRetention)[state]])),
  };
}

/** The states that a definition's `retention` names; undefined without that option. */
export function retentionOf(definition: object): RetentionMs | undefined {
  return (definition as { [retentionField]?: RetentionMs })[retentionField];
}

/**
 * The periods of the kinds that a `retention` option names. `false` names them all.
 *
 * @throws InvalidOptionError
 */
export function checkedRetention<Kind extends string>(
  retention: { readonly [K in Kind]?: Duration | false } | false,
  kinds: readonly Kind[],
): RetentionMs<Kind> {
  if (retention !== false && (typeof retention !== 'object' || retention === null)) {
    throw new InvalidOptionError('retention', "be an object such as `{ succeeded: '1h' }`, or `false`", retention);
  }
  if (retention !== false) checkKnown(retention, kinds, 'retention.');

  const periods = kinds.flatMap(kind => {
    // Only undefined counts as omitted, never null, which the user may have intended as "forever".
    const duration: Duration | false | undefined = retention && retention[kind];
    return duration === undefined ? [] : [[kind, duration === false ? null : keptMs(duration, `retention.${kind}`)]];
  });

  return Object.fromEntries(periods) as RetentionMs<Kind>;
}

function keptMs(duration: Duration, option: string): number {
  const ms = durationMs(duration, option);
  if (ms < shortestMs) {
    throw new InvalidOptionError(option, 'be at least one minute, or `false` for no limit', duration);
  }

  return ms;
}
