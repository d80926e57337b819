import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import type { MikroORM } from '@mikro-orm/core';
import { randomUUID } from 'node:crypto';
import { TaskClient } from '../../../examples/task-outbox/client.ts';
import { openDatabase } from '../../../examples/task-outbox/database.ts';
import { submitTask } from '../../../examples/task-outbox/jobs.ts';
import { Report } from '../../../examples/task-outbox/report.ts';
import { Job, JobAttempt, JobExecutor, Jobs, type JobSnapshot, type Submission } from '../../../src/index.ts';
import { spawnNode } from '../../support/child.ts';
import { forEachDriver } from '../../support/orm.ts';
import { until } from '../../support/until.ts';
import { createPlace, type Place } from './place.ts';

const program = 'examples/task-outbox/main.ts';
const opener = {
  openSqlite: (data: string) => openDatabase({ data }),
  openPostgres: (postgres: string) => openDatabase({ data: '', postgres }),
};

test.each([
  ['512 emoji', '😀'.repeat(512), true],
  ['513 emoji', '😀'.repeat(513), false],
  ['nothing', '', false],
  ['a space', ' ', false],
  ['a line break', 'a\n.txt', false],
  ['half a character', '\ud83d', false],
])('%s as a source', (_, source, isAccepted) => {
  const create = () => submitTask.create({ operation: newId(), source });

  if (isAccepted) expect(create).not.toThrow();
  else expect(create).toThrow(/source/);
});

forEachDriver(driver => {
  describe('the task outbox', () => {
    let place: Place;

    beforeAll(async () => {
      place = await createPlace(driver, opener);
      await output(place, 'init');
    });
    afterAll(() => place.drop());

    test('demo prints its new id first, and ends with a task', async () => {
      const lines = (await output(place, 'demo')).split('\n');

      expect(lines[0]).toMatch(/^[0-9a-f]{32}$/);
      expect(lines.filter(line => line.includes('→ 201'))).toHaveLength(1);
      expect(await output(place, 'status', lines[0]!)).toMatch(
        /^submission: succeeded.*\ntask: .{36}\nwatch: succeeded.*\nresult: (cancelled|reports)/,
      );
    });

    test('a second `init` changes nothing', async () => {
      const before = await place.look(rowsIn);

      await expect(output(place, 'init')).rejects.toThrow(/already exist/);
      expect(await place.look(rowsIn)).toEqual(before);
    });

    test("a task's timeout starts when the platform receives it", async () => {
      const id = newId();
      await store(place, submitTask.create({ operation: id, source: 'a.txt', timeoutMs: 1 }, { id }));

      // Its timeout would have expired before the server started.
      const { url, stop, answers } = await serve();
      const { resultRef } = await sent(place, url, id);
      await until(async () => (await new TaskClient(url).get(resultRef!)).result === 'timed out');
      await stop();

      expect(answers(id)).toEqual(['201']);
    });

    test('an operation is stored once, and never changed', async () => {
      const id = newId();

      expect(await output(place, 'enqueue', id, 'a.txt')).toBe('stored\n');
      expect(await output(place, 'enqueue', id, 'a.txt')).toBe('already stored\n');
      await expect(output(place, 'enqueue', id, 'b.txt')).rejects.toThrow(/payload/);
      await expect(output(place, 'enqueue', id.toUpperCase(), 'a.txt')).rejects.toThrow(/32 lower-case hex digits/);

      const before = await place.look(rowsIn);
      expect(await output(place, 'status', id)).toBe(
        'submission: queued, 0 attempts\ntask: not confirmed\nwatch: no job\nresult: not confirmed\n',
      );
      expect(await place.look(rowsIn)).toEqual(before);
    });

    test('the stored request is sent byte for byte', async () => {
      const id = newId();
      const request = `{"source":"a.txt", "size":9007199254740993, "operation":"${id}"}`;
      await store(place, submitTask.createFromJson(request, { id }));

      const { url, stop } = await serve();
      const job = await sent(place, url, id);
      const task = await fetch(`${url}/tasks/${job.resultRef}`).then(response => response.json());
      await stop();

      expect(task).toMatchObject({ key: `outbox-task-${id}`, request });
    });

    test('a refused operation waits for an operator, who can resend it', async () => {
      const id = newId();
      await store(place, submitTask.create({ operation: id, source: 'a.txt' }, { id }));

      const forbidding = await serve('--forbid');
      const refused = await sent(place, forbidding.url, id);
      await forbidding.stop();
      expect(refused).toMatchObject({ state: 'failed', failureReason: 'permanent_error', attemptCount: 1 });
      expect(await output(place, 'status', id)).toMatch(/^submission: failed.*403\ntask: not confirmed\n/);

      await place.look(orm => new Jobs({ orm }).scope('').resurrect(id, { actor: 'ann' }));
      const allowing = await serve();
      expect(await sent(place, allowing.url, id)).toMatchObject({ state: 'succeeded' });
      await allowing.stop();
    });

    test('a key that the platform knows with a different request waits for an operator', async () => {
      const id = newId();
      await store(place, submitTask.create({ operation: id, source: 'a.txt' }, { id }));

      const { url, stop } = await serve();
      await new TaskClient(url).submit(`outbox-task-${id}`, '{}');
      expect(await sent(place, url, id)).toMatchObject({ state: 'failed', failureReason: 'permanent_error' });
      await stop();
    });

    test('an operation is not confirmed when its retry budget runs out without a response', async () => {
      const [impatient, late] = [newId(), newId()];
      const retry = { base: '10ms' } as const;
      await store(
        place,
        submitTask.create({ operation: impatient, source: 'a.txt' }, { id: impatient, maxAttempts: 2, retry }),
        submitTask.create({ operation: late, source: 'a.txt' }, { id: late, retry: { ...retry, lifetime: '1ms' } }),
      ); // prettier-ignore

      const { url, stop, answers } = await serve('--lose-answers', '1');
      expect(await sent(place, url, impatient)).toMatchObject({ failureReason: 'attempts_exhausted' });
      expect(await sent(place, url, late)).toMatchObject({ failureReason: 'retry_lifetime_expired' });
      await stop();

      expect(answers(impatient)).toEqual(['201, answer lost', '200, answer lost']);
      expect(await output(place, 'status', impatient)).toMatch(/^submission: failed.*\ntask: not confirmed\n/);
    });

    test('there is one task for each operation, although senders are killed while they send', async () => {
      const ids = Array.from({ length: 40 }, newId);
      // Almost half of all attempts fail. With the example's cap, the unluckiest job would back off for a minute.
      const retry = { base: '1s', cap: '2s' } as const;
      await store(place, ...ids.map(id => submitTask.create({ operation: id, source: 'a.txt' }, { id, retry })));
      const { url, stop, answers } = await serve('--lose-answers', '0.3', '--busy', '0.2');
      let cutShort = 0;

      for (let kills = 0; kills < 3; kills++) {
        const known = answers().length;
        const sender = spawnNode(program, ['send', '--server', url, ...place.args]);
        await until(() => answers().length > known);
        await sender.kill();
        cutShort += await place.look(orm => orm.em.fork().count(Job, { state: 'running' }));
      }
      const sender = spawnNode(program, ['send', '--server', url, ...place.args]);
      const reports = await place.look(async orm => {
        for (const id of ids) await new Jobs({ orm }).scope('').wait(`${id}:watch`, { timeout: '60s' });
        return orm.em.fork().find(Report, { id: { $in: ids } });
      });
      await sender.kill('SIGTERM');
      await stop();

      expect(cutShort).toBeGreaterThan(0);
      expect(reports.map(({ taskId, result }) => result === `reports/${taskId}.pdf`)).toEqual(ids.map(() => true));
      expect(ids.map(id => answers(id).filter(answer => answer.startsWith('201')).length)).toEqual(ids.map(() => 1));
    }, 120_000);
  });
});

function newId(): string {
  return randomUUID().replaceAll('-', '');
}

async function output(place: Place, ...args: string[]): Promise<string> {
  const child = spawnNode(program, [...args, ...place.args]);
  const { code } = await child.exited;
  if (code !== 0) throw new Error(`${args[0]} ended with ${code}\n${child.stderr()}`);

  return child.stdout();
}

/** Stores reports whose submissions are not quite those of `enqueue`. */
async function store(place: Place, ...submissions: Submission[]): Promise<void> {
  await place.look(orm =>
    orm.em.fork().transactional(async em => {
      em.persist(submissions.map(({ id }) => new Report(id, 'a.txt')));
      await new Jobs({ orm }).stage(em, submissions);
    }),
  );
}

/** Runs `send` until the operation is no longer to be submitted. */
async function sent(place: Place, server: string, id: string): Promise<JobSnapshot> {
  const sender = spawnNode(program, ['send', '--server', server, ...place.args]);
  const job = await place.look(orm => new Jobs({ orm }).scope('').wait(id, { timeout: '30s' }));
  await sender.kill('SIGTERM');

  return job;
}

interface Server {
  readonly url: string;
  /** The server's responses to submissions, for one operation or for all. */
  answers(id?: string): string[];
  stop(): Promise<unknown>;
}

async function serve(...switches: string[]): Promise<Server> {
  const child = spawnNode('examples/task-outbox/server.ts', switches);
  const [, url] = (await child.line('listening on')).split('listening on ');

  return {
    url: url!,
    answers: (id = '') =>
      child
        .stdout()
        .split('\n')
        .filter(line => line.startsWith(`platform: outbox-task-${id}`))
        .map(line => line.split(' → ')[1]!),
    stop: () => child.kill('SIGTERM'),
  };
}

/** Every row that `status` could have changed. */
async function rowsIn(orm: MikroORM): Promise<unknown> {
  const em = orm.em.fork();

  return [await em.findAll(Report), await em.findAll(Job), await em.findAll(JobAttempt), await em.findAll(JobExecutor)];
}
