import { assert } from '../assert.ts';
import { aJobIn, submitted } from '../arrange.ts';
import { keyOf } from '../builders.ts';
import { fact, group, type FactContext } from '../fact.ts';

export const audit = group('The audit trail and statistics', [
  fact('what an operator changes is noted with who it was, what was asked for and what came of it', async on => {
    const job = keyOf(await submitted(on, { scope: 'acme' }));
    const before = on.clock.date();
    await on.store.cancel(job, { actor: 'ann', reason: 'wrong card' });
    on.clock.advance(1000);
    await on.store.resurrect(job, { actor: 'ben' });

    const entries = await auditEntries(on);

    const { scope, id: target } = job;
    const [, { id: _, ...first }] = entries as [unknown, (typeof entries)[number]];
    assert.deepEqual(
      entries.map(({ actor, action, answer }) => [actor, action, answer]),
      [
        ['ben', 'resurrect', 'queued'],
        ['ann', 'cancel', 'cancelled'],
      ],
    );
    assert.deepEqual(first, { at: before, actor: 'ann', action: 'cancel', scope, target, answer: 'cancelled', callId: null, details: { reason: 'wrong card' } }); // prettier-ignore
  }),

  fact('nothing is noted of a call that says of nobody, or changes nothing', async on => {
    const job = keyOf(await aJobIn(on, 'failed'));
    await on.store.runNow(job, { actor: 'ann' });
    await on.store.resurrect(job, {});
    await on.store.resurrect(job, { actor: 'ann' });
    await on.store.purge([job], ['failed'], { actor: 'ann' });

    assert.deepEqual(await auditEntries(on), []);
  }),

  fact('the numbers of an executor are stored by five minutes, and the last ones count', async on => {
    const counts = (since: number, executorId: string) => ({ since, executorId, definitions: [] });
    const definitions = [{ queue: 'q', name: 'n', version: '1', started: 2, succeeded: 1, failed: 0, retried: 1, wait: { 3: 2 }, run: {} }]; // prettier-ignore
    for (const each of [counts(1, 'a'), counts(2, 'a'), counts(2, 'b'), { ...counts(2, 'a'), definitions }]) {
      await on.store.writeStatistics(each);
    }
    await on.store.pruneStatistics(2);

    const stored = await on.store.statistics(0, 3);

    assert.deepEqual(
      [...stored].sort((a, b) => (a.executorId < b.executorId ? -1 : 1)),
      [{ ...counts(2, 'a'), definitions }, counts(2, 'b')],
    );
    assert.deepEqual(await on.store.statistics(0, 2), []);
  }),

  fact('the changes of a bulk call are found by its entry', async on => {
    const jobs = [keyOf(await aJobIn(on, 'failed')), keyOf(await aJobIn(on, 'failed'))];
    const callId = await on.store.noteCall({ actor: 'ann', action: 'purge', scope: null, details: { limit: 2 } });

    await on.store.purge(jobs, ['failed'], { actor: 'ann', callId: callId ?? undefined });

    if (callId !== undefined && callId !== null) {
      const { entries } = await on.store.audit({ callId: callId! }, { after: null, limit: 10 });
      assert.deepEqual(entries.map(({ target }) => target).sort(), jobs.map(({ id }) => id).sort());
      assert.equal((await auditEntries(on)).at(-1)!.id, callId);
    }
  }),
]);

async function auditEntries({ store }: FactContext) {
  return (await store.audit({}, { after: null, limit: 10 })).entries;
}
