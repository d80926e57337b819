import { describe, expect, test } from '@jest/globals';
import type { ExecutorSnapshot } from '../../src/core/contracts/job-queries.ts';
import type { QueueSettings } from '../../src/core/contracts/queue-store.ts';
import {
  lanesAheadOf,
  blockingReason,
  queuePositionReason,
  type WaitingFacts,
  type WaitingReason,
} from '../../src/admin/monitoring/waiting-reason.ts';
import { waitingText } from '../../src/admin/monitoring/why-waiting.ts';
import { microsOf } from '../../src/core/basics/clock.ts';
import type { JobSnapshot } from '../../src/core/job/snapshot.ts';

const now = new Date('2030-01-01T12:00:00Z');
const later = new Date('2030-01-01T15:00:00Z');
const before = new Date('2030-01-01T11:00:00Z');

const job = {
  scope: 'acme',
  id: 'order-1',
  name: 'report.build',
  version: '2',
  queue: 'reports',
  state: 'queued',
  nextRunAt: now,
  failureReason: null,
  attemptCount: 0,
  attemptLimit: 8,
  maxAttempts: 8,
} as JobSnapshot;
const worker: ExecutorSnapshot = {
  id: 'e-1',
  name: 'worker',
  host: 'alpha',
  state: 'active',
  leaseUntil: later,
  startedAt: before,
  definitions: [{ name: 'report.build', version: '2' }],
  queues: ['reports'],
  concurrency: 10,
  running: 3,
};
const settings: QueueSettings = {
  name: 'reports',
  isPaused: false,
  maxRunning: null,
  changedBy: 'ben',
  updatedAt: before,
};
const facts: WaitingFacts = {
  parents: [],
  settings: undefined,
  running: 0,
  executors: [worker],
  now: microsOf(now),
};
const parents = [
  { id: 'a', state: 'running' },
  { id: 'b', state: null },
] as const;
const mail = [{ name: 'mail.send', version: '1' }];
const notServed = { reason: 'not_served', lapsed: [] } as const;

interface Case {
  readonly title: string;
  readonly job?: Partial<JobSnapshot>;
  readonly facts?: Partial<WaitingFacts>;
  readonly expected: WaitingReason | null;
  /** An expected part of the explanation. */
  readonly text?: string;
}

const cases: Case[] = [
  { title: 'nothing holds back a due job that is served', expected: null },
  { title: 'a running job doesn’t wait', job: { state: 'running', attemptCount: 2 }, expected: { reason: 'not_waiting', state: 'running' }, text: 'It is running, in attempt 2 of 8.' },
  { title: 'a succeeded job doesn\'t wait', job: { state: 'succeeded' }, expected: { reason: 'not_waiting', state: 'succeeded' }, text: 'It has succeeded.' },
  { title: 'a failed job needs a retry', job: { state: 'failed', failureReason: 'timeout', attemptCount: 8 }, expected: { reason: 'not_waiting', state: 'failed' }, text: 'It failed permanently (timeout), in attempt 8 of 8. To run it again, call `resurrect()`.' },
  { title: 'an interrupted job needs a decision', job: { state: 'interrupted', failureReason: 'lease_lapsed' }, expected: { reason: 'not_waiting', state: 'interrupted' }, text: '`markSucceeded()`, otherwise `retry()`' },
  { title: 'a cancelled job has its reason', job: { state: 'cancelled', failureReason: 'cancelled_by_parent' }, expected: { reason: 'not_waiting', state: 'cancelled' }, text: 'It was cancelled (cancelled_by_parent).' },
  { title: 'a job waits for its parents, also when it would be due later', job: { state: 'awaiting', nextRunAt: later }, facts: { parents }, expected: { reason: 'parents', parents }, text: 'It is waiting for "a" (running), "b" (deleted), and starts' },
  { title: 'an interrupted parent needs a decision', job: { state: 'awaiting' }, facts: { parents: [{ id: 'a', state: 'interrupted' }] }, expected: { reason: 'parents', parents: [{ id: 'a', state: 'interrupted' }] }, text: 'Resolve the interrupted ones' },
  { title: 'only some of many parents are named', job: { state: 'awaiting' }, facts: { parents: [...parents, ...parents, ...parents] }, expected: { reason: 'parents', parents: [...parents, ...parents, ...parents] }, text: '"a" (running) and 3 others' },
  { title: 'a job whose parents have succeeded is about to be queued', job: { state: 'awaiting' }, expected: { reason: 'about_to_start' } },
  { title: 'a scheduled job is due later, whatever else holds it back', job: { nextRunAt: later }, facts: { executors: [], settings: { ...settings, isPaused: true } }, expected: { reason: 'due_later', dueAt: later }, text: 'It is due at 2030-01-01T15:00:00.000Z. To start it now, call `runNow()`.' },
  { title: 'a job that has failed waits for its retry', job: { nextRunAt: later, failureReason: 'handler_error', attemptCount: 1 }, expected: { reason: 'waits_for_retry', dueAt: later, failureReason: 'handler_error' }, text: '(handler_error), and the next one is due at 2030-01-01T15:00:00.000Z' },
  { title: 'a pause takes precedence over other reasons', facts: { settings: { ...settings, isPaused: true }, executors: [] }, expected: { reason: 'queue_paused', queue: 'reports', changedBy: 'ben', changedAt: before }, text: 'last changed by ben at 2030-01-01T11:00:00.000Z' },
  { title: 'a pause may have no actor', facts: { settings: { ...settings, isPaused: true, changedBy: null } }, expected: { reason: 'queue_paused', queue: 'reports', changedBy: null, changedAt: before }, text: 'last changed at 2030' },
  { title: 'no executor is active', facts: { executors: [] }, expected: { ...notServed, missing: 'executor' }, text: 'No executor is active.' },
  { title: 'no executor has the handler', facts: { executors: [{ ...worker, definitions: mail }] }, expected: { ...notServed, missing: 'definition' }, text: 'has a handler for "report.build" (version 2)' },
  { title: 'a handler for another version does not count', facts: { executors: [{ ...worker, definitions: [{ name: 'report.build', version: '1' }] }] }, expected: { ...notServed, missing: 'definition' } },
  { title: 'no executor serves the queue', facts: { executors: [{ ...worker, queues: ['mails'] }] }, expected: { ...notServed, missing: 'queue' }, text: 'the queue "reports". Add it to the `queues`' },
  { title: 'handler and queue are on different executors', facts: { executors: [{ ...worker, queues: [] }, { ...worker, definitions: mail }] }, expected: { ...notServed, missing: 'both' }, text: 'and also takes' },
  { title: 'an executor whose lease has expired serves nothing', facts: { executors: [{ ...worker, leaseUntil: now }] }, expected: { ...notServed, missing: 'executor', lapsed: [{ id: 'e-1', name: 'worker', host: 'alpha' }] }, text: '"worker" on alpha handled such jobs until its lease expired' },
  { title: 'an executor without a lease or without metadata serves everything', facts: { executors: [{ ...worker, leaseUntil: null, definitions: null, queues: null }] }, expected: null },
  { title: 'a full queue starts nothing', facts: { settings: { ...settings, maxRunning: 2 }, running: 2 }, expected: { reason: 'cap_reached', queue: 'reports', maxRunning: 2, running: 2 }, text: 'has reached its concurrency limit of 2 (2 running)' },
  { title: 'a queue below its concurrency limit starts jobs', facts: { settings: { ...settings, maxRunning: 2 }, running: 1 }, expected: null },
]; // prettier-ignore

test.each(cases)('$title', ({ job: its, facts: given, expected, text }) => {
  const asked = { ...job, ...its };
  const found = blockingReason(asked, { ...facts, ...given });

  expect(found).toEqual(expected);
  if (text !== undefined) {
    expect(waitingText(found!, asked, asked)).toContain(text);
  }
});

describe('when nothing holds a job back', () => {
  const none = { count: 0, isMore: false };
  const busy = { ...worker, running: 10 };
  const stall = { code: 'slots_stalled', message: 'All 10 slots are held.' };
  const stalled = { ...busy, problems: [stall] };
  const suspension = { code: 'definition_suspended', message: 'It claims no jobs of report.build@2 because of this.' };
  const unrelated = { ...worker, problems: [{ ...suspension, message: 'It claims no jobs of mail@1.' }, { code: 'prune_failed', message: '' }] }; // prettier-ignore
  const crashed = (attemptCount: number) =>
    ({ ...job, failureReason: 'lease_lapsed', attemptCount, maxAttempts: 8, failureCount: 0 }) as JobSnapshot;
  const turns: Array<[title: string, WaitingReason, expected: WaitingReason, text: string]> = [
    ['others come first', queuePositionReason(job, { count: 9100, isMore: false }, [busy]), { reason: 'others_first', count: 9100, isMore: false }, '9,100 due jobs are ahead of it'],
    ['one comes first', queuePositionReason(job, { count: 1, isMore: false }, [worker]), { reason: 'others_first', count: 1, isMore: false }, '1 due job is ahead of it'],
    ['thousands come first', queuePositionReason(job, { count: 10_000, isMore: true }, [worker]), { reason: 'others_first', count: 10_000, isMore: true }, 'More than 10,000 due jobs'],
    ['all executors are busy', queuePositionReason(job, none, [busy, busy]), { reason: 'executors_busy', executors: 2, running: 20 }, 'executors that handle it (2)'],
    ['all executors are stalled', queuePositionReason(job, { count: 5, isMore: false }, [stalled, stalled]), { reason: 'executors_busy', executors: 2, running: 20, problems: [stall] }, stall.message],
    ['one executor is stalled', queuePositionReason(job, { count: 5, isMore: false }, [stalled, busy]), { reason: 'others_first', count: 5, isMore: false, problems: [stall] }, stall.message],
    ['its definition is suspended', queuePositionReason(job, none, [{ ...worker, problems: [suspension] }]), { reason: 'about_to_start', problems: [suspension] }, suspension.message],
    ['an executor has other problems', queuePositionReason(job, none, [unrelated]), { reason: 'about_to_start' }, 'Nothing is blocking it'],
    ['it has crashed once', queuePositionReason(crashed(1), none, [worker]), { reason: 'about_to_start' }, 'Nothing is blocking it'],
    ['it has crashed twice', queuePositionReason(crashed(2), none, [worker]), { reason: 'about_to_start', isCrashSuspect: true }, 'one at a time'],
    ['one executor has free capacity', queuePositionReason(job, none, [busy, worker]), { reason: 'about_to_start' }, 'Nothing is blocking it'],
    ['an executor doesn\'t report its concurrency', queuePositionReason(job, none, [{ ...busy, concurrency: null }]), { reason: 'about_to_start' }, 'Nothing is blocking it'],
  ]; // prettier-ignore

  test.each(turns)('%s', (_, found, expected, text) => {
    expect(found).toEqual(expected);
    expect(waitingText(found, job, job)).toContain(text);
  });
});

test('a lane counts as ahead of a job if every executor serves it and nothing holds it back', () => {
  const other = { ...worker, definitions: [...worker.definitions!, ...mail], queues: null };
  const held = [
    { ...settings, maxRunning: 2 },
    { ...settings, name: 'capped', maxRunning: 2 },
    { ...settings, name: 'paused', isPaused: true },
    { ...settings, name: 'free' },
  ];
  const inQueue = (queue: string) => ({ queue, name: 'report.build', version: '2' });
  const comesFirst = lanesAheadOf(job, [other], held);

  expect(['reports', 'free', 'unknown', 'capped', 'paused'].map(queue => comesFirst(inQueue(queue)))).toEqual([true, true, true, false, false]); // prettier-ignore
  expect(lanesAheadOf(job, [other, worker], held)(inQueue('free'))).toBe(false);
  expect(lanesAheadOf(job, [other, worker], held)({ ...mail[0]!, queue: 'reports' })).toBe(false);
  expect(lanesAheadOf(job, [other, worker], held)(inQueue('reports'))).toBe(true);
});

test('the text for a missing job names the id and the scope', () => {
  const text = waitingText({ reason: 'not_found' }, { scope: 'acme', id: 'x' }, null);
  expect(text).toContain('There is no job "x" in the scope "acme"');
});
