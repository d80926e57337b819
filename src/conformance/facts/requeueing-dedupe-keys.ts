import { assert } from '../assert.ts';
import { aJobIn, assertHas, assertUnchanged, only, settled, started, statesOf, submitted } from '../arrange.ts';
import { aSubmission, failed, keyOf } from '../builders.ts';
import { fact, group } from '../fact.ts';

const dedupe = { key: 'k' };

export const requeueingDedupeKeys = group('Retrying jobs that have a dedupe key', [
  (['failed', 'interrupted', 'cancelled'] as const)
    .map(state => [
      fact(`a job that was ${state} takes its key again`, async on => {
        const key = await aJobIn(on, state, { dedupe });

        assert.equal(await on.store.retry(key, {}), 'queued');

        assertHas(only(await on.store.submit([aSubmission({ dedupe })])).job, key);
      }),

      fact(`a job that is ${state} is a duplicate while another holds its key`, async on => {
        const key = await aJobIn(on, state, { dedupe });
        await submitted(on, { dedupe });

        assert.equal(await assertUnchanged(on, key, () => on.store.resurrect(key, {})), 'duplicate');
      }),
    ])
    .flat(),

  fact('of the jobs of one key, a bulk retry requeues the first', async on => {
    const keys = [await aJobIn(on, 'failed', { dedupe }), await aJobIn(on, 'failed', { dedupe })];

    assert.deepEqual(await on.store.resurrectAll([...keys, await aJobIn(on, 'failed')], {}), [
      'queued',
      null,
      'queued',
    ]);
  }),

  fact('a child takes its key again, or stays cancelled with its descendants', async on => {
    const parent = await started(on);
    const free = await submitted(on, { after: [keyOf(parent)], dedupe: { key: 'free' } });
    const duplicate = await submitted(on, { after: [keyOf(parent)], dedupe });
    const below = await submitted(on, { after: [duplicate] });
    await settled(on, failed(parent));
    await submitted(on, { dedupe });

    await on.store.returnFamily(keyOf(parent), { budget: 'fresh' });

    assert.deepEqual(await statesOf(on, [free, duplicate, below]), ['awaiting', 'cancelled', 'cancelled']);
    assert.equal(only(await on.store.submit([aSubmission({ dedupe: { key: 'free' } })])).job.id, free.id);
  }),
]);
