import { formatRate } from '../../core/input/parse-limit.ts';
import type { LimitKeyStatus } from '../../index.ts';
import { formatNumber } from '../output/format-count.ts';
import { formatDuration, formatTime } from '../output/format-time.ts';
import type { Cell, Column, Printer } from '../output/printer.ts';
import { shellQuote } from '../output/shell-quote.ts';
import { styled } from '../output/span.ts';

const columns: readonly Column[] = [
  { title: 'LIMIT KEY' },
  { title: 'RUNNING', align: 'right' },
  { title: 'RATE', align: 'right' },
  { title: '' },
];

/** Prints a table of limit keys. They are quoted for the shell, so that they can be pasted into a command. */
export function printLimitKeys(stdout: Printer, keys: readonly LimitKeyStatus[], now: number): void {
  stdout.table(
    columns,
    keys.map(status => rowOf(status, now)),
  );
}

function rowOf(status: LimitKeyStatus, now: number): readonly Cell[] {
  const { key, running, limit, isPaused } = status;
  const state = stateOf(status, now);

  return [
    shellQuote(key),
    `${formatNumber(running)}${limit.concurrency === null ? '' : ` of ${formatNumber(limit.concurrency)}`}`,
    limit.rate === null ? '' : formatRate(limit.rate),
    isPaused ? styled('yellow', state) : state,
  ];
}

function stateOf(status: LimitKeyStatus, now: number): string {
  const { isPaused, override, full, nextStartAt, limit, changedBy, updatedAt } = status;
  const settings = [isPaused && 'paused', override !== null && 'overridden'].filter(Boolean).join(', ');
  const by = changedBy === null ? '' : ` by ${changedBy}`;

  return [
    settings,
    full !== null && `at ${full} limit`,
    nextStartAt !== null && !isPaused && `next start ${formatTime(nextStartAt, now)}`,
    limit.ordered && 'ordered',
    settings !== '' && updatedAt !== null && `changed${by} ${formatDuration(now - updatedAt.getTime())} ago`,
  ]
    .filter(Boolean)
    .join(', ');
}
