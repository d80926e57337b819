import { describe, expect, test } from '@jest/globals';
import { Jobs } from '../../../src/jobs.ts';
import { Log } from '../../executor/support/log.ts';
import { dropOrm, type TestOrm } from '../../support/orm.ts';
import { databases } from './databases/index.ts';
import { addJobs } from './rows.ts';

const size = process.env.TEST_SUITE === 'large' ? 500_000 : 20_000;
const failed = { state: `'failed'`, failure_reason: `'permanent_error'`, finished_at: 'i' };

/** The calls, by name. The subject has five jobs that are queued and five that have failed. */
function lookups(jobs: Jobs, orm: TestOrm, subject: string): Record<string, () => Promise<unknown>> {
  return {
    list: async () => expect((await jobs.scope('').list({ subject })).jobs).toHaveLength(10),
    count: () => jobs.admin.count({ scope: '', subject, states: ['queued'] }),
    counts: () => jobs.admin.counts({ scope: '', subject }),
    countByState: () => jobs.admin.countByState({ scope: '', subject }),
    'list in all scopes': () => jobs.admin.list({ subject }),
    'due in all scopes': () => jobs.admin.list({ subject }, { order: 'due' }),
    'dead letters': () => jobs.deadLetters.list({ subject }),
    'dead letter counts': () => jobs.deadLetters.count({ subject }),
    'dead letter groups': () => jobs.deadLetters.groups({ subject }),
    cancelAll: () => jobs.admin.cancelAll({ subject }, { limit: 'all', preview: true }),
    cancelBySubject: () =>
      orm.em.fork().transactional(em => jobs.in(em).cancelBySubject(subject, { names: ['mail.send'] })),
  };
}

describe.each(databases.filter(({ database }) => database.isMeasurable))('on $driver', ({ database }) => {
  test.each(['never analyzed', 'analyzed while empty', 'freshly analyzed'])(
    `%s: a lookup reads only its subject's rows among ${size} jobs`,
    async statistics => {
      const orm = await database.create();
      try {
        if (statistics === 'analyzed while empty') await database.analyze(orm);
        await addSubjects(orm);
        if (statistics === 'freshly analyzed') await database.analyze(orm);
        const jobs = new Jobs({ orm, logger: new Log(), notifications: false });
        const cancel = async (subject: string) => expect((await jobs.cancelBySubject(subject)).cancelled).toBe(5);
        const calls = {
          ...lookups(jobs, orm, 'order:42'),
          'list in one of many scopes': () => jobs.scope('').list({ subject: 'common' }),
          'cancel in one of many scopes': () => cancel('common'),
        };

        let cost = 0;
        await database.measure(orm, reading => void (cost = Math.max(cost, reading.rows ?? reading.cost)));
        const costs: Array<[string, number]> = [];
        for (const [name, call] of Object.entries(calls)) {
          cost = 0;
          await call();
          costs.push([name, cost]);
        }

        expect(costs.filter(([, most]) => most === 0 || most > 100)).toEqual([]);
      } finally {
        await dropOrm(orm);
      }
    },
    900_000,
  );
});

async function addSubjects(orm: TestOrm): Promise<void> {
  for (const subject of ['order:42', 'common', 'old']) {
    await addJobs(orm, `queued-${subject}`, 5, { subject: `'${subject}'` });
    await addJobs(orm, `failed-${subject}`, 5, { subject: `'${subject}'`, ...failed });
  }
  await addJobs(orm, 'without', size / 4, {});
  await addJobs(orm, 'other', size / 4, { subject: `'order:42' || i` });
  await addJobs(orm, 'history', size / 4, { subject: `'old'`, ...failed });
  await addJobs(orm, 'tenant', size / 4, { subject: `'common'`, scope: `'f' || i`, scope_hash: `'f' || i` });
}
