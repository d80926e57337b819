import { afterAll, beforeAll, beforeEach, expect, test } from '@jest/globals';
import type { MessageOutcome, OutboxStore } from '../../src/core/contracts/messages.ts';
import { adapterOf } from '../support/adapter.ts';
import { dropOrm, forEachDriver } from '../support/orm.ts';
import { ids, World } from './world.ts';

const leaseMs = 60_000;

forEachDriver(driver => {
  let world: World;
  let one: OutboxStore;
  let other: OutboxStore;
  beforeAll(async () => void (world = await World.open(driver)));
  beforeEach(async () => {
    world = await world.refreshed();
    one = adapterOf(world.orm.em, world.clock).makeOutbox();
    other = adapterOf(world.orm.em, world.clock).makeOutbox();
  });
  afterAll(() => dropOrm(world.orm));

  const due = { isOrdered: false, limit: 10, leaseMs };
  const sent = (id: string): MessageOutcome => ({ id, state: 'sent', receipt: null });
  const idsOf = ({ messages }: { readonly messages: ReadonlyArray<{ readonly id: string }> }) => {
    return messages.map(({ id }) => id).sort();
  };

  test('a message is claimed by one relay, until its lease and up to one more lease have passed', async () => {
    await world.add(ids(3));
    expect(idsOf(await one.claim(due))).toEqual(['m-1', 'm-2', 'm-3']);

    world.clock.advance(leaseMs - 1);
    expect((await other.claim(due)).messages).toEqual([]);
    world.clock.advance(leaseMs + 1);
    const again = await other.claim(due);
    expect(idsOf(again)).toEqual(['m-1', 'm-2', 'm-3']);
    expect(again.messages[0]).toMatchObject({ sendCount: 2, failureCount: 1, wasAbandoned: true });
  });

  test('a relay cannot change messages that another relay has since claimed', async () => {
    await world.add(ids(2));
    const first = await one.claim(due);
    world.clock.advance(2 * leaseMs);
    const second = await other.claim(due);

    expect(
      await one.settle(
        first.token,
        ids(2).map(({ id }) => sent(id)),
      ),
    ).toEqual(new Set());
    expect(await world.message('m-1')).toMatchObject({ state: 'sending', sendCount: 2 });

    expect(await other.settle(second.token, [sent('m-1')])).toEqual(new Set(['m-1']));
    expect(await other.settle(second.token, [sent('m-1')])).toEqual(new Set());
    expect((await world.message('m-1')).state).toBe('sent');
  });

  test('a late outcome is written if no other relay has claimed the message', async () => {
    await world.add(ids(1));
    const { token } = await one.claim(due);
    world.clock.advance(10 * leaseMs);

    expect(await one.settle(token, [sent('m-1')])).toEqual(new Set(['m-1']));
    expect((await other.claim(due)).messages).toEqual([]);
  });

  test('a message that was certainly not sent is released unchanged, and is first again', async () => {
    await world.add([{ id: 'first' }]);
    world.clock.advance(1);
    await world.add([{ id: 'second' }]);
    const { token, messages } = await one.claim({ ...due, limit: 1 });
    expect(messages).toMatchObject([{ id: 'first', sendCount: 1 }]);
    const nextSendAt = messages[0]!.createdAt;

    await one.settle(token, [{ id: 'first', state: 'pending', nextSendAt, error: null, wasSent: false }]);

    expect(await world.message('first')).toMatchObject({ sendCount: 0, failureCount: 0, mayHaveArrived: false });
    expect(idsOf(await one.claim({ ...due, limit: 1 }))).toEqual(['first']);
  });

  test("only a key's first unfinished message can be claimed, whichever relay holds it and despite clock skew", async () => {
    await world.add([{ id: 'a-1' }], { key: 'a' });
    world.clock.advance(-5000);
    await world.add([{ id: 'a-2' }], { key: 'a' });
    await world.add([{ id: 'b-1' }], { key: 'b' });
    world.clock.advance(5000);
    const ordered = { ...due, isOrdered: true };

    const first = await one.claim(ordered);
    expect(idsOf(first)).toEqual(['a-1', 'b-1']);
    expect((await other.claim(ordered)).messages).toEqual([]);
    await one.settle(first.token, [sent('a-1')]);
    expect(idsOf(await other.claim(ordered))).toEqual(['a-2']);
  });

  test('claims rotate through the keys, however small the batch', async () => {
    for (const key of ['a', 'b', 'c']) await world.add(ids(2, key), { key });
    const taken: string[] = [];

    for (let turn = 0; turn < 6; turn++) {
      const { token, messages } = await one.claim({ ...due, isOrdered: true, limit: 1 });
      taken.push(...messages.map(({ id }) => id));
      await one.settle(
        token,
        messages.map(({ id }) => sent(id)),
      );
    }

    expect(taken).toEqual(['a-1', 'b-1', 'c-1', 'a-2', 'b-2', 'c-2']);
  });

  test('an operator cannot change a message that a relay holds', async () => {
    await world.add(ids(1));
    const { token } = await one.claim(due);
    const options = { limit: 10, actor: 'ann' };

    expect(await world.jobs.outbox.discard({ ids: ['m-1', 'none'] }, options)).toEqual({ matched: 1, affected: 0 });
    expect(await world.jobs.outbox.resend({ ids: ['m-1'] }, options)).toEqual({ matched: 1, affected: 0 });
    expect(await one.settle(token, [sent('m-1')])).toEqual(new Set(['m-1']));
    expect(await world.jobs.outbox.discard({ ids: ['m-1'] }, options)).toEqual({ matched: 1, affected: 0 });
  });

  test('a discarded message unblocks its key, and is distinguishable from a sent one', async () => {
    await world.add(ids(2, 'a'), { key: 'a' });

    expect(await world.jobs.outbox.discard({ ids: ['a-1'] }, { limit: 1, actor: 'ann', preview: true })).toEqual({
      matched: 1,
      affected: 1,
    });
    expect((await world.message('a-1')).state).toBe('pending');
    await world.jobs.outbox.discard({ ids: ['a-1'] }, { limit: 1, actor: 'ann' });

    expect(await world.message('a-1')).toMatchObject({ state: 'review', stopCode: 'discarded', changedBy: 'ann' });
    expect(idsOf(await one.claim({ ...due, isOrdered: true }))).toEqual(['a-2']);
    expect(await world.jobs.outbox.counts()).toEqual({ pending: 1, review: 0, lagMs: 0 });
  });

  test('a bulk call changes all unclaimed messages in batches, and no others', async () => {
    await world.add(ids(600));
    await one.claim({ ...due, limit: 50 });
    const told: number[] = [];

    const answer = await world.jobs.outbox.discard(
      {},
      { limit: 'all', onProgress: ({ affected }) => told.push(affected) },
    );

    expect(answer).toEqual({ matched: 550, affected: 550 });
    expect(told).toEqual([250, 500, 550]);
    expect(await world.jobs.outbox.counts()).toMatchObject({ pending: 50, review: 0 });
  });

  test.each([
    [{ id: 'm-1' }, 'id'],
    [{ states: ['sent'] }, 'states'],
    [{ reasons: ['late'] }, 'reasons'],
    [{ createdBefore: 'yesterday' }, 'createdBefore'],
  ])('an unrecognised filter is rejected and changes nothing: %p', async (filter, option) => {
    await world.add(ids(1));

    await expect(world.jobs.outbox.discard(filter as never, { limit: 1 })).rejects.toMatchObject({
      code: 'INVALID_OPTION',
      option,
    });
    expect((await world.message('m-1')).state).toBe('pending');
  });
});
