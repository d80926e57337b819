import { describe, expect, test } from '@jest/globals';
import { Jobs } from '../../../src/jobs.ts';
import { textOf, Visitor } from '../../dashboard/support/visitor.ts';
import { Log } from '../../executor/support/log.ts';
import type { TestJobs } from '../../support/builders.ts';
import { dropOrm } from '../../support/orm.ts';
import { databases } from './databases/index.ts';
import { addMessages, addReceipts } from './rows.ts';

const isLarge = process.env.TEST_SUITE === 'large';
const measured = databases.filter(({ database }) => database.isMeasurable);

/** Each page with a text that it must show. */
const pages = [
  [{ page: 'messages', view: 'failing' }, 'Search more messages'],
  [{ page: 'messages', text: 'order:42' }, 'Search more messages'],
  [{ page: 'messages', view: 'sent' }, 'Next page'],
  [{ page: 'message', id: 'sent-42' }, 'order:42'],
  [{ page: 'messages', view: 'failing', depth: '1000000' }, 'no account'],
  [{ page: 'messages', text: 'order:42', depth: '1000000' }, 'sent-42'],
] as const;

describe.each(measured)('on $driver', ({ driver, database }) => {
  const size = !isLarge ? 21_000 : ['sqlite', 'postgresql'].includes(driver) ? 1_000_000 : 200_000;

  test(`a message search reaches the oldest of ${size} rows in bounded parts`, async () => {
    const orm = await database.create();
    try {
      await addMessages(orm, 'sent', size, { state: `'sent'`, finished_at: 'i', ordering_key: `'order:' || i` });
      await addMessages(orm, 'pending', size / 10, {});
      await addReceipts(orm, size);
      await orm.em.fork().execute(`
        update durable_inbox_message set state = 'failed', finished_at = null, failure_count = 1, last_error = 'no account'
        where message_id = 'received-1'
      `);
      const jobs = new Jobs({ orm, logger: new Log(), notifications: false });
      const visitor = new Visitor({ jobs } as unknown as TestJobs);
      const visit = async ([query, text]: (typeof pages)[number]) => {
        const started = performance.now();
        expect(textOf((await visitor.get(query)).text)).toContain(text);
        return Math.round(performance.now() - started);
      };

      if (!isLarge) {
        // The bounds below exceed a small table, so only the results are checked.
        for (const page of pages) await visit(page);
        return;
      }

      const report: string[] = [];
      for (const page of pages) {
        const times = [await visit(page), await visit(page), await visit(page)];
        report.push(`${JSON.stringify(page[0])}: median ${times.sort((a, b) => a - b)[1]} ms`);
      }

      let most = 0;
      await database.measure(orm, reading => void (most = Math.max(most, reading.rows ?? reading.cost)));
      for (const page of pages) await visit(page);
      const unanalyzed = most;
      await database.analyze(orm);
      most = 0;
      for (const page of pages) await visit(page);

      process.stdout.write(`${driver}: most reads ${unanalyzed}, analyzed ${most}\n${report.join('\n')}\n`);
      expect(most).toBeGreaterThan(0);
      expect(Math.max(most, unanalyzed)).toBeLessThan(driver === 'sqlite' ? 5000 : 80_000);
    } finally {
      await dropOrm(orm);
    }
  }, 900_000);
});
