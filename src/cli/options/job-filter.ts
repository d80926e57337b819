import {
  failureReasons,
  finishedStates,
  jobStates,
  type FailureReason,
  type JobFilter,
  type JobState,
} from '../../index.ts';
import { wrongUse } from '../cli-error.ts';
import type { Given, Options } from './option.ts';
import { instantOf } from './instant.ts';

/** The filters of `list`, and of every command that changes jobs. */
export const filterOptions: Options = {
  state: { value: 'STATE', isList: true, summary: `Filters by state: ${jobStates.join(', ')}.` },
  queue: { value: 'QUEUE', isList: true, summary: 'Filters by queue.' },
  name: { value: 'NAME', isList: true, summary: 'Filters by job name, such as card.charge.' },
  scope: { value: 'SCOPE', summary: "Filters by scope; '' selects jobs without a scope. Default: all scopes." },
  reason: { value: 'REASON', isList: true, summary: 'Filters by failure reason: timeout, handler_error, …' },
  since: {
    value: 'TIME',
    summary: 'Only jobs created (for finished states: finished) since 30m, 2h, 1d, 13:40 or 2026-12-24.',
  },
  metadata: { value: 'KEY=VALUE', isList: true, summary: 'Filters by a metadata entry.' },
  text: { value: 'TEXT', summary: 'Searches IDs, metadata, errors and payloads.' },
  limit: { value: 'N', summary: 'The maximum number of jobs.' },
};

/** @throws CliError for an invalid filter, so that a typo doesn't make a command change more jobs */
export function jobFilterOf(given: Given, now: number, usual: readonly JobState[] = []): JobFilter {
  const states = given.list('state') === undefined ? usual : oneOf(given, 'state', jobStates);
  const [queues, names, scope, text] = [
    given.list('queue'),
    given.list('name'),
    given.text('scope'),
    given.text('text'),
  ];
  const since = given.text('since');

  return {
    ...(states.length > 0 && { states }),
    ...(queues !== undefined && { queues }),
    ...(names !== undefined && { names }),
    ...(scope !== undefined && { scope }),
    ...(text !== undefined && { text }),
    ...(given.has('reason') && { reasons: oneOf<FailureReason>(given, 'reason', failureReasons) }),
    ...(since !== undefined && { [isOfFinished(states) ? 'finishedFrom' : 'createdFrom']: instantOf(since, now) }),
    ...(given.has('metadata') && { metadata: labelsOf(given.list('metadata')!) }),
  };
}

export function isOfFinished(states: readonly JobState[] | undefined = []): boolean {
  return states.length > 0 && states.every(state => (finishedStates as readonly JobState[]).includes(state));
}

/** The value of `--limit`, or undefined for no limit. */
export function limitOf(given: Given): number | undefined {
  const text = given.text('limit');
  if (text !== undefined && !/^[1-9]\d{0,8}$/.test(text)) {
    throw wrongUse(`Invalid --limit "${text}". Use an integer from 1 to 999999999.`);
  }

  return text === undefined ? undefined : Number(text);
}

/** Validates an option's values against `known`. Values may be comma-separated: `--state failed,interrupted`. */
export function oneOf<T extends string>(given: Given, option: string, known: readonly T[]): readonly T[] {
  const values = given.list(option)!.flatMap(value => value.split(','));
  const unknown = values.find(value => !known.includes(value as T));
  if (unknown !== undefined) {
    throw wrongUse(`Invalid --${option} "${unknown}". Use one of: ${known.join(', ')}.`);
  }

  return values as T[];
}

function labelsOf(labels: readonly string[]): Readonly<Record<string, string>> {
  return Object.fromEntries(
    labels.map(label => {
      const [, key, value] = /^([^=]+)=(.*)$/s.exec(label) ?? [];
      if (key === undefined) {
        throw wrongUse(`Invalid --metadata "${label}". Use KEY=VALUE.`);
      }
      return [key, value!];
    }),
  );
}
