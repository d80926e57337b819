import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import type { LimitedDefinition } from '../../../src/core/contracts/limits.ts';
import type { PollAnswer } from '../../../src/core/contracts/store.ts';
import type { Limit } from '../../../src/core/job/limit.ts';
import { Jobs } from '../../../src/jobs.ts';
import { succeeded } from '../../adapter/store/given.ts';
import { Log } from '../../executor/support/log.ts';
import { anExecutor, ManualClock } from '../../support/builders.ts';
import { dropOrm, isMysql, type TestOrm } from '../../support/orm.ts';
import type { Reading } from './database.ts';
import { databases } from './databases/index.ts';
import { addAttempts, addJobs } from './rows.ts';

const backlog = 10_000;
const timeoutMs = 120_000;
const one: Limit = { concurrency: 1, rate: null, ordered: false };
const rated: Limit = { concurrency: 1, rate: { max: 2, perMs: 1000 }, ordered: false };
const ordered: Limit = { concurrency: 1, rate: null, ordered: true };
const isScan = ({ statement }: Reading) => /has_wrapped|with recursive turns as/.test(statement);
const isSweep = ({ statement }: Reading) => /\) swept/.test(statement);

describe.each(databases.filter(({ database }) => database.isMeasurable))('on $driver', ({ driver, database }) => {
  // MySQL's counters include each pass over a temporary table.
  const readsPerSweptJob = { sqlite: 1, postgresql: 1, mysql: 4, mariadb: 9 }[driver];
  // On MySQL, a scan reads the ends of the lanes, the next keys and their states in separate statements.
  const statementsPerPoll = isMysql(driver) ? 7 : 3;
  let orm: TestOrm;
  let clock: ManualClock;
  let readings: Reading[];
  beforeEach(async () => {
    orm = await database.create();
    // Later than the due times that `addJobs` takes from the system's clock.
    clock = new ManualClock(new Date(Date.now() + 600_000));
    readings = [];
    await database.measure(orm, reading => void readings.push(reading));
  });
  afterEach(() => dropOrm(orm));

  test.each(['never', 'while empty', 'before the backlog', 'freshly'])(
    'analyzed %s: no statement of a claim reads the backlog, the history or the running jobs of other keys',
    async when => {
      if (when === 'while empty') await database.analyze(orm);
      await addJobs(orm, 'old', backlog, { limit_key: `'big'`, state: `'succeeded'`, created_at: 'i', finished_at: 1 });
      await addAttempts(orm, 'old', backlog, { limit_key: `case when i % 2 = 0 then 'big' else 'k' || i end` });
      if (when === 'before the backlog') await database.analyze(orm);
      await addJobs(orm, 'big', backlog, { limit_key: `'big'` });
      await addJobs(orm, 'elsewhere', 2000, { ...running, limit_key: `'${'k'.repeat(100)}' || i` });
      await addJobs(orm, 'small', 6, { limit_key: `'small'`, next_run_at: `${clock.now() - 10} + i` });
      if (when === 'freshly') await database.analyze(orm);
      readings.length = 0;

      for (const [index, limit] of [one, rated, ordered, { ...ordered, readsSteps: true }].entries()) {
        const { claim, store, id } = await executor([{ name: 'mail.send', version: '1', limit }]);
        const { attempts } = await claim();
        const blocked = await claim();
        const refused = await store.tryStart({ scope: '', id: 'big-9' }, id);
        await store.settle(attempts.map(attempt => succeeded(attempt)));
        clock.advance(2000);

        expect(attempts.map(({ id }) => id).sort()).toEqual([`big-${index + 1}`, `small-${index + 1}`]);
        expect([blocked.attempts, blocked.isHeldBack, refused]).toEqual([[], true, null]);
      }

      const claiming = readings.filter(reading => !isSweep(reading));
      expect(claiming.filter(({ cost }) => cost > (driver === 'sqlite' ? 150 : 400))).toEqual([]);
      expect(claiming.filter(({ isCompiled }) => isCompiled)).toEqual([]);
    },
    timeoutMs,
  );

  test.each([
    ['of another key', `'needle'`],
    ['without a key', 'null'],
  ])(
    'a job %s is found in the middle of a full key, among keys with scheduled jobs, by one bounded sweep per second',
    async (_, key) => {
      await addJobs(orm, 'big', 25_000, { limit_key: `'big'`, next_run_at: '2 * i' });
      await addJobs(orm, 'later', 3000, { limit_key: `'later-' || i`, next_run_at: clock.now() + 3_600_000_000 });
      await addJobs(orm, 'needle', 1, { limit_key: key, next_run_at: 2 * 24_000 + 1 });
      await addJobs(orm, 'running', 1, { ...running, limit_key: `'big'` });
      const { claim } = await executor([{ name: 'mail.send', version: '1', limit: one }]);
      readings.length = 0;

      const first = await claim();
      const second = await claim();
      const sweeps = readings.filter(isSweep).length;
      clock.advance(1000);
      const third = await claim();

      expect([first.attempts, second.attempts, sweeps]).toEqual([[], [], 1]);
      expect(second.limitedDueAt).toBe(clock.now());
      expect(third.attempts.map(({ id }) => id)).toEqual(['needle-1']);
      const mostRows = (reading: Reading) => 21_000 * (isSweep(reading) ? readsPerSweptJob : 1);
      expect(readings.filter(reading => (reading.rows ?? 0) > mostRows(reading) || reading.isCompiled)).toEqual([]);
    },
    timeoutMs,
  );

  test(`a poll of 300 definitions whose keys are full takes ${statementsPerPoll} statements`, async () => {
    const lanes = { name: `'work-' || i`, limit_key: `'key-' || i` };
    await addJobs(orm, 'running', 300, { ...running, ...lanes });
    await addJobs(orm, 'due', 300, lanes);
    const { claim } = await executor(
      Array.from({ length: 300 }, (_, i) => ({ name: `work-${i + 1}`, version: '1', limit: one })),
    );
    readings.length = 0;

    expect(await claim()).toMatchObject({ attempts: [], nextDueAt: null, isHeldBack: true });
    expect(readings.filter(({ statement }) => statement.includes('durable_job'))).toHaveLength(statementsPerPoll);
  });

  test('one scan serves the next claims of a backlog', async () => {
    await addJobs(orm, 'due', 2000, { limit_key: `'key-' || (i % 500)` });
    const { claim } = await executor([{ name: 'mail.send', version: '1', limit: one }]);

    for (let claims = 0; claims < 10; claims++) {
      expect((await claim()).attempts).toHaveLength(10);
    }

    expect(readings.filter(isScan)).toHaveLength(1);
  });

  async function executor(definitions: LimitedDefinition[]) {
    const { store } = new Jobs({ orm, clock, logger: new Log(), notifications: false });
    const [{ limit }] = definitions as [LimitedDefinition];
    const metadata = { definitions: [{ name: 'mail.send', version: '1' }], limits: [{ ...limit, of: 0 }] };
    const registration = anExecutor({ leaseUntil: Number.MAX_SAFE_INTEGER, metadata });
    const { id } = registration;
    await store.register(registration);

    const claim = (): Promise<PollAnswer> => store.claim({ executorId: id, definitions, queues: null, limit: 10 });
    return { store, id, claim };
  }
});

const running = { state: `'running'`, attempt_count: 1, attempt_token: `'token-' || i`, executor_id: `'other'` };
