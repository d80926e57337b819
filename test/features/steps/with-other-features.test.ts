import { beforeEach, describe, expect, test } from '@jest/globals';
import type { RegisteredHandler } from '../../../src/core/attempts/handler.ts';
import type { LimitOptions } from '../../../src/core/job/limit.ts';
import {
  defineJob,
  defineWorkflow,
  PermanentError,
  type BatchCounts,
  type Jobs,
  type Submission,
} from '../../../src/index.ts';
import { testJobs, type TestKit } from '../../../src/testing/index.ts';
import { forEachStore } from '../limits/keyed-queue.ts';

const steps = ['before', 'pause', 'after', 'members'] as const;
const sleeper = defineWorkflow<string>()({ name: 'sleeper', steps });
const approval = defineWorkflow<string>()({ name: 'approval', signals: { approved: true } });
const plain = defineJob<string>()({ name: 'plain' });
const limited = (limit: LimitOptions<string>) => defineWorkflow<string>()({ name: 'sleeper', steps, limit });

test.each([{ while: 'waiting' }, { replace: true }] as const)('a job with signals refuses `dedupe` with %j', mode => {
  expect(() => approval.create('a', { dedupe: { key: 'k', ...mode } })).toThrow(
    expect.objectContaining({ code: 'INVALID_SUBMISSION', field: 'dedupe' }),
  );
});

forEachStore(queue => {
  let jobs: Jobs;
  let kit: TestKit<unknown>;
  let ran: string[];
  let counts: BatchCounts | undefined;

  beforeEach(() => {
    jobs = queue.jobs;
    kit = testJobs<unknown>(jobs as never);
    ran = [];
    counts = undefined;
  });

  const drain = (...handlers: Array<RegisteredHandler<never>>) => kit.drain({ handlers });
  const stateOf = async (id: string) => (await jobs.scope('').get(id))?.state;

  /** Runs a step, sleeps for an hour, and runs another. Fails at the end if the payload is `doomed`. */
  function sleeping(definition = sleeper) {
    return jobs.handler(definition, async job => {
      await job.step('before', () => void ran.push(`${job.payload} before`));
      await job.sleep('pause', '1h');
      await job.step('after', () => void ran.push(`${job.payload} after`));
      if (job.payload === 'doomed') throw new PermanentError('doomed');
    });
  }

  function owning(members: Submission[], definition = sleeper) {
    return jobs.handler(definition, async job => {
      await job.transactionalStep('before', em => job.stageBatch(em, 'members', members));
      counts = await job.waitForBatch('members', { timeout: '1h' });
    });
  }

  function running(definition: typeof plain = plain) {
    return jobs.handler(definition, ({ payload }) => {
      ran.push(payload);
      if (payload === 'doomed') throw new PermanentError('doomed');
    });
  }

  const approving = () => {
    return jobs.handler(approval, async job => {
      ran.push(JSON.stringify(await job.waitForSignal('approved', { timeout: '1h' })));
    });
  };

  describe('deduplication', () => {
    test('a suspended job keeps its key', async () => {
      const options = { dedupe: { key: 'k' } };
      const { job } = await jobs.submit(approval.create('a', options));
      await drain(approving());

      expect(await jobs.submit(approval.create('b', options))).toMatchObject({ created: false, job: { id: job.id } });

      await jobs.signal(approval, job.id, 'approved', 1);
      expect(await drain(approving())).toEqual({ succeeded: 1, failed: 0 });
    });

    test.each([
      [{ while: 'waiting' }, 'b'],
      [{ replace: true }, 'c'],
    ] as const)(
      'with %j, a suspended job stays, and the next starts after it without its steps',
      async (mode, next) => {
        const submit = (label: string) => jobs.submit(sleeper.create(label, { dedupe: { key: 'k', ...mode } }));
        await submit('a');
        await drain(sleeping());

        await submit('b');
        await submit('c');
        expect(await drain(sleeping())).toEqual({ succeeded: 0, failed: 0 });

        kit.clock.advance('1h');
        await drain(sleeping());
        expect(ran).toEqual(['a before', 'a after', `${next} before`]);
      },
    );
  });

  describe('limits', () => {
    const submitTwo = (definition: typeof sleeper) => jobs.submit(['a', 'b'].map(id => definition.create(id, { id })));

    test('a suspended job takes no place of its key or queue', async () => {
      const definition = limited({ concurrency: 1 });
      await jobs.queues.limit('default', 1);
      await submitTwo(definition);

      expect(await drain(sleeping(definition))).toEqual({ succeeded: 0, failed: 0, snoozed: 2 });
    });

    test('a suspended job holds its ordered key', async () => {
      const definition = limited({ key: () => 'k', ordered: true });
      await submitTwo(definition);

      expect(await drain(sleeping(definition))).toMatchObject({ snoozed: 1, heldBack: [{ reason: 'key_ordered' }] });

      kit.clock.advance('1h');
      await drain(sleeping(definition));
      expect(ran).toEqual(['a before', 'a after', 'b before']);
    });

    test('a resumption counts as a start for the rate, and a step does not', async () => {
      const definition = limited({ rate: { max: 3, per: '1d' } });
      await submitTwo(definition);
      expect(await drain(sleeping(definition))).toMatchObject({ snoozed: 2 });

      kit.clock.advance('1h');

      expect(await drain(sleeping(definition))).toMatchObject({ succeeded: 1, heldBack: [{ reason: 'key_rate' }] });
    });

    test('a signal in time counts, although a paused key resumes the job after its timeout', async () => {
      const definition = defineWorkflow<string>()({
        name: 'approval',
        signals: { approved: true },
        limit: { concurrency: 1 },
      });
      const handler = jobs.handler(definition, async job => {
        ran.push(JSON.stringify(await job.waitForSignal('approved', { timeout: '1h' })));
      });
      await jobs.submit(definition.create('a', { id: 'a' }));
      await drain(handler);
      await jobs.limits.pause('approval');

      await jobs.signal(definition, 'a', 'approved', 1);
      expect(await drain(handler)).toMatchObject({ succeeded: 0, heldBack: [{ reason: 'key_paused' }] });

      kit.clock.advance('2h');
      await jobs.limits.resume('approval');
      await drain(handler);
      expect(ran).toEqual(['{"value":1}']);
    });

    test('members run while their owner waits, on a key that they share', async () => {
      const limit = { key: () => 'k', concurrency: 1 };
      const [owner, member] = [limited(limit), defineJob<string>()({ name: 'plain', limit })];
      await jobs.submit(owner.create('owner'));

      await drain(owning([member.create('a'), member.create('b')], owner), running(member));

      expect(counts).toMatchObject({ succeeded: 2, pending: 0 });
    });
  });

  describe('failure jobs', () => {
    test('one is enqueued when the job fails, not when it suspends, and has steps of its own', async () => {
      const cleanUp = defineWorkflow<string>()({ name: 'clean-up', steps });
      const definition = defineWorkflow<string>()({ name: 'sleeper', steps, onFailure: cleanUp });
      const cleaning = jobs.handler(cleanUp, async job => {
        await job.step('before', () => void ran.push('cleaning'));
        await job.sleep('pause', '1h');
        ran.push(`cleaned after ${job.failure?.reason}`);
      });
      await jobs.submit(definition.create('doomed'));

      for (const expected of [{ snoozed: 1 }, { failed: 1, snoozed: 1 }, { succeeded: 1 }]) {
        expect(await drain(sleeping(definition), cleaning)).toMatchObject({ succeeded: 0, failed: 0, ...expected });
        kit.clock.advance('1h');
      }

      expect(ran).toEqual(['doomed before', 'doomed after', 'cleaning', 'cleaned after permanent_error']);
    });

    test('that of a member is not a member', async () => {
      const onFailure = defineJob<string>()({ name: 'clean-up' });
      const member = defineJob<string>()({ name: 'plain', onFailure });
      await jobs.submit(sleeper.create('owner'));

      await drain(owning([member.create('doomed')]), running(member));

      expect(counts).toEqual({ total: 1, succeeded: 0, failed: 1, cancelled: 0, pending: 0 });
      expect(await jobs.scope('').counts({ names: ['clean-up'] })).toMatchObject({ byState: { queued: 1 } });
    });
  });

  describe('dependencies', () => {
    test('a child waits through the suspensions of its parent', async () => {
      const parent = sleeper.create('parent');
      await jobs.submit([parent, plain.create('child', { after: [parent] })]);

      await drain(sleeping(), running());
      kit.clock.advance('1h');
      await drain(sleeping(), running());

      expect(ran).toEqual(['parent before', 'parent after', 'child']);
    });

    test('a signal to a job that awaits its parent is kept, and does not start it', async () => {
      const parent = plain.create('parent');
      await jobs.submit([parent, approval.create('child', { id: 'child', after: [parent] })]);

      expect(await jobs.signal(approval, 'child', 'approved', 1)).toBe('sent');
      expect(await stateOf('child')).toBe('awaiting');

      expect(await drain(approving(), running())).toEqual({ succeeded: 2, failed: 0 });
      expect(ran).toEqual(['parent', '{"value":1}']);
    });

    test('members may depend on each other, and have children outside the batch', async () => {
      const [first, doomed] = [plain.create('first'), plain.create('doomed')];
      const members = [
        first,
        doomed,
        plain.create('second', { after: [first] }),
        plain.create('never', { after: [doomed] }),
      ];
      await jobs.submit(sleeper.create('owner'));
      await drain(owning(members));
      await jobs.submit(plain.create('outside', { id: 'outside', after: [first] }));

      await drain(owning(members), running());

      expect(counts).toEqual({ total: 4, succeeded: 2, failed: 1, cancelled: 1, pending: 0 });
      expect(await stateOf('outside')).toBe('succeeded');
    });

    test('a suspended member is pending', async () => {
      const member = approval.create('member');
      await jobs.submit(sleeper.create('owner'));
      expect(await drain(owning([member]), approving())).toEqual({ succeeded: 0, failed: 0, snoozed: 2 });

      await jobs.signal(approval, member.id, 'approved');

      expect(await drain(owning([member]), approving())).toEqual({ succeeded: 2, failed: 0 });
    });
  });

  test("a member is refused while a job with `keep: 'nothing'` holds its key", async () => {
    const dedupe = { key: 'k' };
    const handlers = [owning([plain.create('member', { dedupe })]), running()];
    await jobs.submit([sleeper.create('owner'), plain.create('holder', { dedupe, keep: 'nothing' })]);

    const { errors } = await drain(handlers[0]!);
    await drain(...handlers);
    kit.clock.advance('10m');
    await drain(...handlers);

    expect(counts).toMatchObject({ total: 1, succeeded: 1 });
    expect(errors).toMatchObject([{ error: { code: 'INVALID_SUBMISSION', field: 'keep' } }]);
  });

  test('retention spares the results of its parents and members for 30 days after a job has failed', async () => {
    const priced = defineJob<null, number>()({ name: 'priced', result: true });
    const parent = priced.create(null);
    const failing = jobs.handler(sleeper, async job => {
      const members = [priced.create(null), plain.create('without a result')];
      await job.transactionalStep('before', em => job.stageBatch(em, 'members', members));
      throw new PermanentError('doomed');
    });
    const finishedBefore = { succeeded: Number.MAX_SAFE_INTEGER, failed: null, cancelled: null, interrupted: null };
    const prune = async () => (await jobs.store.prune({ finishedBefore, executorsBefore: 0, limit: 10 })).jobs;
    await jobs.submit([parent, sleeper.create('owner', { after: [parent] })]);
    await drain(
      failing,
      running(),
      jobs.handler(priced, () => 1),
    );

    kit.clock.advance('30d');
    expect(await prune()).toBe(1);
    kit.clock.advance('1s');
    expect(await prune()).toBe(2);
  });

  test.each([
    ['queue', ['tick before', 'tick before']],
    ['skip', ['tick before']],
  ] as const)(
    "a suspended occurrence is an overlap, and shares no steps: `overlap: '%s'`",
    async (overlap, expected) => {
      await jobs.recurring.upsert('tick', { every: '1m', overlap, job: sleeper.create('tick') });

      for (let minute = 0; minute < 2; minute++) {
        kit.clock.advance('1m');
        await drain(sleeping());
      }
      await jobs.recurring.remove('tick');

      expect(ran).toEqual(expected);
    },
  );
});
