import { listAdvice } from '../../core/input/list-advice.ts';
import { InvalidOptionError } from '../../core/basics/errors.ts';
import { checkKnown } from '../../core/basics/known-options.ts';
import { refuseUnset } from '../../core/basics/refuse-unset.ts';
import { searchConditions, searchedTexts, type JobFilter } from '../../core/contracts/job-queries.ts';
import { withFormerNames } from '../../core/job/conversions.ts';
import {
  asOption,
  checkedId,
  checkedInstant,
  checkedMetadata,
  checkedName,
  checkedScope,
  checkedText,
} from '../../core/job/option-checks.ts';
import { failureReasons, jobStates } from '../../core/job/states.ts';

export const filterFieldsInScope: ReadonlyArray<keyof JobFilter> = [
  'states', 'queues', 'names', 'reasons', 'subject', 'recurringId', 'batchOf', 'createdFrom', 'createdBefore', 'finishedFrom', 'finishedBefore', 'dueAfter', 'hasFailed', 'waitsForSignal',
  ...searchConditions,
]; // prettier-ignore
const filterFields: ReadonlyArray<keyof JobFilter> = ['scope', ...filterFieldsInScope];
const maxIds = 1000;
export const maxTextLength = 1000;

/** @throws InvalidOptionError for an unknown field, so that a typo can't widen a cancellation */
export function checkedFilter(filter: JobFilter, fields = filterFields): JobFilter {
  refuseUnset(checkKnown(filter, fields), ['scope', 'subject']);
  checkList(filter, 'states', jobStates);
  checkList(filter, 'reasons', failureReasons);
  checkNames('queues', filter.queues);
  checkNames('names', filter.names);
  for (const instant of ['createdFrom', 'createdBefore', 'finishedFrom', 'finishedBefore', 'dueAfter'] as const) {
    if (filter[instant] !== undefined) {
      checkedInstant(instant, filter[instant]);
    }
  }
  for (const flag of ['hasFailed', 'waitsForSignal'] as const) {
    if (filter[flag] !== undefined && typeof filter[flag] !== 'boolean') {
      throw new InvalidOptionError(flag, 'be true or false', filter[flag]);
    }
  }
  if (filter.subject !== undefined) {
    checkedText('subject', filter.subject);
  }
  if (filter.recurringId !== undefined) {
    checkedText('recurringId', filter.recurringId);
  }
  if (filter.batchOf !== undefined) {
    asOption('batchOf', filter.batchOf, checkedId);
  }
  if (filter.scope !== undefined) {
    asOption('scope', filter.scope, checkedScope);
  }
  checkSearch(filter);

  // An application names a subject's jobs by `definition.name`. Other filters have the names that an operator sees.
  return filter.subject !== undefined && filter.names ? { ...filter, names: withFormerNames(filter.names) } : filter;
}

function checkSearch({ ids, idPrefix, metadata, text, textIn }: JobFilter): void {
  if (ids !== undefined && (!Array.isArray(ids) || ids.length > maxIds)) {
    throw new InvalidOptionError('ids', `be an array of up to ${maxIds.toLocaleString('en')} ids`, ids);
  }
  ids?.forEach((id: string) => asOption('ids', id, checkedId));
  if (idPrefix !== undefined) {
    asOption('idPrefix', idPrefix, checkedId);
  }
  if (metadata !== undefined) {
    checkLabels(metadata);
  }
  if (text !== undefined) {
    asOption('text', text, value => checkedName('text', value, maxTextLength));
  }
  if (textIn !== undefined && (text === undefined || !isListOf(searchedTexts, textIn) || textIn.length === 0)) {
    const advice = listAdvice(textIn, item => isListOf(searchedTexts, [item]));
    throw new InvalidOptionError(
      'textIn',
      `be an array of ${searchedTexts.join(', ')}, and requires \`text\``,
      textIn,
      { advice },
    );
  }
}

/** Rejects empty metadata: it would match every job, and suggests a forgotten value. */
function checkLabels(metadata: Readonly<Record<string, string>>): void {
  if (Object.keys(asOption('metadata', metadata, checkedMetadata)).length === 0) {
    throw new InvalidOptionError('metadata', 'have at least one key', metadata);
  }
}

function checkList(filter: JobFilter, field: 'states' | 'reasons', known: readonly unknown[]): void {
  const values: readonly unknown[] | undefined = filter[field];
  if (values !== undefined && !isListOf(known, values)) {
    const advice = listAdvice(values, value => known.includes(value));
    throw new InvalidOptionError(field, `be an array of ${known.join(', ')}`, values, { advice });
  }
}

export function isListOf<T>(known: readonly T[], values: unknown): values is readonly T[] {
  return Array.isArray(values) && values.every(value => known.includes(value as T));
}

/** Rejects invalid names, which a database would refuse or read as different names. */
function checkNames(field: 'queues' | 'names', values: readonly string[] | undefined): void {
  if (values !== undefined && !Array.isArray(values)) {
    throw new InvalidOptionError(field, 'be an array of strings', values);
  }
  values?.forEach((value: string) => checkedText(field, value));
}
