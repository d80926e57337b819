import { InvalidOptionError } from '../core/basics/errors.ts';
import type { Store } from '../core/contracts/store.ts';
import { cancelJobOptionsOf } from '../core/job/cancel-job.ts';
import {
  conversionFor,
  conversionsOf,
  formerNamesOf,
  originalsOf,
  unchangedFailureJobError,
  type DefinitionKey,
} from '../core/job/conversions.ts';
import { failureJobOptionsOf } from '../core/job/failure-job.ts';
import { keyNameOf } from '../core/job/key-name.ts';
import { hasOneLimitKey } from '../core/job/limit.ts';
import { holdingStates } from '../core/job/states.ts';
import type { DeclaredSchedule } from '../core/recurring/recurring-options.ts';
import { cancelJobLookup, failureJobLookup, storedKeyNames } from '../core/rules/executor-metadata.ts';

/**
 * Refuses a definition whose `from` would give it other keys than the earlier releases use (see `keyNameOf`). Keys that
 * any stored executor has used are accepted, so that a restart or a rollback is never refused.
 *
 * @throws InvalidOptionError
 */
export async function refuseChangedKeys(
  store: Store,
  definitions: readonly DefinitionKey[],
  schedules: readonly DeclaredSchedule[],
): Promise<void> {
  refuseSharedKeys(definitions);
  const executors = (await store.distinctExecutors(0)).map(({ metadata }) => metadata);
  for (const each of definitions.flatMap(own => [own, ...originalsOf(own)])) {
    refuseUnchangedFailureJobs(each, executors);
  }

  const stored = Map.groupBy(storedKeyNames(executors), ({ name }) => name);

  for (const definition of definitions) {
    // Its own name comes first only if the user has asked for keys of its own.
    if (formerNamesOf(definition)[0] === definition.name) continue;

    const names = [definition.name, ...formerNamesOf(definition)];
    // Definitions that are combined can keep the keys of only one. Those of the current name take precedence.
    const used = stored.get(definition.name) ?? names.flatMap(name => stored.get(name) ?? []);
    const previous = used[0]?.keyName;
    if (previous === undefined || used.some(({ keyName }) => keyName === keyNameOf(definition))) continue;

    const keepsLimit = hasOneLimitKey(definition) && used.some(({ hasLimit }) => hasLimit);
    const hasSchedule = schedules.some(({ template }) => template.name === definition.name);
    if (keepsLimit || hasSchedule || (await mayHaveKeys(store, [...new Set([...names, previous])]))) {
      throw changedKeysError(definition, previous);
    }
  }
}

/** Two kinds of work with the keys of one name would drop each other's jobs as duplicates. */
function refuseSharedKeys(definitions: readonly DefinitionKey[]): void {
  for (const [keyName, group] of Map.groupBy(definitions, keyNameOf)) {
    const current = group.filter(each => !group.some(other => conversionFor(other, each)));
    const names = [...new Set(current.map(({ name }) => name))];
    if (names.length < 2) continue;

    const name = names.findLast(each => each !== keyName);
    const message =
      `"${names.join('" and "')}" would share the \`dedupe\` keys and the limit of "${keyName}". Give "${name}" keys ` +
      `of its own: \`from: { '${name}': {}, … }\`. If it is the same work, convert the other's versions in its \`from\`.`;
    throw new InvalidOptionError('from', 'give each definition its own keys', name, { message });
  }
}

/** Only the stored executors show that a failure job at a later version than '1' hasn't changed with its original. */
function refuseUnchangedFailureJobs(definition: DefinitionKey, executors: readonly unknown[]): void {
  const current = [failureJobOptionsOf(definition), cancelJobOptionsOf(definition)].flatMap(each => each ?? []);
  const conversions = conversionsOf(definition);
  if (current.length === 0 || conversions.length === 0) return;

  const lookups = executors.flatMap(each => [failureJobLookup([each]), cancelJobLookup([each])]);
  const same = current.find(({ name, version }) => {
    const hadThisJob = (key: DefinitionKey) =>
      lookups.map(lookup => lookup(key)).some(job => job?.name === name && job.version === version);

    // A kept handler of the old version may share the new failure job, which must not refuse a restart of that release.
    return !hadThisJob(definition) && conversions.some(hadThisJob);
  });
  if (same) throw unchangedFailureJobError(definition, same);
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
    `"${keyNameOf(definition)}". Its limit, schedule, \`dedupe\` keys and ids as a subscriber would not hold across this ` +
    `deployment. Make "${previous}" the first name in its \`from\`: \`from: { '${previous}': {}, … }\`. The entry needs ` +
    `no conversions. If it is other work, make "${definition.name}" the first name instead.`;

  return new InvalidOptionError('from', `have "${previous}" as its first name`, undefined, { message });
}
