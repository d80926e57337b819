import { beforeEach, describe, expect, test } from '@jest/globals';
import type { DashboardAccess } from '../../src/dashboard/index.ts';
import { defineJob, PermanentError } from '../../src/index.ts';
import { Operator } from '../cli/support/operator.ts';
import { failJob } from '../dashboard/support/failed-job.ts';
import { everything, textOf, Visitor } from '../dashboard/support/visitor.ts';
import { useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';
import { useDeadLetters } from './support/dead-letters.ts';
import { groupsByCause, storedErrors } from './support/failure-causes.ts';

const pullRates = defineJob<object>()({ name: 'rates.pull' });
const all = { limit: 'all' } as const;
const idsOf = (listed: ReadonlyArray<{ readonly id: string }>) => listed.map(({ id }) => id).join(' ');
const closed = 'TypeError: fetch failed; caused by: SocketError: other side closed';
const withSecrets =
  'Error: no login\n    at login\ncaused by: Error: swordfish refused by x://app1:2-horses@db, token2=stapler';
const secrets = /swordfish|horses|stapler/;
const content = '{"password":"swordfish"}';

forEachDriver(driver => {
  const on = useJobs(driver);
  const { add, execute } = useDeadLetters(on);
  const operator = new Operator(on);
  const printed = async (...args: string[]) => (await operator.types(...args)).out;
  const json = async (...args: string[]) => JSON.parse(await printed(...args, '--json'));
  const read = async (
    query: Record<string, string>,
    access: DashboardAccess = { ...everything, mayReadMessages: true },
  ) => textOf((await new Visitor(on).get(query, access)).text);

  describe('failed jobs', () => {
    const members = async (group: string) => idsOf((await on.jobs.deadLetters.list({ group })).jobs);

    beforeEach(async () => {
      for (const [id, error] of Object.entries(storedErrors)) {
        on.clock.advance(1000);
        await failJob(on, pullRates.create({}, { id }), { error });
      }
    });

    test('are grouped by cause and first issue, and an id selects exactly the members', async () => {
      const { groups } = await on.jobs.deadLetters.groups();

      expect(Object.fromEntries(groups.map(({ pattern, examples }) => [pattern, idsOf(examples)]))).toEqual(
        groupsByCause,
      );
      for (const { id, examples } of groups) {
        expect(await members(id)).toBe(idsOf(examples));
      }
    });

    test('the id and key of a group by first line, as version 1.5 made them, select nothing', async () => {
      const group =
        'WyJmYWlsZWQiLCJyYXRlcy5wdWxsIiwiMSIsImF0dGVtcHRzX2V4aGF1c3RlZCIsIjNlNjRhMmQ3NDc4MzAwNzkwMzU2Y2RlMDU0ZmEyNDUxIiwxODkzNDU2MDA0MDAwXQ';

      await expect(on.jobs.deadLetters.purge({ group }, all)).rejects.toThrow('a group that `groups()` returned');
      expect((await operator.types('list', '--group', 'e40624c4')).err).toContain('No matching job');
    });

    test('the CLI shows the causes, and its key for an error without one selects no others', async () => {
      await on.jobs.deadLetters.purge({ ids: ['amount', 'price', 'oneIssue', 'twoIssues', 'crlf'] }, all);
      const status = await printed('status');
      const [, key] = /fetch failed\s+→ list --state failed --group (\w+)/.exec(status)!;

      expect(status).toContain(closed);
      expect(await printed('list')).toContain(closed);
      expect(idsOf((await json('list', '--group', key!)).jobs)).toBe('bare');
    });

    test.each<Record<string, string>>([{ page: 'failed' }, { page: 'jobs', view: 'failed' }])(
      '%j shows the causes',
      async query => {
        const text = await read(query);

        expect(text).toContain(closed);
        expect(text).toContain('ZodError: price: Invalid input');
      },
    );

    test("a cause is masked, in the dashboard also with the payload's secrets, and stays out of the audit log", async () => {
      await on.jobs.deadLetters.purge({}, all);
      await failJob(on, pullRates.create(JSON.parse(content), { id: 'login' }), { error: withSecrets });
      const group = (await on.jobs.deadLetters.groups()).groups[0]!.id;
      const preview = { page: 'bulk', do: 'bulk-purge', view: 'failed', group };

      for (const query of [{}, { page: 'failed' }, { page: 'jobs' }, preview] as Array<Record<string, string>>) {
        const text = await read(query);
        expect(text).toContain('caused by: Error: ‹hidden› refused by');
        expect(text).not.toMatch(secrets);
      }
      for (const command of ['status', 'list']) {
        expect(await printed(command)).toContain('refused by');
        expect(await printed(command)).not.toMatch(/horses|stapler/);
      }
      await on.jobs.deadLetters.purge({ group }, { ...all, actor: 'ann' });
      expect((await on.jobs.admin.audit()).entries.map(({ details }) => details)).toContainEqual(
        expect.objectContaining({ filter: expect.objectContaining({ error: 'Error' }) }),
      );
    });
  });

  describe('messages', () => {
    const members = async (group: string) => idsOf((await on.jobs.inbox.list({ group })).messages);
    const views = ['groups', 'received'].map(view => ({ page: 'messages', view }));
    const mayNotRead = { ...everything, mayReadMessages: false };

    beforeEach(() => add(...Object.entries(storedErrors).map(([id, error]) => ({ id, error }))));

    test('are grouped by cause and first issue, and an id selects exactly the members', async () => {
      const { groups } = await on.jobs.inbox.groups();

      expect(Object.fromEntries(groups.map(({ pattern, examples }) => [pattern, examples.join(' ')]))).toEqual(
        groupsByCause,
      );
      for (const { id, examples } of groups) {
        expect(await members(id)).toBe(examples.join(' '));
      }
      for (const { key, examples } of (await json('messages')).inbox.groups) {
        expect(idsOf((await json('messages', '--group', key)).received.messages)).toBe(examples.join(' '));
      }
      const bare = groups.find(({ examples }) => examples[0] === 'bare')!;
      expect(await on.jobs.inbox.discard({ group: bare.id }, all)).toEqual({ matched: 1, affected: 1 });
    });

    test('the id and key of a group by first line, as version 1.5 made them, select nothing', async () => {
      const group = 'WyJiaWxsaW5nIiwib3JkZXIucGFpZCIsIjNlNjRhMmQ3NDc4MzAwNzkwMzU2Y2RlMDU0ZmEyNDUxIiw0MDAwXQ';

      await expect(on.jobs.inbox.discard({ group }, all)).rejects.toThrow('a group that `inbox.groups()` returned');
      expect((await operator.types('messages', '--group', '5300ca3b')).err).toContain('No matching dead letter');
    });

    test('the dashboard shows causes and issues only with `mayReadMessages`', async () => {
      for (const view of views) {
        expect(await read(view)).toContain(closed);
        expect(await read(view)).toContain('ZodError: price: Invalid input');
        expect(await read(view, mayNotRead)).not.toMatch(/other side|Invalid input/);
      }
      expect(await read(views[0]!, mayNotRead)).toContain('TypeError (ECONNREFUSED)');
    });

    test("a cause is masked with the content's secrets", async () => {
      await add({ id: 'login', content, error: withSecrets, at: on.clock.now() / 1e6 });

      for (const text of [await read({}), await read(views[0]!), await read(views[1]!), await printed('messages')]) {
        expect(text).toContain('caused by: Error: ‹hidden› refused by');
        expect(text).not.toMatch(secrets);
      }
      expect(await read({}, mayNotRead)).not.toContain('refused by');
    });

    test('without stored content, a cause is masked by its labels', async () => {
      const fail = () =>
        Promise.reject(new PermanentError('no login', { cause: new Error('login with password=hunter2x refused') }));
      const message = { id: 'own', name: 'login', version: '1', content: '{"password":"hunter2x"}' };
      await on.jobs.unitOfWork.consume(message, 'own', fail).catch(() => {});

      for (const text of [await read({}), await read(views[0]!), await read(views[1]!), await printed('messages')]) {
        expect(text).toContain('caused by: Error: login with password=‹hidden›');
        expect(text).not.toContain('hunter');
      }
    });

    test("the outbox's lists show the cause, masked with the content's secrets", async () => {
      const message = { id: 'out', name: 'order.placed', version: '1', content: '{"password":"hunter2x"}' };
      await on.orm.em.fork().transactional(em => on.jobs.outbox.add(em, message));
      await execute(`update durable_outbox_message set state = 'review', stop_code = 'refused', last_error = ?`, [
        'Error: not sent\ncaused by: Error: login with hunter2x refused',
      ]);
      const stopped = { page: 'messages', view: 'stopped' };

      expect(await read(stopped)).toContain('Error: not sent; caused by: Error: login with ‹hidden› refused');
      expect(await read(stopped, mayNotRead)).not.toContain('caused by');
      expect(await printed('messages')).toContain('Error: not sent; caused by: Error: login with ‹hidden› refused');
    });
  });
});
