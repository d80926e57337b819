import { InvalidOptionError } from '../core/basics/errors.ts';
import type { Store } from '../core/contracts/store.ts';
import { formerNamesOf, type DefinitionKey } from '../core/job/conversions.ts';
import { keyNameOf } from '../core/job/key-name.ts';
import { hasOneLimitKey } from '../core/job/limit.ts';
import { holdingStates } from '../core/job/states.ts';
import { storedKeyNames } from '../core/rules/executor-metadata.ts';

/**
 * Refuses a definition whose `from` would give it other keys than the earlier releases use (see `keyNameOf`). Keys that
 * any stored executor has used are accepted, so that a restart or a rollback is never refused.
 *
 * @throws InvalidOptionError
 */
export async function refuseChangedKeys(store: Store, definitions: readonly DefinitionKey[]): Promise<void> {
  const executors = await store.distinctExecutors(0);
  const stored = Map.groupBy(storedKeyNames(executors.map(({ metadata }) => metadata)), ({ name }) => name);

  for (const definition of definitions) {
    const names = [definition.name, ...formerNamesOf(definition)];
    // Definitions that are combined can keep the keys of only one. Those of the current name take precedence.
    const used = stored.get(definition.name) ?? names.flatMap(name => stored.get(name) ?? []);
    const previous = used[0]?.keyName;
    if (previous === undefined || used.some(({ keyName }) => keyName === keyNameOf(definition))) continue;

    if (hasOneLimitKey(definition) || (await mayHaveKeys(store, [...new Set([...names, previous])]))) {
      throw changedKeysError(definition, previous);
    }
  }
}

const examinedJobs = 1000;

/** Finished jobs count too: they show that the running release may enqueue another with such a key at any time. */
async function mayHaveKeys(store: Store, names: readonly string[]): Promise<boolean> {
  const page = { after: null, limit: examinedJobs, hasTimeout: false };
  const unfinished = await store.list({ names, states: holdingStates }, page);
  if (unfinished.length === examinedJobs) return true;

  const jobs = [...unfinished, ...(await store.list({ names }, page))];
  return jobs.some(({ job }) => job.dedupe !== undefined || job.metadata.messageName !== undefined);
}

function changedKeysError(definition: DefinitionKey, previous: string): InvalidOptionError {
  const message =
    `The definition "${definition.name}" has had the keys of "${previous}", and would now get those of ` +
    `"${keyNameOf(definition)}". Its limit, \`dedupe\` keys and ids as a subscriber would not hold across this ` +
    `deployment. Make "${previous}" the first name in its \`from\`: \`from: { '${previous}': {}, … }\`. The entry needs ` +
    'no conversions.';

  return new InvalidOptionError('from', `have "${previous}" as its first name`, undefined, { message });
}
