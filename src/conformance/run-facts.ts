import { AssertionError } from 'node:assert/strict';
import { inspect } from 'node:util';
import { timerMs, type Duration } from '../core/basics/duration.ts';
import { InvalidOptionError } from '../core/basics/errors.ts';
import { isObject } from '../core/basics/known-options.ts';
import type { Fact } from './fact.ts';
import { facts as allFacts } from './facts.ts';
import type { Ability, Harness } from './harness.ts';

/**
 * A fact (conformance test) bound to one harness, which creates the store under test. Pass `title` and `run` to the
 * test function of any test runner.
 */
export interface BoundFact {
  readonly title: string;
  /** Why this fact must be skipped with this harness, or null if it can run. */
  readonly leftOut: string | null;
  readonly run: () => Promise<void>;
}

/** The options for running conformance tests. */
export interface FactsOptions {
  /**
   * The timeout of one fact, from 1 ms to 24 days. If a store call never resolves, that fact fails and the others still
   * run. The pending call isn't cancelled, and its store isn't closed. The test runner's own limit applies as well, and
   * neither can interrupt code that blocks the event loop.
   * @default '30s'
   */
  readonly timeLimit?: Duration;
}

/**
 * Binds all facts to a harness, in order. Those that it can't run have `leftOut` set.
 *
 * @throws InvalidOptionError if `timeLimit` is invalid
 */
export function factsOn(
  harness: Harness,
  facts: readonly Fact[] = allFacts,
  { timeLimit = '30s' }: FactsOptions = {},
): BoundFact[] {
  const limitMs = timerMs(timeLimit, 'timeLimit', 1);

  return facts.map(fact => {
    const leftOut = skipReason(fact, harness);

    return Object.freeze({
      title: fact.title,
      leftOut,
      run: () => (leftOut === null ? runWithTimeout(fact, harness, limitMs) : Promise.reject(new Error(leftOut))),
    });
  });
}

/** The outcome of one conformance test. */
export interface FactResult {
  readonly title: string;
  /** `left out`: the fact was skipped because the harness lacks an ability that it needs. */
  readonly outcome: 'holds' | 'fails' | 'left out';
  /** The error, or the reason for skipping. */
  readonly why: unknown;
}

/** The options of `runFacts()`. */
export interface RunOptions extends FactsOptions {
  /** Runs only the facts whose title contains this string or matches this pattern. */
  readonly only?: string | RegExp;
}

/**
 * Tests a store without a test runner: runs the facts one at a time, each on a new store. A failing fact doesn't reject
 * the promise.
 *
 * @throws InvalidOptionError if `only` matches no title, or `timeLimit` is invalid
 */
export async function runFacts(harness: Harness, { only = '', ...options }: RunOptions = {}): Promise<FactResult[]> {
  const selected = factsOn(harness, allFacts, options).filter(({ title }) => {
    return typeof only === 'string' ? title.includes(only) : title.search(only) >= 0;
  });
  if (selected.length === 0) {
    throw new InvalidOptionError('only', 'match the title of a fact', only);
  }

  const results: FactResult[] = [];

  for (const { title, leftOut, run } of selected) {
    results.push(leftOut === null ? await resultOf(title, run) : { title, outcome: 'left out', why: leftOut });
  }

  return results;
}

/** Formats the results as a readable report: failed and skipped facts with their reasons, and the totals. */
export function report({ name }: Harness, results: readonly FactResult[]): string {
  const failed = results.filter(({ outcome }) => outcome === 'fails');
  const leftOut = results.filter(({ outcome }) => outcome === 'left out');
  const passed = results.length - failed.length - leftOut.length;

  return [
    ...failed.map(({ title, why }) => `FAILS     ${title}\n${indented(why)}\n`),
    ...leftOut.map(({ title, why }) => `LEFT OUT  ${title} (${String(why)})`),
    `${name}: ${passed} of ${results.length} facts hold, ${failed.length} fail, ${leftOut.length} left out`,
  ].join('\n');
}

async function resultOf(title: string, run: () => Promise<void>): Promise<FactResult> {
  try {
    await run();
    return { title, outcome: 'holds', why: null };
  } catch (error) {
    return { title, outcome: 'fails', why: error };
  }
}

/** The timer also keeps the process alive while it is waiting only for a promise that never resolves. */
async function runWithTimeout(fact: Fact, harness: Harness, limitMs: number): Promise<void> {
  let timer: NodeJS.Timeout | undefined;
  const timeout = new Promise<never>((_, reject) => {
    const why = `"${fact.title}" timed out after ${limitMs} ms: a call never resolves, or \`timeLimit\` is too short`;
    timer = setTimeout(() => reject(new AssertionError({ message: why, stackStartFn: runWithTimeout })), limitMs);
  });

  try {
    await Promise.race([fact.run(harness), timeout]);
  } finally {
    clearTimeout(timer);
  }
}

function skipReason({ needs }: Fact, { abilities }: Harness): string | null {
  const missing: Ability[] = needs.filter(ability => !abilities.includes(ability));
  return missing.length === 0 ? null : `the harness lacks ${missing.join(' and ')}`;
}

function indented(why: unknown): string {
  return textOf(why).replaceAll(/^(?=.)/gm, '          ');
}

/** Formats an assertion error as its message, and any other error with its stack trace. */
function textOf(why: unknown): string {
  return isAssertionError(why) ? textOfAssertion(why) : inspect(why);
}

/** Puts the expected and actual values on one line, also if the assertion has a custom message. */
function textOfAssertion({ message, generatedMessage, operator, actual, expected }: AssertionError): string {
  const isComparison = operator === 'strictEqual' || operator === 'deepStrictEqual';
  const isPlain = !isObject(actual) && !isObject(expected);
  if (!isComparison || (!isPlain && message.includes('actual'))) {
    return message;
  }

  const values = `expected ${formatValue(expected)}, got ${formatValue(actual)}`;
  return generatedMessage ? values : `${message.split('\n', 1)[0]}: ${values}`;
}

function isAssertionError(why: unknown): why is AssertionError {
  return (why as { code?: unknown } | null | undefined)?.code === 'ERR_ASSERTION';
}

function formatValue(value: unknown): string {
  return JSON.stringify(value) ?? String(value);
}
