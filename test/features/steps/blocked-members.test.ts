import { describe, expect, test } from '@jest/globals';
import { defineJob, defineWorkflow, type Submission } from '../../../src/index.ts';
import { aDay, ignore } from './flow.ts';
import { forEachStore, type Em } from './support.ts';

const limit = { key: (key: string) => key, ordered: true } as const;
const options = { name: 'owner', steps: ['stage', 'batch'], limit } as const;
const owner = defineWorkflow<string>()(options);
const ordered = defineJob<string>()({ name: 'ordered', limit });
const limited = defineJob<string>()({ name: 'limited', limit: { key: limit.key, concurrency: 1 } });
const plain = defineJob<null>()({ name: 'plain' });
const childOf = (parent: string, id = 'member') => plain.create(null, { id, after: [{ scope: '', id: parent }] });

type Members = (em: Em) => Submission[] | Promise<Submission[]>;

forEachStore(world => {
  /** Runs the job `top`, which has the key `k`. */
  async function run(membersOf: Record<string, Members>, waits = true) {
    const { jobs } = world;
    await jobs.submit(owner.create('k', { id: 'top' }));

    return world.drain(
      jobs.handler(owner, async job => {
        await job.transactionalStep('stage', async em => job.stageBatch(em, 'batch', await membersOf[job.id]!(em)));
        if (waits) await job.waitForBatch('batch', aDay);
      }),
      jobs.handler(ordered, ignore),
      jobs.handler(limited, ignore),
      jobs.handler(plain, ignore),
    );
  }

  const behind =
    (...outside: Submission[]): Members =>
    async em => (await world.jobs.stage(em, outside), [childOf('outside')]);

  async function expectReported(): Promise<void> {
    expect(world.log.troubles).toEqual(['batch_member_blocked']);
    expect(await world.stateOf('top')).toBe('queued');
  }

  describe.each<[string, Members]>([
    ['is a child of', () => [childOf('top'), childOf('member', 'second')]],
    ['has the ordered key of', () => [ordered.create('other'), ordered.create('k')]],
    ['is a duplicate of', () => [owner.create('k', { id: 'top' })]],
  ])('a member that %s', (relation, members) => {
    test('its owner fails a workflow at once', async () => {
      expect(await run({ top: members })).toMatchObject({
        failed: 1,
        errors: [{ error: { code: 'STEP', message: expect.stringContaining(relation) } }],
      });
    });

    test("its owner's owner is reported", async () => {
      await run({ top: () => [owner.create('m', { id: 'middle' })], middle: members });
      await expectReported();
    });
  });

  test.each<[string, Members]>([
    ['descends from its owner', behind(childOf('top', 'between'), childOf('between', 'outside'))],
    ["has a parent with its owner's ordered key", behind(ordered.create('k', { id: 'outside' }))],
    ['duplicates a child of its owner', async em => (await world.jobs.stage(em, childOf('top')), [childOf('top')])],
  ])('a member that %s is reported', async (_, top) => {
    await run({ top });
    await expectReported();
  });

  test.each<[string, Members]>([
    ['another ordered key', () => [ordered.create('other')]],
    ["its owner's key, but no order", () => [limited.create('k')]],
    ['an unrelated parent', behind(plain.create(null, { id: 'outside' }))],
  ])('a member with %s runs without a warning', async (_, top) => {
    await run({ top });

    expect(world.log.troubles).toEqual([]);
    expect(await world.stateOf('top')).toBe('succeeded');
  });

  test('a member may have the ordered key of an owner further up that has finished', async () => {
    await run({ top: () => [owner.create('m', { id: 'middle' })], middle: () => [ordered.create('k')] }, false);

    expect(world.log.troubles).toEqual([]);
  });
});
