import type { JobFilter } from '../../index.ts';
import { timeOf } from '../screen/times.ts';

/** Describes every condition, so that a typo is noticed: `named card.charge in queue billing, finished since 13:40`. */
export function describeFilter(filter: JobFilter, now: number): string {
  const { names, queues, scope, reasons, text, metadata = {}, createdFrom, finishedFrom } = filter;
  const labels = Object.entries(metadata).map(([key, value]) => `${key}=${value}`);

  return [
    names && ` named ${names.join(', ')}`,
    queues && ` in queue ${queues.join(', ')}`,
    scope !== undefined && (scope === '' ? ' without a scope' : ` in scope ${scope}`),
    reasons && ` with reason ${reasons.join(', ')}`,
    labels.length > 0 && ` with metadata ${labels.join(', ')}`,
    text !== undefined && ` containing "${text}"`,
    createdFrom && `, created since ${timeOf(createdFrom, now)}`,
    finishedFrom && `, finished since ${timeOf(finishedFrom, now)}`,
  ]
    .filter(part => typeof part === 'string')
    .join('');
}
