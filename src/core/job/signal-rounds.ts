import { InvalidOptionError } from '../basics/errors.ts';
import { hasFlag, listedName, signalFlags, type Checkpoint } from './steps.ts';

/** A registered symbol, so that the ESM and CommonJS copies of this package share it. */
const repeatedField = Symbol.for('mikro-orm-jobs.definition.repeatedSignals');

/** A stored name has at most 128 characters, including the round's suffix. */
const maxNameLength = 120;

/** The internal field of a definition with `repeatedSignals`. @throws InvalidOptionError */
export function repeatedSignalsField(names: unknown, signals: object = {}): object {
  if (names === undefined) {
    return {};
  }
  if (!Array.isArray(names)) {
    throw new InvalidOptionError('repeatedSignals', 'be an array of names that `signals` declares', names);
  }

  for (const [index, name] of (names as unknown[]).entries()) {
    if (typeof name !== 'string' || !Object.hasOwn(signals, name)) {
      throw new InvalidOptionError(`repeatedSignals[${index}]`, 'be a name that `signals` declares', name);
    }
    if (name.length > maxNameLength) {
      throw new InvalidOptionError(`repeatedSignals[${index}]`, `have at most ${maxNameLength} characters`, name);
    }
  }
  return { [repeatedField]: Object.freeze([...new Set(names as string[])]) };
}

export function repeatedSignalsOf(definition: object): readonly string[] {
  return (definition as { [repeatedField]?: readonly string[] })[repeatedField] ?? [];
}

/** Whether `repeatedSignals` lists the name, ignoring its suffix. */
export function isRepeatedSignal(definition: object, name: string): boolean {
  return repeatedSignalsOf(definition).includes(listedName(name));
}

/** The error omits the suffix, which may come from the job's data. @throws InvalidOptionError */
export function refuseSuffix(name: string): void {
  if (name !== listedName(name)) {
    throw new InvalidOptionError('name', 'have no suffix, because `repeatedSignals` lists it', `${listedName(name)}:…`);
  }
}

/**
 * The stored name of a round. The first has no suffix, so that jobs and senders without `repeatedSignals` agree on it.
 *
 * @param isNumberedByHand whether the job began with a handler that called its first round `name:1`
 */
export function roundName(name: string, round: number, isNumberedByHand = false): string {
  return round === 1 && !isNumberedByHand ? name : `${name}:${round}`;
}

/** The round that a stored name stands for; null if its suffix is anything else. */
export function roundOf(name: string): number | null {
  const suffix = name.slice(listedName(name).length);
  return suffix === '' ? 1 : /^:[1-9]\d{0,8}$/.test(suffix) ? Number(suffix.slice(1)) : null;
}

/** The fields of a signal's row that identify its round. */
export type RoundRow = Pick<Checkpoint, 'name' | 'state' | 'total' | 'deadline'>;

/** Whether a handler has waited for this signal. A sender's own row has no deadline. */
export function wasAwaited(signal: RoundRow | undefined): signal is RoundRow {
  return signal !== undefined && (signal.state !== 'sent' || signal.deadline !== null);
}

/** Whether senders go on to the next round. They stop at one that has timed out with `isLast`, which refuses them. */
export function isClosedRound(round: RoundRow | undefined): boolean {
  return round !== undefined && round.state !== 'open' && !hasFlag(round, signalFlags.last);
}

/** Whether a job calls its first round `name:1`, given its rows with the names `name` and `name:1`. */
export function isNumberedByHand(plain: RoundRow | undefined, numbered: RoundRow | undefined): boolean {
  return numbered !== undefined && (plain === undefined || (wasAwaited(numbered) && !wasAwaited(plain)));
}

/** The names of the rows in `StoredRounds.first`. */
export function firstRoundNames(name: string): readonly string[] {
  return [name, `${name}:1`, `${name}:2`];
}

/** What a store reads about the rounds of one signal. See `isClosedRound`. */
export interface StoredRounds {
  /** The job's version; null if the job doesn't exist. */
  readonly version: string | null;
  /** The job's rows among `firstRoundNames`. */
  readonly first: readonly RoundRow[];
  /** The last of the closed rounds from 2 on, which have no gaps; 1 if the second isn't closed. */
  readonly lastClosed: number;
}

/** Where a sender of a repeated signal begins. */
export interface FreeRound {
  /** The first round that isn't closed. */
  readonly round: number;
  readonly isNumberedByHand: boolean;
  /** Whether the job is known to have `repeatedSignals` for this name. */
  readonly repeats: boolean;
  /** Whether its handler has waited for the signal without `repeatedSignals`, and so would read no later round. */
  readonly waitsOnce: boolean;
}

export function freeRoundOf(name: string, { first, lastClosed }: StoredRounds): FreeRound {
  const [plain, numbered, second] = firstRoundNames(name).map(each => first.find(row => row.name === each));
  const isByHand = isNumberedByHand(plain, numbered);
  const isFirstFree = !isClosedRound(isByHand ? numbered : plain);
  const repeats = first.some(row => hasFlag(row, signalFlags.repeated));

  return {
    round: isFirstFree ? 1 : lastClosed + 1,
    isNumberedByHand: isByHand,
    repeats,
    waitsOnce: !repeats && wasAwaited(plain) && !wasAwaited(second),
  };
}
