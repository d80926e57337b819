import { InboxMessage } from '../../index.ts';
import { nameOf } from '../commands/job-table.ts';
import { formatCount, formatDuration } from '../output/format.ts';
import type { Check, Finding } from './check.ts';

export const unhandledJobs: Check = {
  name: 'somebody runs each job',
  run: async ({ shown }) => {
    const unknown = await shown.unserved();

    return unknown.map((lane): Finding => {
      const { queue, queued, isMore, schedules = 0, isRefused } = lane;
      if (queued === 0) {
        return {
          level: 'risky',
          problem: `No active executor handles ${formatCount(schedules, 'schedule')} of ${nameOf(lane)} in queue ${queue}.`,
          remedy: [
            isRefused
              ? 'The definition refuses their payload: upsert them again.'
              : 'Start an executor with this handler and queue, or remove them.',
          ],
        };
      }
      return {
        level: 'broken',
        problem: `No active executor handles ${nameOf(lane)} in queue ${queue}: ${formatCount(queued, 'job', isMore)} waiting.`,
        remedy: ['Start an executor with this handler and queue, or `cancel` the jobs.'],
      };
    });
  },
};

export const expiredLeases: Check = {
  name: 'executors are alive',
  run: async ({ shown, terminal }) => {
    const now = terminal.now();
    const expired = (await shown.executors()).filter(
      ({ leaseUntil }) => leaseUntil !== null && leaseUntil.getTime() < now,
    );

    return expired.map(({ name, host, leaseUntil }): Finding => {
      return {
        level: 'broken',
        problem: `The lease of executor ${name} on ${host} expired ${formatDuration(now - leaseUntil!.getTime())} ago.`,
        remedy: ['Check whether its process is still running. Another executor will recover its jobs.'],
      };
    });
  },
};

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

/** Well above the 30 days that the manual advises, so that an application may keep a quarter and prune weekly. */
const maxReceiptAgeMs = 100 * 86_400_000;

/** Reads one entry of the index that pruning uses. Only processed receipts count, because `prune()` keeps the others. */
export const unprunedReceipts: Check = {
  name: 'inbox receipts are pruned',
  run: async ({ orm, terminal }) => {
    const now = terminal.now();
    const [oldest] = await orm.em
      .fork()
      .find(
        InboxMessage,
        { state: 'processed', finishedAt: { $lt: (now - maxReceiptAgeMs) * 1000 } },
        { fields: ['finishedAt', 'consumer'], orderBy: { finishedAt: 'asc' }, limit: 1, filters: false },
      );

    return oldest === undefined
      ? []
      : [
          {
            level: 'advice',
            problem: `The oldest processed inbox receipt is ${formatDuration(now - oldest.finishedAt! / 1000)} old. The inbox grows with every message unless you prune it.`,
            remedy: [
              `Prune regularly, in the service that has this consumer: jobs.unitOfWork.prune({ olderThan: '30d', consumers: [${JSON.stringify(oldest.consumer)}] })`,
              'Keep receipts for as long as a message can be redelivered or resent. Without its receipt, it is handled again.',
            ],
          },
        ];
  },
};
