import { beforeEach, describe, expect, test } from '@jest/globals';
import { failed, interrupted, rescheduled, snoozed, succeeded } from '../../../src/conformance/builders.ts';
import type { Attempt, Settlement } from '../../../src/core/contracts/attempt.ts';
import type { ArmedSnooze, StepStore, StoresSteps } from '../../../src/core/contracts/step-store.ts';
import { finishedStates } from '../../../src/core/job/states.ts';
import { maxStepValueBytes, maxUnreadSignals, type Checkpoint } from '../../../src/core/job/steps.ts';
import { forEachStore } from '../limits/keyed-queue.ts';
import { anExecutor, aSubmission, sendMail, type SubmissionGiven } from '../../support/builders.ts';

const hour = 3_600_000;
const batchId = 'batch 1';
const owner = { scope: '', id: 'owner' };

function aStep(name: string, fields: Partial<Checkpoint> = {}): Checkpoint {
  return { name, kind: 'step', state: 'done', value: null, deadline: null, total: 0, batchId: null, ...fields };
}

forEachStore(queue => {
  let steps: StepStore;
  let attempt: Attempt;
  let deadline: number;
  let executorId: string;

  beforeEach(async () => {
    const executor = anExecutor();
    await queue.store.register(executor);
    executorId = executor.id;
    steps = (queue.store as unknown as StoresSteps).steps;
    deadline = queue.at(hour);
    attempt = await submitAndStart('owner', { maxAttempts: 3 });
  });

  async function submitAndStart(id: string, given: SubmissionGiven = {}): Promise<Attempt> {
    await queue.jobs.submit(aSubmission({ id, ...given }));
    return start(id, given.scope);
  }

  const start = async (id: string, scope = '') => (await queue.store.tryStart({ scope, id }, executorId))!;
  const settle = (settlement: Settlement) => queue.store.settle([settlement]);
  const dueAt = async () => (await queue.store.get(owner))!.nextRunAt.getTime() * 1000;
  const namesOf = async (key = owner) => (await steps.history(key)).map(({ name }) => name);
  const signal = (name = 'approved', value = '1', key = owner) => {
    return steps.signal(key, { definition: sendMail.name, checkedBy: '1', name, value });
  };
  const aWait = (fields: Partial<Checkpoint> = {}) => {
    return aStep('approved', { kind: 'signal', state: 'open', deadline, ...fields });
  };

  async function arm(wait: Checkpoint): Promise<void> {
    await steps.checkpoint(attempt, wait);
    await steps.arm(attempt, deadline);
  }

  async function suspend(): Promise<void> {
    await settle({ ...snoozed(attempt, deadline), keepsDueTime: true } as ArmedSnooze);
  }

  async function prune(): Promise<number> {
    const before = queue.at(1000);
    const finishedBefore = { succeeded: before, failed: before, cancelled: before, interrupted: before };
    return (await queue.store.prune({ finishedBefore, executorsBefore: 0, limit: 100 })).jobs;
  }

  test('a checkpoint is written only while the steps and pages before it are stored', async () => {
    const page = (total: number) => aStep('pages', { kind: 'cursor', state: 'open', total });
    const writeAfter = (...after: Checkpoint[]) => steps.checkpoint(attempt, aStep('next'), 'open', after);
    await steps.checkpoint(await submitAndStart('other'), aStep('b'));
    await steps.checkpoint(attempt, aStep('a'));
    await steps.checkpoint(attempt, page(2));

    expect(await writeAfter(aStep('a'), aStep('b'))).toBe(false);
    expect(await writeAfter(page(3))).toBe(false);
    expect(await writeAfter({ ...page(2), state: 'done' })).toBe(false);
    expect(await namesOf()).toEqual(['a', 'pages']);
    expect(await writeAfter(aStep('a'), page(2))).toBe(true);
    expect(await writeAfter(page(1))).toBe(true);
  });

  describe('checkpoints', () => {
    test('are read back whole and in the order of their creation, also within one millisecond', async () => {
      const written = [
        aStep('z', { value: '{"text":"it\'s ? $1 \\u0000 é"}' }),
        aStep('a', { kind: 'cursor', state: 'open', value: '7', total: 2 }),
        aStep('m', { kind: 'sleep', state: 'open', deadline }),
      ];
      for (const step of written) {
        expect(await steps.checkpoint(attempt, step)).toBe(true);
      }

      expect(await steps.history(owner)).toMatchObject(written);
      expect(await steps.history(owner, 'a')).toMatchObject([written[1]]);
      expect(await steps.history(owner, 'A')).toEqual([]);
      expect(await steps.history({ scope: 'other', id: 'owner' })).toEqual([]);
    });

    test('update an open step, which keeps its place, and never a done one', async () => {
      await steps.checkpoint(attempt, aStep('pages', { kind: 'cursor', state: 'open', value: '1', total: 1 }));
      await steps.checkpoint(attempt, aStep('later'));
      const [first] = await steps.history(owner);
      queue.clock.advance(1000);

      const last = aStep('pages', { kind: 'cursor', value: '2', total: 2 });
      expect(await steps.checkpoint(attempt, last)).toBe(true);
      expect(await steps.checkpoint(attempt, { ...last, value: '3' })).toBe(false);

      expect(await steps.history(owner)).toMatchObject([
        { ...last, createdAt: first!.createdAt, updatedAt: queue.at(0) },
        { name: 'later' },
      ]);
    });

    test('can be repeated after a lost answer', async () => {
      await steps.checkpoint(attempt, aStep('charge', { value: '1' }));

      expect(await steps.checkpoint(attempt, aStep('charge', { value: '1' }))).toBe(true);
      expect(await steps.checkpoint(attempt, aStep('charge', { value: '1', kind: 'cursor' }))).toBe(false);
    });

    test('renewals and due times of an attempt that has lost its job are refused', async () => {
      await queue.store.recover([attempt], { requeue: 'always', reason: 'lease_lapsed' });
      await start('owner');
      const before = await queue.store.get(owner);

      expect(await steps.checkpoint(attempt, aStep('charge'))).toBe(false);
      await steps.renew(attempt, null);
      await steps.arm(attempt, deadline);

      expect(await namesOf()).toEqual([]);
      expect(await queue.store.get(owner)).toEqual(before);
    });

    test('are written despite a cancel request, because the step has had its effect', async () => {
      await queue.store.cancel(owner, {});

      expect(await steps.checkpoint(attempt, aStep('charge'))).toBe('cancel_requested');
      expect(await namesOf()).toEqual(['charge']);
    });

    test('survive a failure and a resurrection', async () => {
      await steps.checkpoint(attempt, aStep('charge'));
      await settle(failed(attempt));
      await queue.store.resurrect(owner, {});

      expect(await namesOf()).toEqual(['charge']);
    });

    test('are forgotten by `redo`, with their suffixes, but only if the job is requeued', async () => {
      const redo = { redo: ['a_', 'b:1', 'unknown'] } as object;
      const names = ['a_', 'a_:1', 'ab:1', 'A_', 'b', 'b:1', 'b:12'];
      for (const name of names) {
        await steps.checkpoint(attempt, aStep(name));
      }

      expect(await queue.store.resurrect(owner, redo)).toBe('not_finished');
      expect(await namesOf()).toEqual(names);

      await settle(failed(attempt));
      expect(await queue.store.resurrect(owner, redo)).toBe('queued');
      expect(await namesOf()).toEqual(['ab:1', 'A_', 'b', 'b:12']);
    });

    test.each([
      ['purged', () => queue.store.purge([owner], finishedStates)],
      ['pruned', prune],
    ])('of a %s job are not inherited by a new job with its id', async (_, remove) => {
      await steps.checkpoint(attempt, aStep('charge'));
      await settle(succeeded(attempt));

      expect(await remove()).toBe(1);
      await submitAndStart('owner');

      expect(await namesOf()).toEqual([]);
    });
  });

  test('a renewal makes the attempt the first of `maxAttempts`', async () => {
    await settle(rescheduled(attempt, queue.at(0)));
    attempt = await start('owner');

    await steps.renew(attempt, deadline);
    await settle(rescheduled(attempt, queue.at(0)));

    expect(await start('owner')).toMatchObject({ attempt: 3, attemptLimit: 4, failureCount: 1, retryUntil: deadline });
  });

  describe('a signal', () => {
    test('makes the job that waits for it due', async () => {
      await arm(aWait());
      await suspend();
      expect(await dueAt()).toBe(deadline);

      expect(await signal()).toBe('sent');

      expect(await dueAt()).toBe(queue.at(0));
      expect(await steps.history(owner)).toMatchObject([aWait({ state: 'sent', value: '1' })]);
    });

    test('that arrives just before the snooze is not lost', async () => {
      await arm(aWait());
      await signal();
      await suspend();

      expect(await queue.store.get(owner)).toMatchObject({ state: 'queued' });
      expect(await dueAt()).toBe(queue.at(0));
    });

    test('with another name is stored, and leaves the job waiting', async () => {
      await arm(aWait());
      await suspend();

      expect(await signal('paid')).toBe('sent');

      expect(await dueAt()).toBe(deadline);
      expect(await namesOf()).toEqual(['approved', 'paid']);
    });

    test('that came first refuses the wait and its timeout, and is marked as read', async () => {
      await signal();

      expect(await steps.checkpoint(attempt, aWait())).toBe(false);
      expect(await steps.checkpoint(attempt, aWait({ state: 'done' }))).toBe(false);
      expect(await steps.checkpoint(attempt, aWait({ state: 'done', value: '1' }), 'sent')).toBe(true);
      expect(await steps.checkpoint(attempt, aWait({ state: 'done', value: '2' }), 'sent')).toBe(false);
    });

    test('is `not_found` for another id, scope or definition', async () => {
      expect(await signal('approved', '1', { scope: '', id: 'other' })).toBe('not_found');
      expect(await signal('approved', '1', { scope: 'other', id: 'owner' })).toBe('not_found');
      expect(await steps.signal(owner, { definition: 'other', name: 'approved', value: '1' })).toBe('not_found');
      expect(await namesOf()).toEqual([]);
    });

    test('is `already_sent` or `timed_out` before it is `finished`', async () => {
      await signal('approved', 'null');
      await steps.checkpoint(attempt, aWait({ name: 'paid', state: 'done' }));
      await settle(succeeded(attempt));

      expect(await signal('approved', 'null')).toBe('already_sent');
      expect(await signal('approved', '2')).toBe('already_sent');
      expect(await signal('paid')).toBe('timed_out');
      expect(await signal('shipped')).toBe('finished');
      expect(await steps.history(owner)).toMatchObject([{ value: 'null' }, { value: null }]);
    });

    test('is `finished` for a job that was cancelled while it waited', async () => {
      await arm(aWait());
      await suspend();
      await queue.store.cancel(owner, {});

      expect(await signal()).toBe('finished');
    });

    test.each(['failed', 'interrupted'] as const)('is kept for the retry of a job that is %s', async state => {
      await settle(
        state === 'failed' ? failed(attempt, { failureReason: 'attempts_exhausted' }) : interrupted(attempt),
      );

      expect(await signal()).toBe('sent');
      expect(await queue.store.get(owner)).toMatchObject({ state });
    });

    test('with the name of a step throws', async () => {
      await steps.checkpoint(attempt, aStep('approved', { kind: 'cursor', state: 'open' }));

      await expect(signal()).rejects.toMatchObject({ code: 'STEP', step: 'approved' });
    });

    test('over the limit of unread ones is refused, unless the job waits for it', async () => {
      const unread = (index: number) => aWait({ name: `early:${index}`, state: 'sent', value: '1', deadline: null });
      // Checkpoints store the same rows as signals, with fewer statements.
      await Promise.all(Array.from({ length: maxUnreadSignals - 1 }, (_, n) => steps.checkpoint(attempt, unread(n))));
      await steps.checkpoint(attempt, aWait());

      expect(await signal('last')).toBe('sent');
      expect(await signal('paid')).toBe('too_many');
      expect(await signal('early:0')).toBe('already_sent');
      expect(await signal('approved')).toBe('sent');
    });

    test("over the job's bytes is refused, and unread ones don't count against one that it waits for", async () => {
      const ofBytes = (bytes: number) => JSON.stringify('é'.repeat(bytes / 2 - 1));
      await steps.checkpoint(attempt, aStep('large', { value: ofBytes(maxStepValueBytes - 100) }));
      await steps.checkpoint(attempt, aWait());

      expect(await signal('early', ofBytes(60))).toBe('sent');
      expect(await signal('late', ofBytes(42))).toBe('too_large');
      expect(await signal('late', ofBytes(40))).toBe('sent');
      expect(await signal('approved', ofBytes(102))).toBe('too_large');
      expect(await signal('approved', ofBytes(100))).toBe('sent');
    });
  });

  describe('a batch', () => {
    const aBatch = (total: number, fields: Partial<Checkpoint> = {}) => {
      return aStep('labels', { kind: 'batch', state: 'open', deadline, total, batchId, ...fields });
    };
    const count = (total: number) => steps.batches.count('', { batchId, total });

    async function stage(ids: string[], fields: Partial<Checkpoint> = {}): Promise<void> {
      await queue.jobs.submit(ids.map(id => aSubmission({ id })));
      await steps.batches.addMembers('', batchId, ids);
      await arm(aBatch(ids.length, fields));
    }

    test('has each member once', async () => {
      await stage(['a', 'b']);
      await queue.jobs.submit(aSubmission({ id: 'c' }));

      expect(await steps.batches.addMembers('', batchId, ['b', 'c', 'c'])).toBe(1);
      expect(await steps.batches.addMembers('', batchId, [])).toBe(0);
      expect(await count(3)).toMatchObject({ total: 3, pending: 3 });
    });

    test('without members has none pending', async () => {
      const counts = await steps.batches.count('', { batchId: null, total: 0 });

      expect(counts).toEqual({ total: 0, succeeded: 0, failed: 0, cancelled: 0, pending: 0 });
      expect(await steps.batches.hasPendingMember('', batchId)).toBe(false);
    });

    test('counts queued, running and interrupted members as pending', async () => {
      await stage(['queued', 'running', 'interrupted', 'succeeded', 'failed', 'cancelled']);
      await start('running');
      for (const end of [interrupted, succeeded, failed]) {
        await settle(end(await start(end.name)));
      }
      await queue.store.cancel({ scope: '', id: 'cancelled' }, {});

      expect(await count(6)).toEqual({ total: 6, succeeded: 1, failed: 1, cancelled: 1, pending: 3 });
    });

    test('is not ended by a job with the id of a member in another scope', async () => {
      await stage(['a']);
      await suspend();

      await settle(succeeded(await submitAndStart('a', { scope: 'other' })));

      expect(await steps.batches.hasPendingMember('', batchId)).toBe(true);
      expect(await dueAt()).toBe(deadline);
    });

    const last = { scope: '', id: 'last' };
    const interruptLast = async () => {
      await settle(interrupted(await start('last')));
      expect(await dueAt()).toBe(deadline);
    };

    test.each<[string, () => Promise<unknown>]>([
      ['succeeds', async () => settle(succeeded(await start('last')))],
      ['fails', async () => settle(failed(await start('last')))],
      ['is cancelled', () => queue.store.cancel(last, {})],
      [
        'is marked as succeeded',
        () => interruptLast().then(() => queue.store.markSucceeded(last, { resultRef: null })),
      ],
      ['is purged', () => interruptLast().then(() => queue.store.purge([last], finishedStates))],
    ])('makes its owner due when the last member %s', async (_, end) => {
      await stage(['first', 'last']);
      await suspend();
      await settle(succeeded(await start('first')));
      expect(await dueAt()).toBe(deadline);

      await end();

      expect(await steps.batches.hasPendingMember('', batchId)).toBe(false);
      expect(await dueAt()).toBe(queue.at(0));
    });

    test('makes its owner due when the last member is cancelled by its parent', async () => {
      const parent = await submitAndStart('parent');
      await queue.jobs.submit(aSubmission({ id: 'child', after: [parent] }));
      await steps.batches.addMembers('', batchId, ['child']);
      await arm(aBatch(1));
      await suspend();

      await settle(failed(parent));

      expect(await dueAt()).toBe(queue.at(0));
    });

    test('that ends just before the snooze leaves its owner due', async () => {
      await stage(['a']);
      await settle(succeeded(await start('a')));
      await suspend();

      expect(await dueAt()).toBe(queue.at(0));
    });

    test.each<[string, Partial<Checkpoint>]>([
      ['has not begun', { deadline: null }],
      ['is over', { state: 'done', value: '{}' }],
    ])('leaves the due time of its owner alone if the wait %s', async (_, fields) => {
      await stage(['a'], fields);
      await suspend();

      await settle(succeeded(await start('a')));

      expect(await dueAt()).toBe(deadline);
    });

    test('counts a purged member as succeeded if it had, and otherwise as cancelled', async () => {
      await stage(['a', 'b']);
      await settle(succeeded(await start('a')));
      await settle(failed(await start('b')));

      const members = ['a', 'b'].map(id => ({ scope: '', id }));
      expect(await queue.store.purge(members, finishedStates)).toBe(2);

      expect(await count(2)).toEqual({ total: 2, succeeded: 1, failed: 0, cancelled: 1, pending: 0 });
    });

    test('keeps its members from being pruned until the owner has finished', async () => {
      await stage(['a', 'b']);
      await settle(succeeded(await start('a')));
      await settle(failed(await start('b')));
      expect(await prune()).toBe(0);

      await settle(succeeded(attempt));

      expect(await prune()).toBe(3);
    });

    test('is open again after `redo`, and keeps its members', async () => {
      await stage(['a'], { state: 'done', value: '{}' });
      await settle(failed(attempt));

      await queue.store.resurrect(owner, { redo: ['labels'] } as object);

      expect(await steps.history(owner)).toMatchObject([aBatch(1, { deadline: null })]);
      expect(await count(1)).toMatchObject({ pending: 1 });
    });

    test('is deleted with its owner, and its members go on', async () => {
      await stage(['a']);
      await settle(failed(attempt));

      await queue.store.purge([owner], finishedStates);

      expect(await steps.batches.hasPendingMember('', batchId)).toBe(false);
      expect(await start('a')).toMatchObject({ id: 'a' });
    });
  });
});
