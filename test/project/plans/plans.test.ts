import { describe, expect, test } from '@jest/globals';
import { Jobs } from '../../../src/jobs.ts';
import { ended, succeeded } from '../../adapter/store/given.ts';
import { Log } from '../../executor/support/log.ts';
import { aClaim, anExecutor, sendMail } from '../../support/builders.ts';
import { dropOrm, isMysql, type TestOrm } from '../../support/orm.ts';
import { until } from '../../support/until.ts';
import { allowedRows } from './allowances.ts';
import type { Database, Reading } from './database.ts';
import { databases } from './databases/index.ts';
import { addBacklog, addHistory, addJobs, addMessages, addOthersJobs, addReceipts } from './rows.ts';
import { workload } from './workload.ts';

const small = 1000;
const timeoutMs = 300_000;

type Step = (orm: TestOrm, size: number, database: Database) => Promise<unknown>;
const analyze: Step = (orm, _, database) => database.analyze(orm);

const statistics: Record<string, readonly Step[]> = {
  'never analyzed': [addHistory, addBacklog],
  'analyzed while empty': [analyze, addHistory, addBacklog],
  'analyzed with history and nothing queued': [addHistory, analyze, addBacklog],
  'freshly analyzed': [addHistory, addBacklog, analyze],
};

describe.each(databases.filter(({ database }) => database.isMeasurable))('on $driver', ({ driver, database }) => {
  // InnoDB is slower to fill, so it gets fewer rows. It gives a new table the statistics of an empty one.
  const large = isMysql(driver) ? 5000 : 10_000;
  const states = Object.keys(statistics).filter(state => !isMysql(driver) || state !== 'never analyzed');

  test.each(states)(
    `%s: no statement of the workload reads more with ${large / small} times the backlog and history`,
    async state => {
      const before = await costliestReadings(database, statistics[state]!, small);
      const after = await costliestReadings(database, statistics[state]!, large);

      const grown = [...after].flatMap(([key, { cost, rows = cost, plan }]) => {
        const base = before.get(key)?.cost ?? 0;
        const allowed = allowedRows(driver, key, large);
        const isBounded = cost <= 2 * base + database.slack || (allowed > 0 && rows <= allowed + database.slack);
        return isBounded ? [] : [`${base} -> ${cost} in ${key} [${plan ?? ''}]`];
      });
      expect(grown).toEqual([]);
      expect(after.size).toBeGreaterThan(100);
    },
    timeoutMs,
  );

  // MySQL has the unfinished receipts in an index, which the workload covers.
  if (!isMysql(driver)) {
    test('health() reads no more of an inbox of 200,000 receipts than of 50,000', async () => {
      const costBeside = async (receipts: number) => {
        const orm = await database.create();
        try {
          await addReceipts(orm, receipts);
          let cost = 0;
          await database.measure(orm, reading => {
            if (reading.statement.includes('durable_inbox_message')) cost += reading.cost;
          });
          await new Jobs({ orm, logger: new Log(), notifications: false }).health({ timeout: '1m' });
          return cost;
        } finally {
          await dropOrm(orm);
        }
      };

      const base = await costBeside(50_000);

      expect(base).toBeGreaterThan(0);
      expect(await costBeside(200_000)).toBeLessThanOrEqual(1.5 * base);
    });
  }

  if (driver === 'postgresql') {
    test.each([500, 4000])('a relay does not compare each outcome with each held message, of %i', async count => {
      const orm = await database.create();
      try {
        await addMessages(orm, 'due', count, {});
        await database.analyze(orm);
        let [rejectedPairs, sent] = [0, 0];
        await database.measure(orm, reading => void (rejectedPairs += reading.rejectedPairs!));
        const jobs = new Jobs({ orm, logger: new Log(), notifications: false });
        const relay = jobs.relay({ transport: { publish: async messages => void (sent += messages.length) } });

        await relay.start();
        await until(() => sent === count);
        await relay.stop();

        expect(rejectedPairs).toBeLessThan(count);
      } finally {
        await dropOrm(orm);
      }
    });

    test.each([100, 500, 4000])('settling does not compare each result with each job, of %i', async count => {
      const orm = await database.create();
      try {
        await addJobs(orm, 'due', count, {});
        await database.analyze(orm);
        let rejectedPairs = 0;
        await database.measure(orm, reading => void (rejectedPairs += reading.rejectedPairs!));
        const { store } = new Jobs({ orm, logger: new Log(), notifications: false });
        await store.register(anExecutor({ id: 'executor-1', leaseUntil: Number.MAX_SAFE_INTEGER }));
        const { attempts } = await store.claim(aClaim({ limit: 100 }));

        await store.settle(attempts.map(attempt => succeeded(attempt, { resultRef: 'mail/1' })));

        expect(attempts).toHaveLength(100);
        expect(rejectedPairs).toBeLessThan(100);
      } finally {
        await dropOrm(orm);
      }
    });

    test.each([200, 4000])('a transition does not compare each patch with each job, of %i', async count => {
      const orm = await database.create();
      try {
        await addJobs(orm, 'due', count, {});
        await database.analyze(orm);
        let rejectedPairs = 0;
        await database.measure(orm, reading => void (rejectedPairs += reading.rejectedPairs!));
        const { store } = new Jobs({ orm, logger: new Log(), notifications: false });
        await store.register(anExecutor({ id: 'executor-1', leaseUntil: Number.MAX_SAFE_INTEGER }));
        const { attempts } = await store.claim(aClaim({ limit: 200 }));

        await store.settle(attempts.slice(0, 100).map(attempt => ended(attempt, 'failed')));
        await store.release(attempts.slice(100));

        expect(attempts).toHaveLength(200);
        expect(rejectedPairs).toBeLessThan(200);
      } finally {
        await dropOrm(orm);
      }
    });

    test.each(['never', 'before the backlog', 'freshly'])(
      'analyzed %s: start() and 50 jobs read under 20,000 rows and index entries with large backlogs and 2,000 running jobs',
      async when => {
        const orm = await database.create();
        try {
          await addJobs(orm, 'cancelled', 20_000, { state: `'cancelled'`, finished_at: Date.now() * 1000 });
          if (when === 'before the backlog') await database.analyze(orm);
          await addOthersJobs(orm, 20_000, 2000);
          await addJobs(orm, 'due', 50, {});
          if (when === 'freshly') await database.analyze(orm);
          let [rows, done] = [0, 0];
          await database.measure(orm, reading => void (rows += reading.rows!));
          const jobs = new Jobs({ orm, logger: new Log(), notifications: false });
          const handlers = [jobs.handler(sendMail, async () => void done++)];
          // One maintenance turn and no renewal, however slow the machine is.
          const executor = jobs.executor({ handlers, maintenanceInterval: '1h', lease: '1h', renewEvery: '20m' });

          await executor.start();
          await until(() => done === 50);
          await executor.stop();

          expect(rows).toBeGreaterThan(50);
          expect(rows).toBeLessThan(20_000);
        } finally {
          await dropOrm(orm);
        }
      },
      timeoutMs,
    );
  }
});

/** Runs the workload on new tables. @returns the costliest execution of each statement in each step */
async function costliestReadings(
  database: Database,
  preparation: readonly Step[],
  size: number,
): Promise<Map<string, Reading>> {
  const readings = new Map<string, Reading>();
  const orm = await database.create();
  let current = '';

  try {
    for (const prepare of preparation) await prepare(orm, size, database);
    await database.measure(orm, reading => {
      const key = `${current}: ${withoutValues(reading.statement)}`;
      if (reading.cost >= (readings.get(key)?.cost ?? 0)) readings.set(key, reading);
    });

    const log = new Log();
    const jobs = new Jobs({ orm, logger: log, notifications: false });
    for (const [name, step] of Object.entries(workload)) {
      current = name;
      await step({ orm, jobs, log });
    }
  } finally {
    await dropOrm(orm);
  }

  return readings;
}

/** One text for all executions of a statement, whatever their values and batch sizes. */
function withoutValues(statement: string): string {
  return statement
    .replace(
      /'(?!(?:queued|running|awaiting|pending|sending)')(?:[^']|'')*'|'(\w+)'|\$?\b\d+\b/g,
      (_, state?: string) => state ?? '?',
    )
    .replace(/["`]/g, '')
    .replace(/\s+/g, ' ')
    .replace(/\?(, \?)+/g, '?')
    .replace(/\(\?\)(, \(\?\))+/g, '(?)')
    .trim();
}
