/** The API calls that the library's advice mentions, with the equivalent CLI commands. */
const commandFor: ReadonlyArray<readonly [call: string, command: string]> = [
  ['call `jobs.queues.resume()`', 'use `resume`'],
  ['with `jobs.queues.limit()`', 'with `limit`'],
  ['call `runNow()`', 'use `run-now`'],
  ['call `resurrect()`', 'use `resurrect`'],
  ['call `markSucceeded()`', 'use `mark-succeeded`'],
  ['call `retry()`', 'use `retry`'],
  ['`markSucceeded()`', '`mark-succeeded`'],
  ['`retry()`', '`retry`'],
];

/** Replaces the method names in `whyWaiting().text` with CLI command names. */
export function inWordsOfCommands(text: string): string {
  return commandFor.reduce((rest, [call, command]) => rest.replaceAll(call, command), text);
}
