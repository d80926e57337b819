import { isPadded } from '../../core/input/invisible-characters.ts';
import {
  failureReasons,
  finishedStates,
  jobStates,
  type FailureReason,
  type JobFilter,
  type JobState,
} from '../../index.ts';
import { usageError } from '../cli-error.ts';
import type { Printer } from '../output/printer.ts';
import type { OptionValues, Options } from './option.ts';
import { periodOf } from './period.ts';

/** The filters of `list`, and of every command that changes jobs. */
export const filterOptions: Options = {
  state: { value: 'STATE', isList: true, summary: `Filters by state: ${jobStates.join(', ')}.` },
  queue: { value: 'QUEUE', isList: true, summary: 'Filters by queue.' },
  name: { value: 'NAME', isList: true, summary: 'Filters by job name, such as card.charge.' },
  scope: { value: 'SCOPE', summary: "Filters by scope; '' selects jobs without a scope. Default: all scopes." },
  reason: { value: 'REASON', isList: true, summary: 'Filters by failure reason: timeout, handler_error, …' },
  since: {
    value: 'TIME',
    summary: 'Only jobs created (for finished states: finished) since 30m, 9am, 13:40, yesterday or 2026-12-24.',
  },
  before: { value: 'TIME', summary: 'Only jobs created (for finished states: finished) before this time, such as 7d.' },
  subject: { value: 'SUBJECT', summary: 'Filters by subject, such as order:42.' },
  metadata: { value: 'KEY=VALUE', isList: true, summary: 'Filters by a metadata entry.' },
  text: { value: 'TEXT', summary: 'Searches for a substring of IDs, metadata, errors and payloads.' },
  'batch-of': { value: 'ID', summary: "Only the members of this job's batches." },
  limit: { value: 'N', summary: 'The maximum number of jobs.' },
};

/** @throws CliError for an invalid filter, so that a typo doesn't make a command change more jobs */
export function jobFilterOf(values: OptionValues, now: number, defaultStates: readonly JobState[] = []): JobFilter {
  const states = values.list('state') === undefined ? defaultStates : oneOf(values, 'state', jobStates);
  const [queues, names, scope, text] = [
    values.list('queue'),
    values.list('name'),
    values.text('scope'),
    values.text('text'),
  ];
  const { since, before } = periodOf(values, now);
  const event = areAllFinished(states) ? 'finished' : 'created';

  return {
    ...(states.length > 0 && { states }),
    ...(queues !== undefined && { queues }),
    ...(names !== undefined && { names }),
    ...(scope !== undefined && { scope }),
    ...(text !== undefined && { text }),
    ...(values.has('subject') && { subject: values.text('subject')! }),
    ...(values.has('reason') && { reasons: oneOf<FailureReason>(values, 'reason', failureReasons) }),
    ...(since !== undefined && { [`${event}From`]: since }),
    ...(before !== undefined && { [`${event}Before`]: before }),
    ...(values.has('metadata') && { metadata: parseMetadata(values.list('metadata')!) }),
  };
}

/** Explains an empty result. Names may contain commas, spaces and `@`, so they can't be split or trimmed instead. */
export function explainExactNames(values: OptionValues, stderr: Printer): void {
  for (const option of ['name', 'queue', 'consumer']) {
    const suspect = values.list(option)?.find(value => /[,@*]/.test(value) || isPadded(value));
    if (suspect !== undefined) {
      const version = option === 'name' ? ', without a version' : '';
      stderr.line(`--${option} "${suspect}" is matched exactly. Pass one name per --${option}${version}.`);
    }
  }
  for (const option of ['metadata', 'scope', 'subject', 'text', 'destination', 'key']) {
    const suspect = values
      .list(option)
      ?.find(value => (option === 'metadata' ? value.split('=') : [value]).some(isPadded));
    if (suspect !== undefined) {
      stderr.line(`--${option} "${suspect}" is matched with its spaces. Remove them unless they are stored too.`);
    }
  }
  const joined = values.list('metadata')?.find(label => /=.*[,;&].*=/.test(label));
  if (joined !== undefined) {
    stderr.line(`--metadata "${joined}" is read as one entry. Pass one KEY=VALUE per --metadata.`);
  }
}

export function areAllFinished(states: readonly JobState[] | undefined = []): boolean {
  return states.length > 0 && states.every(state => (finishedStates as readonly JobState[]).includes(state));
}

/** The value of `--limit`, or undefined for no limit. */
export function limitOf(values: OptionValues): number | undefined {
  const text = values.text('limit');
  if (text !== undefined && !/^[1-9]\d{0,8}$/.test(text)) {
    throw usageError(`Invalid --limit "${text}". Use an integer from 1 to 999999999.`);
  }

  return text === undefined ? undefined : Number(text);
}

/** Validates an option's values against `known`, ignoring case. They may be comma-separated: `failed,interrupted`. */
export function oneOf<T extends string>(values: OptionValues, option: string, known: readonly T[]): readonly T[] {
  const items = values.list(option)!.flatMap(value => value.split(',').map(item => item.trim()));
  const unknown = items.find(value => !known.includes(value.toLowerCase() as T));
  if (unknown !== undefined) {
    throw usageError(`Invalid --${option} "${unknown}". Use one of: ${known.join(', ')}.`);
  }

  return items.map(item => item.toLowerCase() as T);
}

function parseMetadata(labels: readonly string[]): Readonly<Record<string, string>> {
  return Object.fromEntries(
    labels.map(label => {
      const [, key, value] = /^([^=]+)=(.*)$/s.exec(label) ?? [];
      if (key === undefined) {
        throw usageError(`Invalid --metadata "${label}". Use KEY=VALUE.`);
      }
      return [key, value!];
    }),
  );
}
