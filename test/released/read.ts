import type { MikroORM } from '@mikro-orm/core';
import type * as Package from '../../src/index.ts';

const entities = [
  'Job', 'JobAttempt', 'JobDependency', 'JobExecutor', 'JobQueue', 'RecurringJob', 'IdempotencyClaim', 'InboxMessage', 'OutboxMessage',
  'JobAudit', 'JobStatistics', 'JobLimitKey', 'JobStep', 'InboxContent',
] as const; // prettier-ignore

/** Everything that a program can read from its database, one line per row or result, without nulls. */
export async function read(orm: MikroORM, { Jobs, ...classes }: typeof Package, scope: string): Promise<string[]> {
  const clock = { now: () => Date.UTC(2026, 11, 24, 18) * 1000 };
  const jobs = new Jobs({ orm, clock, notifications: false });
  const control = jobs.scope(scope);
  const { jobs: list } = await control.list({}, { limit: 100 });

  const answers = {
    'jobs.scope().get()': await Promise.all(list.map(({ id }) => control.get(id))),
    'jobs.scope().logs()': (await Promise.all(list.map(({ id }) => control.logs(id)))).flat(),
    'jobs.scope().counts()': [(await control.counts()).byState],
    'jobs.scope().recurring': await control.recurring.list({ occurrences: 2 }),
    'jobs.outbox.counts()': [await jobs.outbox.counts()],
    'jobs.deadLetters': [await jobs.deadLetters.count()],
    'jobs.queues': await jobs.queues.list(),
    'jobs.admin.lag()': await jobs.admin.lag(),
    'jobs.admin.executors()': await jobs.admin.executors({ all: true }),
  };
  const lines = Object.entries(answers).flatMap(([call, answered]) => answered.map(one => lineOf(call, one!)));

  for (const name of entities) {
    const rows = await orm.em.fork().find<object>(classes[name], {});
    lines.push(...rows.map(row => lineOf(name, row)));
  }

  return lines;
}

function lineOf(what: string, answer: object): string {
  return `${what} ${JSON.stringify({ ...answer }, (_, value: unknown) => value ?? undefined)}`;
}
