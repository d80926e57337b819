import { InboxMessage } from '../../index.ts';
import { formatCount } from '../output/format-count.ts';
import { formatDuration } from '../output/format-time.ts';
import type { Check, Finding } from './check.ts';

/** A message is reported when its lease has been expired this long. A running consumer takes it over much sooner. */
const staleAfterMs = 300_000;
const maxCounted = 1000;

/**
 * Finds incoming messages whose receipt (their row in the inbox table) is stuck in `processing`. Unlike `health()`, it
 * scans the whole table, because no index covers unfinished receipts.
 */
export const staleReceipts: Check = {
  name: 'no stale inbox receipt',
  run: async ({ orm, terminal }) => {
    const now = terminal.now();
    const stale = await orm.em
      .fork()
      .find(
        InboxMessage,
        { state: 'processing', leaseUntil: { $lt: (now - staleAfterMs) * 1000 } },
        { fields: ['leaseUntil'], orderBy: { leaseUntil: 'asc' }, limit: maxCounted, filters: false },
      );

    return [...new Set(stale.map(({ consumer }) => consumer))].map((name): Finding => {
      const own = stale.filter(({ consumer }) => consumer === name);
      const { messageId, leaseUntil } = own[0]!;
      const receipts = formatCount(own.length, 'stale `processing` receipt', stale.length === maxCounted);
      return {
        level: 'risky',
        problem: `Consumer ${name} has ${receipts}. The lease of message ${messageId} expired ${formatDuration(now - leaseUntil! / 1000)} ago.`,
        remedy: [
          'Check that the consumer is running. If it is, the broker has dropped or dead-lettered the message: publish it again.',
          'If the message is no longer needed, delete its row from durable_inbox_message.',
        ],
      };
    });
  },
};
