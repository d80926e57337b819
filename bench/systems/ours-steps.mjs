import { defineJob, defineWorkflow } from '../dist/index.mjs';
import { Purchase, purchase } from '../host/application.mjs';
import { heapSampler } from '../measure/heap.mjs';
import { range } from '../measure/numbers.mjs';

const workflow = defineWorkflow()({ name: 'workflow', steps: ['step'] });
const owner = defineWorkflow()({ name: 'owner', steps: ['pages', 'members'] });
const member = defineJob()({ name: 'member' });
const importer = defineWorkflow()({ name: 'importer', steps: ['rows'] });
const waiter = defineWorkflow()({ name: 'waiter', steps: ['pause'], signals: { never: true } });
const pageSize = 500;

/** The workloads of cells/workflows.mjs. Each enqueues its jobs and runs them in this process. */
export function stepWorkloads(jobs) {
  /** Started by the first call and reused, so that a measurement after a warm-up includes no start. */
  let started;

  return { runWorkflows, runBatch, iterateRows, suspendJobs };

  async function runWorkflows({ count, atOnce, steps, isTransactional }) {
    const handler = jobs.handler(workflow, async job => {
      for (const n of range(steps)) {
        if (isTransactional) await job.transactionalStep(`step:${n}`, async em => (purchase(em, n), n));
        else await job.step(`step:${n}`, async () => n);
      }
    });
    await run([handler], atOnce, count, async () => {
      for (let n = 0; n < count; n++) await jobs.submit(workflow.create({}));
    });
    return { done: count * steps };
  }

  /** With `isPlain`, the same jobs are submitted without an owner. */
  async function runBatch({ count, atOnce, isPlain }) {
    const pageAt = first => range(Math.min(pageSize, count - first)).map(n => member.create({ n: first + n }));
    let attempts;
    const stageAndWait = jobs.handler(owner, async job => {
      attempts = job.attempt;
      await job.iterate('pages', 0, async (em, first) => {
        await job.stageBatch(em, 'members', pageAt(first));
        return first + pageSize < count ? first + pageSize : null;
      });
      const { succeeded } = await job.waitForBatch('members', { timeout: '1h' });
      if (succeeded !== count) throw new Error(`Only ${succeeded} of ${count} members have succeeded.`);
    });

    await run([stageAndWait, jobs.handler(member, () => {})], atOnce, isPlain ? count : count + 1, async () => {
      if (!isPlain) await jobs.submit(owner.create({}));
      for (let first = 0; isPlain && first < count; first += pageSize) await jobs.submit(pageAt(first));
    });
    return { done: count, attempts };
  }

  /** Loads every purchase as an entity, and changes one of each page. */
  async function iterateRows({ count }) {
    const heap = heapSampler(count);
    const handler = jobs.handler(importer, async job => {
      await job.iterate('rows', 0, async (em, after) => {
        const rows = await em.find(Purchase, { id: { $gt: after } }, { orderBy: { id: 'asc' }, limit: pageSize });
        if (rows.length > 0) rows[0].total++;
        heap.advance(rows.length);
        return rows.at(-1)?.id;
      });
    });
    await run([handler], 1, 1, () => jobs.submit(importer.create({})));
    return heap.result();
  }

  /** Each job suspends ten times, in sleeps and in waits for a signal that time out. */
  async function suspendJobs({ count, atOnce }) {
    const [waits, heap] = [10, heapSampler(count)];
    const handler = jobs.handler(waiter, async job => {
      // If suspended handlers were retained, these 8 kB of each would exhaust the heap.
      const ballast = range(1000);
      if (job.attempt > 1) heap.advance(1);
      for (const n of range(waits / 2)) {
        await job.sleep(`pause:${n}`, '1s');
        await job.waitForSignal(`never:${n}`, { timeout: '1s' });
      }
      return String(ballast.length);
    });
    const total = Math.ceil(count / waits);
    await run([handler], atOnce, total, () => jobs.submit(range(total).map(() => waiter.create({}))));
    return heap.result();
  }

  /** Resolves when `count` jobs have succeeded, and rejects if an attempt fails. It sends no statement to find out. */
  async function run(handlers, concurrency, count, enqueue) {
    const { promise, resolve, reject } = Promise.withResolvers();
    let succeeded = 0;
    const unsubscribe = jobs.events.subscribe(({ event, outcome, error }) => {
      if (event !== 'attempt_settled' || outcome === 'snoozed') return;
      if (outcome !== 'succeeded') reject(new Error(`An attempt has ended as ${outcome}: ${error}`));
      else if (++succeeded === count) resolve();
    });
    await (started ??= jobs.executor({ handlers, concurrency }).start());
    await Promise.all([promise, enqueue()]);
    unsubscribe();
  }
}
