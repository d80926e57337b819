import { microsOfMs, type Clock, type Micros } from '../../core/basics/clock.ts';

/** A message waits for at most about this long for a connection that a handler has borrowed. */
const longestShort = microsOfMs(250);
const streakNeeded = 10;

/** How many attempts of a definition in a row were short, and how many of those also ended with their commit. */
interface Streaks {
  short: number;
  prompt: number;
}

interface TimedAttempt {
  readonly attempt: { readonly startedAt: Micros };
  readonly hasJustCommitted: boolean | null;
}

/**
 * Predicts from each definition's recent attempts which slots are free soon. Handlers may borrow connections for these,
 * and a claim can overlap their COMMIT.
 */
export class ShortAttempts {
  readonly #clock: Clock;
  readonly #streaks = new Map<object, Streaks>();
  readonly #working = new Set<TimedAttempt>();
  readonly #ending = new Map<TimedAttempt, Streaks>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The attempts that are expected to be short, and haven't reached their COMMIT. */
  get working(): number {
    const since = this.#clock.now() - longestShort;
    let count = 0;
    for (const { attempt } of this.#working) count += Number(attempt.startedAt > since);

    return count;
  }

  /** The attempts that are expected to end with the reply to their COMMIT. */
  get ending(): number {
    return this.#ending.size;
  }

  begun(run: TimedAttempt, definition: object): void {
    if (this.#streaksOf(definition).short >= streakNeeded) this.#working.add(run);
  }

  /** @returns whether `ending` has grown */
  committing(run: TimedAttempt, definition: object): boolean {
    const streaks = this.#streaksOf(definition);
    const isEnding = streaks.prompt >= streakNeeded && this.#working.delete(run);
    if (isEnding) this.#ending.set(run, streaks);

    return isEnding;
  }

  ended(run: TimedAttempt, definition: object): void {
    const now = this.#clock.now();
    const streaks = this.#streaksOf(definition);
    this.#working.delete(run);
    this.#ending.delete(run);

    streaks.short = now - run.attempt.startedAt < longestShort ? streaks.short + 1 : 0;
    // A handler that waits for anything after its commit may be adding a job, which an early claim would miss.
    if (run.hasJustCommitted !== null) streaks.prompt = run.hasJustCommitted ? streaks.prompt + 1 : 0;
  }

  /** Claimed jobs have waited in vain for the slots of the ending attempts. */
  overdue(): void {
    this.#ending.forEach(streaks => (streaks.prompt = 0));
    this.#ending.clear();
  }

  #streaksOf(definition: object): Streaks {
    let streaks = this.#streaks.get(definition);
    if (streaks === undefined) this.#streaks.set(definition, (streaks = { short: 0, prompt: 0 }));

    return streaks;
  }
}
