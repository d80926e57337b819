import { createHash } from 'node:crypto';
import { byFirstLine } from '../../core/internal-api/keys.ts';
import { decodeArray } from '../../core/input/encoded-array.ts';
import type {
  DeadLetterFilter,
  DeadLetterGroup,
  JobFilter,
  JobPage,
  Jobs,
  JobState,
  PageOptions,
} from '../../index.ts';
import { CliError, exitCodes } from '../cli-error.ts';
import type { Options } from '../options/option.ts';
import type { Invocation } from './command.ts';

/** A job filter, narrowed to the dead-letter group with the id `group`. */
export interface Selection extends JobFilter {
  readonly group?: string;
}

export const deadLetterStates: readonly JobState[] = ['failed', 'interrupted', 'cancelled'];

export const groupOption: Options = {
  group: { value: 'KEY', summary: 'Only the jobs of a failure group, by the key that `status` prints.' },
};

/**
 * A short name for a group of jobs or messages. Its `id` is too long to type, and ends with the time of its latest
 * failure. Its `pattern` can't serve, because that may be masked.
 */
export function groupKey({ id }: { readonly id: string }): string {
  return keyOf(decodeArray(id).slice(0, -1));
}

/** The key that version 1.5 prints for a group of jobs. */
function firstLineKey({ state, name, version, reason, pattern }: DeadLetterGroup): string {
  return keyOf([state, name, version, reason, pattern]);
}

function keyOf(traits: readonly unknown[]): string {
  return createHash('sha256').update(JSON.stringify(traits)).digest('hex').slice(0, 8);
}

/**
 * The key in `--group`, if that is given.
 *
 * @throws CliError for other text, such as a group's `id` from the API
 */
export function typedGroupKey(values: Invocation['values']): string | undefined {
  const key = values.text('group')?.trim().toLowerCase();
  if (key !== undefined && !/^[0-9a-f]{8}$/.test(key)) {
    const message = '--group takes the eight-character key that `status` prints, not the `id` that `groups()` returns.';
    throw new CliError('NOT_FOUND', exitCodes.problemFound, message);
  }

  return key;
}

/**
 * Narrows the filter to the group of `--group`, if that is given.
 *
 * @throws CliError if none of the latest 10,000 dead letters that match the filter is in that group
 */
export async function withGroup({ jobs, values }: Invocation, filter: JobFilter): Promise<Selection> {
  const key = typedGroupKey(values);
  if (key === undefined) {
    return filter;
  }

  const states = deadLetterStates.filter(state => filter.states?.includes(state) ?? true);
  const groupsBy = async (grouping: object) => {
    return states.length === 0
      ? []
      : (await jobs.deadLetters.groups({ ...filter, ...grouping, states, newest: 10_000 })).groups;
  };
  const group =
    (await groupsBy({})).find(each => groupKey(each) === key) ??
    (await groupsBy({ [byFirstLine]: true })).find(each => firstLineKey(each) === key);
  if (group === undefined) {
    const message = `No matching job is in the failure group "${key}". Use the filters that \`status\` prints with it.`;
    throw new CliError('NOT_FOUND', exitCodes.problemFound, message);
  }

  return { ...filter, states: [group.state], group: group.id };
}

/** The selection as a filter for `jobs.deadLetters`, which refuses the fields that a group determines. */
export function deadLetterFilter(selection: Selection): DeadLetterFilter {
  const { states: _, names: __, reasons: ___, finishedBefore: ____, ...others } = selection;
  return selection.group === undefined ? selection : others;
}

export function listSelected(jobs: Jobs, selection: Selection, page: PageOptions): Promise<JobPage> {
  return selection.group === undefined
    ? jobs.admin.list(selection, page)
    : jobs.deadLetters.list(deadLetterFilter(selection), page);
}
