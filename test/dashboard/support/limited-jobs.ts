import { beforeEach } from '@jest/globals';
import { definitionsMetadata } from '../../../src/core/rules/executor-metadata.ts';
import { defineJob, type AnyDefinition, type Submission } from '../../../src/index.ts';
import { anExecutor, aSubmission, type SubmissionGiven, type TestJobs } from '../../support/builders.ts';

const keyed = defineJob<{ shop: string; token?: string }>();
const key = ({ shop }: { shop: string }) => shop;

export const syncShop = keyed({ name: 'shop.sync', limit: { key, concurrency: 1 } });
export const callShop = keyed({ name: 'shop.call', limit: { key, rate: { max: 1, per: '90s' } } });
export const bookEntry = keyed({ name: 'entry.book', limit: { key, ordered: true } });

/** Keys that are easily damaged on their way through a page, a URL, a form or a terminal. */
export const awkwardKeys = [
  '<img src=x onerror=alert(1)>"\'', '../a/./b', '..', '100%25%', ' two  words ', 'a+b&page=audit#c', '👩‍💻 漢', 'a\nb\r\nc\r',
  '\u001b[2J\u009b31m\u202e', '-h', 'set', '__proto__', 'w'.repeat(128),
]; // prettier-ignore

/** Starts each test without settings for keys, and with an executor that handles the definitions above. */
export function useLimits(on: TestJobs): void {
  beforeEach(async () => {
    await on.orm.em.fork().execute('delete from durable_job_key');
    const metadata = { ...definitionsMetadata([syncShop, callShop, bookEntry]), queues: null, concurrency: 10 };
    await on.store.register(anExecutor({ id: 'limited', metadata }));
  });
}

export function aShopJob(definition: AnyDefinition, shop: string, given: SubmissionGiven = {}): Submission {
  return aSubmission({ definition, payload: { shop }, ...given });
}

/** Starts the first job, and submits the others behind it. */
export async function startFirst(on: TestJobs, first: Submission, ...others: Submission[]) {
  await on.jobs.submit(first);
  const attempt = (await on.store.tryStart(first, 'limited'))!;
  on.clock.advance(1000);
  await on.jobs.submit(others);

  return attempt;
}

/** Leaves an interrupted job at the head of an ordered key. */
export async function blockKey(on: TestJobs, first: Submission, ...others: Submission[]): Promise<void> {
  const attempt = await startFirst(on, first, ...others);
  await on.store.recover([attempt], { requeue: 'never', reason: 'shutdown' });
}
