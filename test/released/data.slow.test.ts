import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import fs from 'node:fs';
import path from 'node:path';
import { jobMigrations } from '../../migrations/index.ts';
import * as library from '../../src/index.ts';
import { activeStates, defineJob, Jobs, type JobSnapshot, type RunningJob } from '../../src/index.ts';
import { needsMigration, schemaDiff } from '../entities/schema-diff.ts';
import { hostWithList } from '../migrations/host.ts';
import { run } from '../migrations/create-migration.ts';
import { dropOrm, forEachDriver, isMysql, type TestOrm } from '../support/orm.ts';
import { until } from '../support/until.ts';
import { read } from './read.ts';
import { releases } from './releases.ts';

const silent = { info: () => {}, warn: () => {}, error: () => {} };
/** Days after the data was made, so that everything is due and no lease holds. */
const clock = { now: () => Date.UTC(2027, 0, 5) * 1000 + Math.round(performance.now() * 1000) };

describe.each(releases)('a database of %s', release => {
  const kept = (file: string) => fs.readFileSync(path.join(import.meta.dirname, release, 'data', file), 'utf8');
  const answers = kept('answers.txt').trimEnd().split('\n');
  const { scope } = valueOf(answers.find(line => line.startsWith('Job '))!) as { scope: string };
  const before = [...kept('sqlite.sql').matchAll(/^\('(Migration\w+)'\)/gm)].map(([, name]) => name!);
  const statementsIn = (file: string) => kept(file).split(/;\n(?:\n|$)/);

  forEachDriver(driver => {
    if (isMysql(driver) && !before.some(name => name.endsWith('_durable_mysql'))) return;

    let orm: TestOrm;
    let jobs: Jobs;
    let ran: string[];

    beforeAll(async () => {
      orm = await hostWithList(driver, { file: true });
      if (isMysql(driver)) {
        await orm.migrator.up({ to: before.at(-1)! });
        await run(orm, insertsForMysql(statementsIn('sqlite.sql')));
      } else {
        await run(orm, statementsIn(`${driver}.sql`));
      }
      ran = (await orm.migrator.up()).map(({ name }) => name);
      jobs = new Jobs({ orm, clock, logger: silent, notifications: false });
    });
    afterAll(() => dropOrm(orm));

    test('gets the later migrations, and then has the current schema', async () => {
      expect([...before, ...ran]).toEqual(jobMigrations.map(({ name }) => name));
      expect(await schemaDiff(orm)).toBe('');
      expect(await needsMigration(orm)).toBe(false);
    });

    test('returns the same results as in that release', async () => {
      const today = await read(orm, library, scope);

      expect(comparable(today, answers)).toEqual(comparable(answers, answers));
    });

    test('recognises redelivered messages', async () => {
      const deliver = async (id: string) => {
        const message = { id, name: 'order.placed', version: '1', content: JSON.stringify({ order: `${id} ü` }) };
        return (await jobs.unitOfWork.consume(message, 'shop', async () => {})).outcome;
      };

      expect(await deliver('processed')).toBe('already_processed');
      expect(await deliver('failed')).toBe('processed');
      expect(await deliver('processing')).toBe('processed');
      expect(await deliver('dead')).toBe('dead_lettered');
    });

    test('has its unsent messages sent byte for byte, unless they have expired', async () => {
      const stored = answers
        .filter(line => line.startsWith('OutboxMessage '))
        .map(line => valueOf(line) as Outgoing)
        .filter(({ state }) => state === 'pending');
      const sent: string[] = [];
      const publish = async (messages: ReadonlyArray<{ readonly document: string }>) => {
        sent.push(...messages.map(({ document }) => document));
      };
      const relay = jobs.relay({ transport: { publish } });
      await relay.start();
      await until(async () => (await jobs.outbox.counts()).pending === 0);
      await relay.stop();

      const isInTime = ({ sendDeadline }: Outgoing) => (sendDeadline ?? Infinity) >= clock.now();
      expect(stored.filter(isInTime).length).toBeGreaterThan(0);
      expect(sent).toEqual(stored.filter(isInTime).map(({ document }) => document));
      const { messages } = await jobs.outbox.list({ reasons: ['too_late'] });
      expect(messages.map(({ id }) => id)).toEqual(stored.filter(message => !isInTime(message)).map(({ id }) => id));
    });

    test('has every job run to completion', async () => {
      const before = await jobsOf(jobs, scope);
      const unfinished = before.filter(({ state }) => [...activeStates, 'interrupted'].includes(state));
      const handled = new Map<string, unknown>();

      await carryOn(jobs, scope, async job => {
        const { once } = job.metadata;
        handled.set(job.id, job.payload.text);
        if (once !== undefined) handled.set(once, await job.once(once, { ttl: '90d' }, async () => 'charged now'));
      });

      const after = new Map((await jobsOf(jobs, scope)).map(job => [job.id, job]));
      for (const { id, cancelRequestedAt, isRepaired, recurringId } of unfinished) {
        expect([id, after.get(id)!.state]).toEqual([id, cancelRequestedAt === null ? 'succeeded' : 'cancelled']);
        if (recurringId === null && cancelRequestedAt === null) {
          expect(handled.get(id)).toBe(isRepaired ? 'repaired ✔' : `“${id}” 漢字 🎁`);
        }
      }
      // 0.2.0 left running jobs without an attempt row: recovery must complete their history.
      for (const { id } of before.filter(({ id }) => ['claimed-held', 'claimed-requeued'].includes(id))) {
        const attempts = await jobs.scope(scope).attempts(id);
        expect(attempts.map(({ state }) => state)).toEqual(['interrupted', 'succeeded']);
      }
      // A stored result is returned again; work that a killed process had begun is done now.
      expect(handled.get('charge:order-1')).toEqual({ receipt: 'receipt № 7' });
      expect(handled.get('charge:leased')).toBe('charged now');
    });
  });
});

/** MySQL has no recording of its own. It gets the tables of the release's migrations, and the rows that SQLite has. */
function insertsForMysql(statements: readonly string[]): string[] {
  return statements
    .filter(sql => sql.startsWith('insert into durable_'))
    .map(sql => sql.replace(/\(.*?\)/, columns => columns.replaceAll(/\w+/g, '`$&`')).replaceAll('\\', '\\\\'));
}

interface Outgoing {
  readonly id: string;
  readonly state: string;
  readonly document: string;
  readonly sendDeadline?: number;
}

type Work = { readonly text: string };

/** Starts an executor, requeues the jobs that need an operator, and returns when nothing is left to do. */
async function carryOn(jobs: Jobs, scope: string, handle: (job: RunningJob<Work, unknown>) => Promise<void>) {
  const definitions = ['1', '2'].map(version => defineJob<Work>()({ name: 'order.work', version }));
  const executor = jobs.executor({
    handlers: definitions.map(definition => jobs.handler(definition, handle)),
    lease: false, // what ran without one is recovered at once
    pollInterval: 20,
    maintenanceInterval: 20,
  });
  for (const { name, isPaused } of await jobs.queues.list()) if (isPaused) await jobs.queues.resume(name);

  await executor.start();
  await until(async () => {
    const left = (await jobsOf(jobs, scope)).filter(({ finishedAt, state }) => finishedAt === null || state === 'interrupted');
    for (const { id, state } of left) if (state === 'interrupted') await jobs.scope(scope).retry(id);

    return left.length === 0;
  }); // prettier-ignore
  await executor.stop();
}

async function jobsOf(jobs: Jobs, scope: string): Promise<readonly JobSnapshot[]> {
  return (await jobs.scope(scope).list({}, { limit: 200 })).jobs;
}

/** Sorts the lines and omits new fields: each line keeps the fields that its kind of result had in the release. */
function comparable(lines: readonly string[], released: readonly string[]): string[] {
  const kindOf = (line: string) => line.slice(0, line.indexOf(' {'));
  const members = new Map<string, Set<string>>();
  for (const line of released) {
    members.set(kindOf(line), new Set([...(members.get(kindOf(line)) ?? []), ...Object.keys(valueOf(line))]));
  }

  return lines
    .filter(line => members.has(kindOf(line)))
    .map(line => {
      const value = valueOf(line) as Record<string, unknown>;
      const known = [...members.get(kindOf(line))!].sort().map(name => [name, value[name]]);
      return `${kindOf(line)} ${JSON.stringify(Object.fromEntries(known))}`;
    })
    .sort();
}

function valueOf(line: string): object {
  return JSON.parse(line.slice(line.indexOf(' {')));
}
