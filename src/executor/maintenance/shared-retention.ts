import type { ResolvedRetention } from '../../core/attempts/executor-options.ts';
import type { Micros } from '../../core/basics/clock.ts';
import type { StoredExecutors } from '../../core/contracts/store.ts';
import type { RetentionMs } from '../../core/job/retention.ts';
import { finishedStates, type FinishedState } from '../../core/job/states.ts';
import { readStored } from '../../core/job/stored-fields.ts';
import type { ExecutorMetadata } from '../../core/rules/executor-metadata.ts';

/** In milliseconds; `Infinity` means forever. */
type Periods = Readonly<Record<keyof ResolvedRetention, number>>;

/** Applies to the jobs that finished at or after `from`, or without it to all. */
interface Period {
  readonly ms: number;
  readonly from?: Micros;
}

/** How long one executor keeps the rows that all executors share. */
export interface SharedRetention {
  /** The longest of the executors' options: for the audit trail, and for each job that `exceptions` doesn't name. */
  readonly longest: Periods;
  /** One entry for each state and period, however many definitions have it. */
  readonly exceptions: ReadonlyArray<Period & { readonly state: FinishedState; readonly names: string[] }>;
  /** The old executors whose rows must stay, because nothing else records how long their jobs are kept. */
  readonly keptExecutors: readonly string[];
}

export type RetentionMetadata = Pick<ExecutorMetadata, 'definitions' | 'retentionMs' | 'retentions'>;

interface Setting extends Omit<StoredExecutors, 'metadata'> {
  /** The executor's option. */
  readonly periods: Periods;
  /** For each name that it handles, the option of each version. */
  readonly byName: ReadonlyMap<string, readonly RetentionMs[]>;
}

/**
 * A job gets the longest retention among the executors that handle any version of its definition, or among all if none
 * does. No executor deletes a job earlier than its `own` settings say. Executors that stopped long ago count only for
 * the definitions that no recent one handles, such as those of a monthly run. Never throws.
 */
export function sharedRetention(own: RetentionMetadata, stored: readonly StoredExecutors[]): SharedRetention {
  const self = settingOf({ id: '', isRecent: true, endedAt: null }, own);
  const settings = stored.flatMap(each => readStored(each.metadata, metadata => settingOf(each, metadata)) ?? []);
  const recent = [self, ...settings.filter(({ isRecent }) => isRecent)];
  const ofRecent = longestOf(recent);
  const handled = new Set(recent.flatMap(({ byName }) => [...byName.keys()]));
  const keepsLonger = (setting: Setting, name: string) =>
    finishedStates.some(state => msOf(setting, name, state) > ofRecent[state]);
  const old = settings
    .map(each => ({ ...each, byName: new Map(each.byName.entries().filter(([name]) => !handled.has(name))) }))
    .filter(each => each.byName.keys().some(name => keepsLonger(each, name)));

  const counted = [...recent, ...old];
  const longest = { ...longestOf(counted), audit: ofRecent.audit };
  const names = [...new Set(counted.flatMap(({ byName }) => [...byName.keys()]))].sort();
  const exceptions = finishedStates.flatMap(state => {
    const all = names.flatMap(name => {
      const periods = periodsFor(name, state, self, counted);
      return periods.every(({ ms }) => ms === longest[state]) ? [] : periods.map(period => ({ name, period }));
    });
    const groups = Map.groupBy(all, ({ period }) => `${period.ms} ${period.from}`).values();
    return [...groups].map(group => ({ ...group[0]!.period, state, names: group.map(({ name }) => name) }));
  });

  return { longest, exceptions, keptExecutors: old.map(({ id }) => id) };
}

/**
 * If `self` has the definition's own value, a stopped executor keeps only the jobs that had finished when it stopped. So
 * a shorter value applies to new jobs at once, and a release that comes back finds the jobs that it left.
 */
function periodsFor(name: string, state: FinishedState, self: Setting, settings: readonly Setting[]): Period[] {
  const handlers = [self, ...settings.filter(({ byName }) => byName.has(name))];
  const longestAmong = (some: Setting[]) => some.reduce((ms, each) => Math.max(ms, msOf(each, name, state)), 0);
  const ofAll = { ms: longestAmong(handlers) };
  if (!self.byName.get(name)?.some(periods => state in periods)) {
    return [ofAll];
  }

  const ms = longestAmong(handlers.filter(({ endedAt }) => endedAt === null));
  const longer = handlers.filter(each => msOf(each, name, state) > ms);
  return longer.length === 0 ? [ofAll] : [ofAll, { ms, from: Math.max(...longer.map(({ endedAt }) => endedAt!)) }];
}

function msOf({ byName, periods }: Setting, name: string, state: FinishedState): number {
  const versions = byName.get(name) ?? [{}];
  return Math.max(...versions.map(own => (state in own ? orForever(own[state]) : periods[state])));
}

/** Throws for a row without a retention, as versions before 1.2 have left. */
function settingOf(executors: Omit<StoredExecutors, 'metadata'>, metadata: unknown): Setting {
  const { definitions, retentionMs, retentions = [] } = metadata as RetentionMetadata;
  const byPosition = new Map(retentions.flatMap(({ of, ...periods }) => of.map(position => [position, periods])));
  const byName = new Map<string, RetentionMs[]>();
  definitions.forEach(({ name }, at) => byName.set(name, [...(byName.get(name) ?? []), byPosition.get(at) ?? {}]));

  return { ...executors, byName, periods: periodsOf(kind => orForever(retentionMs![kind])) };
}

function orForever(ms: unknown): number {
  return typeof ms === 'number' ? ms : Infinity;
}

function longestOf(settings: readonly Setting[]): Periods {
  return periodsOf(kind => settings.reduce((ms, { periods }) => Math.max(ms, periods[kind]), 0));
}

function periodsOf(msOf: (kind: keyof Periods) => number): Periods {
  return Object.fromEntries([...finishedStates, 'audit' as const].map(kind => [kind, msOf(kind)])) as Periods;
}
