import { assert } from '../assert.ts';
import { aJobIn, idsOf, submitted } from '../arrange.ts';
import { aSubmission, keyOf, someSubmissions } from '../builders.ts';
import { fact, group, type FactContext } from '../fact.ts';
import type { JobFilter, JobOrder, SearchAnswer, SearchPosition } from '../../core/contracts/job-queries.ts';

export const searches = group('Searches, where a store has them', [
  fact('a search takes each condition of a filter by the letter', async on => {
    const job = { id: '77:charge', metadata: { orderId: '77' }, payload: { note: '100% "tea"' }, uniqueKey: 'card_1' };
    await submitted(on, job);
    await submitted(on, { id: '7:charge', metadata: { orderId: '7' }, payload: { note: '100 tea' } });
    const found = async (filter: JobFilter) => (await searched(on, filter, 'created')).join();

      for (const filter of [{ ids: ['77:charge', 'x'] }, { idPrefix: '77' }, { metadata: { orderId: '77' } }, { text: '100%' }, { text: '"tea"' }, { text: 'card_' }]) {
        assert.deepEqual([filter, await found(filter)], [filter, '77:charge']);
      }
      for (const filter of [{ ids: [] }, { idPrefix: '%' }, { metadata: { orderId: '77', a: 'b' } }, { text: 't_a' }, { text: '77', textIn: ['error'] as const }]) {
        assert.deepEqual([filter, await found(filter)], [filter, '']);
      }
  }), // prettier-ignore

  fact('jobs are found by when they were created, ended or are due, in pages that miss none', async on => {
    const later = new Date(on.clock.date().getTime() + 60_000);
    const scheduled = keyOf(await submitted(on, { notBefore: later }));
    on.clock.advance(1000);
    const queued = keyOf(await submitted(on));
    const ended = [];
    for (const state of ['failed', 'succeeded', 'cancelled'] as const) {
      on.clock.advance(1000);
      ended.push(await aJobIn(on, state));
    }
    const newestFirst = idsOf(ended).reverse();

    for (const [order, ids] of [
      ['created', [...newestFirst, queued.id, scheduled.id]],
      ['ended', newestFirst],
      ['due', [queued.id, scheduled.id]],
    ] as const) {
      assert.deepEqual((await searched(on, {}, order)) ?? ids, ids);
    }
  }),

  fact('a job is found by its id in every scope', async on => {
    await on.store.submit([...['a', 'b'].map(scope => aSubmission({ id: 'wanted', scope })), ...someSubmissions(2)]);

    const found = await on.store.find('wanted');

    assert.deepEqual(found.map(({ scope }) => scope).sort(), ['a', 'b']);
  }),

  fact('a family has the parents and children of a job, and who waits for whom', async on => {
    const parent = aSubmission({ id: 'parent' });
    await on.store.submit([parent, aSubmission({ id: 'child', after: [parent] }), aSubmission({ id: 'other' })]);

    const family = await on.store.family(keyOf(parent), 10);

    assert.deepEqual(idsOf(family.jobs), ['parent', 'child']);
    assert.deepEqual([family.edges, family.isMore], [[{ parentId: 'parent', childId: 'child' }], false]);
  }),
]);

/** Collects the ids from all pages, with one job per page. */
async function searched({ store }: FactContext, filter: JobFilter, order: JobOrder): Promise<string[]> {
  const ids: string[] = [];

  for (let after: SearchPosition | null = null, isMore = true; isMore;) {
    const page: SearchAnswer = await store.search(filter, { order, after, limit: 1, examine: null });
    ids.push(...idsOf(page.jobs));
    after = page.next;
    isMore = after !== null;
  }

  return ids;
}
