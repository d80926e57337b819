import type { ResolvedRetention } from '../../core/attempts/executor-options.ts';
import type { StoredExecutors } from '../../core/contracts/store.ts';
import { finishedStates, type FinishedState } from '../../core/job/states.ts';
import { readStored } from '../../core/job/stored-fields.ts';
import type { ExecutorMetadata } from '../../core/rules/executor-metadata.ts';

/** In milliseconds; `Infinity` means forever. */
type Periods = Readonly<Record<keyof ResolvedRetention, number>>;

/** How long one executor keeps the rows that all executors share. */
export interface SharedRetention {
  /** For the audit trail, and for each job that `shorter` doesn't name. */
  readonly longest: Periods;
  /** One entry for each state and period, however many definitions have it. */
  readonly shorter: ReadonlyArray<{ readonly state: FinishedState; readonly ms: number; readonly names: string[] }>;
  /** The old executors whose rows must stay, because nothing else records how long their jobs are kept. */
  readonly keptExecutors: readonly string[];
}

interface Setting extends StoredExecutors {
  readonly names: readonly string[];
  readonly periods: Periods;
}

/**
 * A job gets the longest retention among the executors that handle any version of its definition, or among all if none
 * does. No executor deletes a job earlier than its `own` retention says. Executors that stopped long ago count only for
 * the definitions that no recent one handles, such as those of a monthly run. Never throws.
 */
export function sharedRetention(own: ResolvedRetention, stored: readonly StoredExecutors[]): SharedRetention {
  const settings = stored.flatMap(each => readStored(each.metadata, metadata => settingOf(each, metadata)) ?? []);
  const recent = settings.filter(({ isRecent }) => isRecent);
  const ofRecent = longestOf(own, recent);
  const handled = new Set(recent.flatMap(({ names }) => names));
  const old = settings
    .map(each => ({ ...each, names: each.names.filter(name => !handled.has(name)) }))
    .filter(({ names, periods }) => names.length > 0 && finishedStates.some(state => periods[state] > ofRecent[state]));

  const counted = [...recent, ...old];
  const longest = { ...longestOf(own, counted), audit: ofRecent.audit };
  const shorter = finishedStates.flatMap(state => {
    const byName = new Map<string, number>();
    for (const { names, periods } of counted) {
      for (const name of names) byName.set(name, Math.max(periods[state], byName.get(name) ?? own[state] ?? Infinity));
    }

    const names = [...byName.keys()].filter(name => byName.get(name)! < longest[state]).sort();
    return [...Map.groupBy(names, name => byName.get(name)!)].map(([ms, names]) => ({ state, ms, names }));
  });

  return { longest, shorter, keptExecutors: old.map(({ id }) => id) };
}

const kinds = [...finishedStates, 'audit'] as const;

/** Throws for a row without a retention, as versions before 1.2 have left. */
function settingOf(executors: StoredExecutors, metadata: unknown): Setting {
  const { definitions, retentionMs } = metadata as ExecutorMetadata;
  const periods = periodsOf(kind => (typeof retentionMs![kind] === 'number' ? retentionMs![kind] : Infinity));

  return { ...executors, names: definitions.map(({ name }) => name), periods };
}

function longestOf(own: ResolvedRetention, settings: readonly Setting[]): Periods {
  return periodsOf(kind => settings.reduce((ms, { periods }) => Math.max(ms, periods[kind]), own[kind] ?? Infinity));
}

function periodsOf(msOf: (kind: keyof Periods) => number): Periods {
  return Object.fromEntries(kinds.map(kind => [kind, msOf(kind)])) as Periods;
}
