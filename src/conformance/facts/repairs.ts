import { jobStates } from '../../core/job/states.ts';
import { aJobIn, assertHas, assertRejects, assertUnchanged, jobOf, only, submitted } from '../arrange.ts';
import { assert } from '../assert.ts';
import { aClaim, aSubmission, keyOf, sendMail } from '../builders.ts';
import { fact, group } from '../fact.ts';

const repair = sendMail.create({ to: 'somebody else' });

export const repairs = group('Repairing jobs that wait', [
  fact('a queued job is claimed as it was repaired, and keeps its identity and unique key', async on => {
    const job = await submitted(on, { uniqueKey: 'mail' });

    assert.equal(await on.store.repair(keyOf(job), { repair, queue: 'slow', priority: 3 }), 'repaired');

    assertHas(only(await on.store.submit([job])), { matched: 'identity' });
    assertHas(only(await on.store.submit([aSubmission({ uniqueKey: 'mail' })])), { matched: 'uniqueKey' });
    const { attempts } = await on.store.claim(aClaim({ queues: ['slow'] }));
    assertHas(only(attempts), { id: job.id, payload: repair.payload });
  }),

  fact('a repair changes nothing else of a job that waits, and nothing of any other', async on => {
    for (const state of jobStates) {
      const key = await aJobIn(on, state);
      const before = await jobOf(on, key);
      const waits = state === 'queued' || state === 'awaiting';

      assert.equal(await on.store.repair(key, { priority: 3, actor: 'ann' }), waits ? 'repaired' : 'not_waiting');

      const changes = { priority: 3, changedBy: 'ann', revision: before.revision + 1 };
      assert.deepEqual(await jobOf(on, key), { ...before, ...(waits && changes) });
    }
  }),

  fact('a waiting job refuses the payload of another version', async on => {
    const key = await aJobIn(on, 'queued');

    const how = { repair: { ...repair, version: 'other' } };
    await assertUnchanged(on, key, () => assertRejects(() => on.store.repair(key, how), 'REPAIR_MISMATCH'));
  }),
]);
