import { expect, test } from '@jest/globals';
import {
  cursorOf,
  keyCursorOf,
  keyOfCursor,
  positionOf,
  searchCursorOf,
  searchPositionOf,
} from '../../src/admin/cursor.ts';
import { InvalidOptionError, type JobFilter, type JobOrder, type JobPage, type PageOptions } from '../../src/index.ts';
import { aSubmission, useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';
import { randomNumbers } from '../support/random.ts';
import { forSeeds, resultOrError, type Random } from '../support/property.ts';

const texts = ['', 'job-1', 'a'.repeat(64), '"\\', '%_+/=', '\n', '漢😀'];
const instants = [0, -1, 1_800_000_000_000_001, Number.MAX_SAFE_INTEGER, Number.MIN_SAFE_INTEGER];

test('any position survives its URL-safe cursor, which fits no other kind of list', () => {
  return forSeeds(100, random => {
    const text = () => random.array(0, 3, () => random.oneOf(texts)).join('');
    const key = { scope: text(), id: text() };
    const listed = { ...key, createdAt: random.oneOf(instants) };
    const found = { at: random.oneOf(instants), createdAt: listed.createdAt, scopeHash: text(), id: key.id };
    const queues = ['mail', text()];
    const cursors = [keyCursorOf(key), cursorOf(listed), searchCursorOf(found, 'due', { queues, text: 'x' })];
    const readers = [
      keyOfCursor,
      positionOf,
      (cursor: string) => searchPositionOf(cursor, 'due', { text: 'x', queues: queues.toReversed() }),
      (cursor: string) => searchPositionOf(cursor, 'due', { text: 'y', queues }),
      (cursor: string) => searchPositionOf(cursor, 'ended', { text: 'x', queues }),
    ];

    cursors.forEach((cursor, kind) => {
      expect(encodeURIComponent(cursor)).toBe(cursor);
      expect(readers.map(read => resultOrError(() => read(cursor)))).toEqual(
        readers.map((_, index) => (index === kind ? [key, listed, found][kind] : expect.any(InvalidOptionError))),
      );
    });
  });
});

/** Replaces one of the values in a cursor, or edits its text. */
function damaged(random: Random, cursor: string): string {
  const isJson = cursor.startsWith('W');
  if (!isJson || random.integer(0, 3) === 0) {
    return random.mutate(cursor, [...'-0fz=% ']);
  }

  const values = JSON.parse(Buffer.from(cursor, 'base64url').toString()) as unknown[];
  const index = random.integer(0, values.length - 1);
  const sameType = typeof values[index] === 'number' ? [...instants, 0.5, 1e300] : [...texts, '\0', '\ud800'];
  values[index] = random.oneOf<unknown>([...sameType, null, {}]);

  return Buffer.from(JSON.stringify(values)).toString('base64url');
}

forEachDriver(driver => {
  const on = useJobs(driver);

  async function idsOf(filter: JobFilter, options: PageOptions): Promise<string[]> {
    const ids: string[] = [];
    let cursor: string | undefined;
    do {
      const page: JobPage = await on.jobs.admin.list(filter, { ...options, cursor });
      ids.push(...page.jobs.map(({ id }) => id));
      cursor = page.next ?? undefined;
    } while (cursor !== undefined);

    return ids;
  }

  test('a damaged cursor returns a page or throws InvalidOptionError, never a database error', async () => {
    const { admin, outbox, queues, recurring, unitOfWork } = on.jobs;
    for (const id of ['a', 'b']) {
      await on.jobs.submit(aSubmission({ id }));
      await recurring.upsert(id, { cron: '0 3 * * *', job: aSubmission() });
      await queues.pause(id, { actor: 'ann' });
      await unitOfWork.execute(async unit => void unit.outbox.add({ id, name: 'paid', version: '1', content: '{}' }));
    }
    const lists: Array<(page: { limit: number; cursor?: string }) => Promise<{ readonly next: string | null }>> = [
      page => admin.list({}, page),
      page => admin.list({}, { ...page, order: 'due' }),
      page => admin.list({ text: 'e' }, { ...page, examine: 1 }),
      page => admin.recurring(page),
      page => admin.audit({}, page),
      page => outbox.list({ states: ['pending'] }, page),
    ];

    for (const list of lists) {
      const { next } = await list({ limit: 1 });
      expect(next).not.toBeNull();

      await forSeeds(25, async random => {
        await list({ limit: 1, cursor: damaged(random, next!) }).catch((error: unknown) => {
          expect(error).toEqual(expect.objectContaining({ code: 'INVALID_OPTION', option: 'cursor' }));
        });
      });
    }
  });

  const seeds = Array.from({ length: 12 }, (_, seed) => seed);

  test.each(seeds)('pages list each job once and in order, across lanes and ties: seed %i', async seed => {
    const random = randomNumbers(seed);
    const below = (end: number) => Math.floor(random() * end);
    const [queues, instants] = [[1, 2, 15][seed % 3]!, [1, 3, 10, 1000][seed % 4]!];
    const instant = () => below(instants) + 1000;
    const jobs = Array.from({ length: 40 }, (_, n) => {
      return { id: `job${n + 10}`, queue: `q${below(queues)}`, created: instant(), at: instant() };
    });
    const em = on.orm.em.fork();
    await on.jobs.submit(jobs.map(({ id, queue }) => aSubmission({ id, queue })));
    for (const { id, created, at } of jobs) {
      await em.execute('update durable_job set created_at = ?, next_run_at = ? where id = ?', [created, at, id]);
    }

    async function expectPages(order: JobOrder, sorted: typeof jobs): Promise<void> {
      const options = { order, limit: 1 + below(7), examine: 1 + below(12) };
      const ids = (isListed: (job: (typeof jobs)[number]) => boolean) => sorted.filter(isListed).map(({ id }) => id);

      expect(await idsOf({}, options)).toEqual(ids(() => true));
      expect(await idsOf({ queues: ['q0'] }, options)).toEqual(ids(({ queue }) => queue === 'q0'));
      expect(await idsOf({ text: 'job2' }, options)).toEqual(ids(({ id }) => id.startsWith('job2')));
      const fromFirst = order === 'ended' ? { finishedFrom: new Date(1) } : { createdFrom: new Date(1) };
      expect(await idsOf({ queues: ['q0'], ...fromFirst }, options)).toEqual(ids(({ queue }) => queue === 'q0'));
    }

    await expectPages(
      'due',
      [...jobs].sort((a, b) => a.at - b.at || a.created - b.created),
    );
    await expectPages('created', [...jobs].sort((a, b) => a.created - b.created).reverse());
    await on.jobs.admin.cancelAll({}, { limit: 'all' });
    await em.execute('update durable_job set finished_at = next_run_at');
    await expectPages('ended', [...jobs].sort((a, b) => a.at - b.at).reverse());
  });
});
