import type { ShownKeys } from '../../admin/operator/queries/held-keys.ts';
import { formatCount, formatTime, shellQuote } from '../output/format.ts';
import { styled } from '../output/span.ts';
import type { Invocation } from './command.ts';

/** Prints lines instead of a table, because a narrow table would truncate the commands. */
export function printHeldKeys({ stdout, terminal }: Invocation, { keys, count, isMore }: ShownKeys): void {
  for (const { consumer, source, key, holderId, waiting, since } of keys) {
    const holder = holderId === null ? 'has no holder, but is stalled' : `is held by ${shellQuote(holderId)}`;
    const messages = formatCount(waiting.count, 'message', waiting.isMore);
    stdout.line(
      styled('red', '! '),
      `Key ${shellQuote(key)} of ${shellQuote(consumer)} ${holder} since ${formatTime(since, terminal.now())}, ${messages} waiting`,
    );
    if (holderId === null) {
      stdout.line(`    Start a consumer ${shellQuote(consumer)} on the source ${shellQuote(source)}.`);
    } else {
      stdout.line(`    to retry it  → messages replay ${shellQuote(holderId)} ${shellQuote(consumer)}`);
      stdout.line(`    to skip it   → messages discard ${shellQuote(holderId)} --consumer ${shellQuote(consumer)}`);
    }
  }
  if (count > keys.length || isMore) {
    stdout.line(
      `  ${formatCount(count, 'held key', isMore)} in total  → messages --limit 100, with --consumer or --key`,
    );
  }
}
