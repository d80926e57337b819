import type { ExecutorSnapshot } from '../contracts/job-queries.ts';

type Kind = keyof NonNullable<ExecutorSnapshot['retentionMs']>;

interface Setting {
  /** The executor's name. */
  readonly executor: string;
  readonly host: string;
  /** Null for all. They tell the executors of a host apart, whose default name is that of the host. */
  readonly queues: readonly string[] | null;
  /** Null for forever. */
  readonly ms: number | null;
}

/** A key of the `retention` option on which running executors disagree. */
export interface RetentionConflict {
  readonly kind: Kind;
  readonly shortest: Setting;
  readonly longest: Setting;
}

const kinds: readonly Kind[] = ['succeeded', 'cancelled', 'failed', 'interrupted', 'audit'];

/** Compares the active executors that are alive. */
export function retentionConflicts(active: readonly ExecutorSnapshot[], now: Date): RetentionConflict[] {
  const leased = active.filter(({ leaseUntil }) => leaseUntil !== null && leaseUntil > now);
  // Executors with a lease never retire the row that a crashed executor without one has left.
  const alive = leased.length > 0 ? leased : active.filter(({ leaseUntil }) => leaseUntil === null);

  return kinds.flatMap(kind => {
    const settings = alive
      .flatMap(({ name, host, queues, retentionMs }) => {
        const ms = retentionMs?.[kind];
        return ms === null || typeof ms === 'number' ? [{ executor: name, host, queues, ms }] : [];
      })
      .sort((a, b) => (a.ms ?? Number.MAX_VALUE) - (b.ms ?? Number.MAX_VALUE));
    const [shortest, longest] = [settings[0], settings.at(-1)];

    return shortest && longest && shortest.ms !== longest.ms ? [{ kind, shortest, longest }] : [];
  });
}

export function describeConflict({ kind, shortest, longest }: RetentionConflict): string {
  return `\`retention.${kind}\` is ${describeSetting(shortest)}, but ${describeSetting(longest)}`;
}

const units = Object.entries({ d: 86_400_000, h: 3_600_000, m: 60_000, s: 1000 });

/** The duration isn't rounded, so that two different ones never look equal. */
function describeSetting({ executor, host, queues, ms }: Setting): string {
  const [unit, length] = units.find(([, each]) => ms !== null && ms % each === 0) ?? ['ms', 1];
  const served = queues === null ? 'all queues' : `queues: ${queues.join(', ')}`;

  return `${ms === null ? 'unlimited' : `${ms / length}${unit}`} in executor ${executor} on ${host} (${served})`;
}
