import { dateOf, microsOfMs, type Clock, type Micros } from '../../core/basics/clock.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import { slicesOf } from '../../core/basics/slices.ts';
import type {
  DefinedLimit,
  DueKey,
  HeldKey,
  KeyState,
  LimitKeyStatus,
  LimitKeyStore,
  StartQuestion,
} from '../../core/contracts/limits.ts';
import { effectiveLimit, type Limit } from '../../core/job/limit.ts';
import type { JobState } from '../../core/job/states.ts';
import {
  isConfigured,
  keyCapacity,
  rateWindowEnd,
  rateWindowStart,
  type KeyCapacity,
} from '../../core/rules/limit-keys.ts';

export const maxListed = 1000;
export const maxBacklog = 1000;
/** Keys per statement. On SQLite a statement blocks the event loop. */
const batchSize = 200;
const noLimit: Limit = Object.freeze({ concurrency: null, rate: null, ordered: false });

/** A key's state, with the limits that apply to it. */
export interface KeyReading extends KeyState, Pick<KeyCapacity, 'full' | 'nextStartAt'> {
  readonly limit: Limit;
  /** When the rate limit allowed or will allow the next start; null if it has done so for a whole period. */
  readonly rateOpensAt: Micros | null;
}

type Definition = Pick<DefinedLimit, 'name' | 'version'>;

interface KeyQuestion {
  readonly key: string;
  /** Whose limits to apply. @default those of the key's oldest unfinished job, otherwise of its newest attempt */
  readonly definition?: Definition;
}

interface Page {
  readonly after: string;
  readonly limit: number;
}

/** Combines what is stored of keys with the limits that active executors declare. Use one for each admin call. */
export class KeyReader {
  readonly definitions: readonly DefinedLimit[];
  readonly #store: LimitKeyStore;
  readonly #clock: Clock;
  readonly #late: AbortSignal | undefined;
  #dueKeys: Promise<DueKey[]> | undefined;

  /** @param late once it is aborted, the store isn't called again */
  static async open(store: LimitKeyStore, clock: Clock, late?: AbortSignal): Promise<KeyReader> {
    late?.throwIfAborted();
    return new KeyReader(store, await store.definitions(), clock, late);
  }

  constructor(store: LimitKeyStore, definitions: readonly DefinedLimit[], clock: Clock, late?: AbortSignal) {
    this.definitions = definitions;
    this.#store = store;
    this.#clock = clock;
    this.#late = late;
  }

  limitOf(definition: Definition | null | undefined): Limit | undefined {
    return this.definitions.find(({ name, version }) => name === definition?.name && version === definition.version)
      ?.limit;
  }

  /** Returns one reading for each question, in the same order. */
  async read(questions: readonly KeyQuestion[]): Promise<KeyReading[]> {
    const readings: KeyReading[] = [];
    for (const batch of slicesOf(questions, batchSize)) {
      readings.push(...(await this.#readBatch(batch)));
    }

    return readings;
  }

  async given(keys: readonly string[], { after, limit }: Page): Promise<KeyReading[]> {
    const sorted = await this.#inTime().findKeys({ after, keys });
    return this.read(sorted.slice(0, limit).map(key => ({ key })));
  }

  /** The keys that are full, paused or overridden. Only keys with settings, running jobs or recent starts can be. */
  async notable({ after, limit }: Page): Promise<KeyReading[]> {
    const limits = this.definitions.map(definition => definition.limit);
    const concurrencies = limits.flatMap(({ concurrency }) => concurrency ?? []);
    const windows = limits.flatMap(({ rate }) => (rate === null ? [] : rateWindowStart(rate, this.#clock.now())));
    // With a long period, a key's starts may be far from the newest. Its waiting jobs reveal it.
    const waiting = windows.length === 0 ? [] : await this.dueKeys();
    const candidates = await this.#inTime().findKeys({
      after,
      keys: waiting.flatMap(due => (due.key !== null && this.limitOf(due)?.rate ? due.key : [])),
      configured: limit,
      ...(concurrencies.length > 0 && { minRunning: Math.min(...concurrencies) }),
      ...(windows.length > 0 && { startedAfter: Math.min(...windows) }),
    });

    const found: KeyReading[] = [];
    for (const batch of slicesOf(candidates, batchSize)) {
      found.push(...(await this.#readBatch(batch.map(key => ({ key })))).filter(isNotable));
      if (found.length >= limit) {
        break;
      }
    }
    return found.slice(0, limit);
  }

  /** The ordered keys that an interrupted job holds, longest first. @param others further ones, if there is room */
  async held(limit: number, others: ReadonlyArray<Omit<HeldKey, 'waiting'>> = []): Promise<HeldKey[]> {
    const names = this.definitions.filter(definition => definition.limit.ordered).map(({ name }) => name);
    const keys = names.length === 0 ? [] : await this.#inTime().interruptedKeys(names, limit);
    const held = (await this.read(keys))
      .flatMap(({ key, first }, index) =>
        first?.state === 'interrupted'
          ? { key, scope: first.scope, id: first.id, since: dateOf(keys[index]!.since) }
          : [],
      )
      .concat(others)
      .slice(0, limit);
    const backlogs = await this.#inTime().backlogs(
      held.map(({ key }) => key),
      maxBacklog,
    );

    return held.map((each, index) => ({ ...each, waiting: backlogs[index]! }));
  }

  /** The keys with due jobs of definitions with a `limit`. */
  async dueKeys(): Promise<DueKey[]> {
    return (this.#dueKeys ??= this.#inTime().dueKeys(lane => this.limitOf(lane) !== undefined));
  }

  async #readBatch(questions: readonly KeyQuestion[]): Promise<KeyReading[]> {
    const now = this.#clock.now();
    const states = await this.#inTime().states(questions.map(({ key }) => key));
    const limited = states.map((state, index) => {
      const defined = [questions[index]!.definition, state.first, state.last].map(each => this.limitOf(each));
      return { ...state, limit: effectiveLimit(defined.find(Boolean) ?? noLimit, state.settings) };
    });

    const questionsByRate = new Map<string, StartQuestion>();
    for (const { key, limit } of limited) {
      if (limit.rate !== null) {
        const question = questionsByRate.get(rateIdOf(limit)) ?? { keys: [], ...startsOf(limit.rate, now) };
        questionsByRate.set(rateIdOf(limit), { ...question, keys: [...question.keys, key] });
      }
    }
    const answers = await this.#inTime().nthNewestStarts([...questionsByRate.values()]);
    const starts = new Map([...questionsByRate.keys()].map((id, index) => [id, answers[index]!]));

    return limited.map(state => readingOf(state, starts.get(rateIdOf(state.limit))?.get(state.key) ?? null, now));
  }

  #inTime(): LimitKeyStore {
    this.#late?.throwIfAborted();
    return this.#store;
  }
}

function rateIdOf({ rate }: Limit): string {
  return `${rate?.max}/${rate?.perMs}`;
}

/** Reaches back a second period, to find when a rate that is no longer used up allowed the next start. */
function startsOf(rate: NonNullable<Limit['rate']>, now: Micros): Omit<StartQuestion, 'keys'> {
  return { n: rate.max, after: rateWindowStart(rate, rateWindowStart(rate, now)), until: rateWindowEnd(rate, now) };
}

/** @param decisiveStartAt the `rate.max`-th newest start: the rate is used up while that is within the period */
function readingOf(state: KeyState & { limit: Limit }, decisiveStartAt: Micros | null, now: Micros): KeyReading {
  const { limit, running } = state;
  const rateOpensAt = decisiveStartAt === null ? null : decisiveStartAt + microsOfMs(limit.rate!.perMs);
  const starts = rateOpensAt !== null && rateOpensAt > now ? limit.rate!.max : 0;
  const { full, nextStartAt } = keyCapacity(limit, { running, starts, oldestStartAt: decisiveStartAt });

  return { ...state, full, nextStartAt, rateOpensAt };
}

function isNotable({ full, settings }: KeyReading): boolean {
  return full !== null || isConfigured(settings);
}

export function statusOf({ key, settings, limit, running, full, nextStartAt }: KeyReading): LimitKeyStatus {
  const { isPaused, concurrency, rate, changedBy, updatedAt } = settings;

  return Object.freeze({
    key,
    isPaused,
    limit,
    override: concurrency === null && rate === null ? null : { concurrency, rate },
    running,
    full,
    nextStartAt: nextStartAt === null ? null : dateOf(nextStartAt),
    changedBy,
    updatedAt: updatedAt === null ? null : dateOf(updatedAt),
  });
}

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
