import { afterEach, describe, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { letterTokens } from '../../src/adapter/sql/inbox-content.ts';
import { jobEntities, Jobs } from '../../src/index.ts';
import { Log } from '../executor/support/log.ts';
import { useJobs, type TestJobs } from '../support/builders.ts';
import { closeOrm, dbNameOf, forEachDriver, openOrm, postgresUrl } from '../support/orm.ts';
import { useLetters, type Given } from './support/letters.ts';
import { Operator } from './support/operator.ts';

const confirmed = ['--yes', '--database', 'shop'];
const discard = ['messages', 'discard', '--consumer', 'billing'];
const hour = 3_600_000_000;

forEachDriver(driver => {
  const on = useJobs(driver);
  const operator = new Operator(on);
  const { add, execute, listed, queued } = useLetters(on);
  const json = async (...args: string[]) => JSON.parse((await operator.types(...args, '--json')).out);
  const letters = (prefix: string, length: number, given: (index: number) => Partial<Given>): Given[] =>
    Array.from({ length }, (_, index) => ({ id: `${prefix}-${index}`, stored: 'stored', ...given(index) }));
  const contents = async () => (await execute('select message_id as id from durable_inbox_content')).map(row => row.id);

  const addIncident = (tariffs = 3) =>
    add(
      ...letters('tariff', tariffs, index => ({ error: `Error: no tariff ${1000 + index}` })),
      ...letters('mandate', 2, () => ({ error: 'Error: no mandate' })),
      ...letters('label', 1, () => ({ error: 'Error: no mandate', consumer: 'shipping' })),
    );

  /** The options of the commands that `status` prints, for the largest group first. */
  async function selectors(): Promise<string[][]> {
    const { out } = await operator.types('status');
    return [...out.matchAll(/→ messages (--consumer .*)/g)].map(([, options]) => options!.split(' '));
  }

  /** Leaves a stored message as a consumer does that has started its replay. */
  async function start(id: string, phase: 'running' | 'retrying'): Promise<void> {
    const later = on.clock.now() + hour;
    await execute(
      `update durable_inbox_message set state = ?, finished_at = null, token = ?, lease_until = ?, next_attempt_at = ?
        where message_id = ?`,
      phase === 'running' ? ['processing', randomUUID(), later, null, id] : ['failed', null, null, later, id],
    );
    await execute(`update durable_inbox_content set state = 'running', due_at = ? where message_id = ?`, [later, id]);
  }

  describe('status', () => {
    test('counts beyond 100, and shows the largest groups with their commands', async () => {
      await addIncident(170);
      await add({ id: 'failing', isFailing: true }, { id: 'old', stored: 'queued', failed: -48 * hour });
      const { code, out } = await operator.types('status');

      expect(code).toBe(1);
      expect(out).toContain('173 received messages failed permanently');
      expect(out).toContain('Received messages in total: 174 dead · 1 failing · 1 queued for a replay');
      expect(out).toMatch(
        /170 × order\.paid +Error: no tariff …\n +→ messages --consumer billing --group \w{8}\n +2 ×/,
      );
      expect((await json('status')).inbox).toMatchObject({ deadLetters: { count: 174, isMore: false }, groupCount: 4 });
    });

    test('shows old dead letters without counting them as a problem', async () => {
      await add({ id: 'old', failed: -48 * hour });

      expect(await operator.types('status')).toMatchObject({ code: 0, out: expect.stringContaining('1 dead') });
    });

    test('counts the groups that it leaves out', async () => {
      await add(...letters('m', 7, index => ({ name: `name-${index}` })));

      expect((await operator.types('status')).out).toContain('2 more groups');
    });
  });

  describe('--group', () => {
    test('lists, replays and discards only its dead letters', async () => {
      await addIncident();
      await add({ id: 'failing', isFailing: true });
      const [tariff, mandate] = await selectors();

      const { out } = await operator.types('messages', ...mandate!);
      expect(out).toContain('mandate-1');
      expect(out).not.toMatch(/tariff|label|^failing/m);

      expect(await operator.types('messages', 'replay', ...tariff!, '--yes')).toMatchObject({
        code: 0,
        out: expect.stringContaining('To watch the progress: messages --consumer billing\n'),
      });
      expect(await queued()).toEqual(['tariff-0', 'tariff-1', 'tariff-2']);

      expect(await operator.types('messages', 'discard', ...mandate!, ...confirmed)).toMatchObject({
        code: 0,
        out: expect.stringContaining(`Selected: consumer billing, group ${mandate![3]}.`),
      });
      expect(await listed()).toEqual(['label-0', 'tariff-0', 'tariff-1', 'tariff-2']);
    });

    test('keeps its key when another message fails, and accepts capitals and spaces', async () => {
      await addIncident();
      const key = (await selectors())[0]![3]!;
      await add({ id: 'later', error: 'Error: no tariff 7777', failed: 0 });

      expect((await json('messages', '--group', ` ${key.toUpperCase()} `)).received.messages).toHaveLength(4);
    });

    test("explains that a group's `id` from the API is not its key", async () => {
      await addIncident();
      const { id, consumer } = (await on.jobs.inbox.groups()).groups[0]!;

      expect(await operator.types('messages', '--consumer', consumer, '--group', id)).toMatchObject({
        code: 1,
        err: expect.stringContaining('--group takes the eight-character key'),
      });
    });

    test("changes nothing if it is unknown, empty, another consumer's or given without a consumer", async () => {
      await addIncident();
      await add({ id: 'own', isOwn: true });
      await execute(`update durable_outbox_message set state = 'pending', finished_at = null`);
      const ofShipping = (await selectors()).find(options => options[1] === 'shipping')![3]!;

      for (const key of ['00000000', ' ', ofShipping]) {
        expect((await operator.types(...discard, '--group', key, ...confirmed)).code).not.toBe(0);
      }
      for (const command of ['discard', 'replay']) {
        expect(await operator.types('messages', command, 'own', '--group', ofShipping, ...confirmed)).toMatchObject({
          code: 2,
          err: expect.stringContaining('--group requires --consumer'),
        });
      }
      expect(await listed()).toHaveLength(7);
      expect(await on.jobs.outbox.get('own')).toMatchObject({ state: 'pending' });
    });
  });

  describe('the progress of replays', () => {
    test('counts those that are queued, running, waiting for a retry and have failed again', async () => {
      await add(...letters('m', 6, index => ({ stored: index === 0 ? 'stored' : 'queued' })));
      await execute(`update durable_inbox_content set token = ? where message_id = 'm-0'`, [letterTokens.failedAgain]);
      await start('m-1', 'running');
      await start('m-2', 'retrying');
      const { out } = await operator.types('messages');

      expect(out).toContain('Replays of billing from eu/billing: 3 queued · 1 running · 1 waiting for a retry');
      expect(out).toMatch(/^m-0 .* failed again .*1 replayed message failed again/ms);
      expect(out).not.toContain('Unclaimed');
      expect((await json('messages')).inbox).toMatchObject({
        replays: [{ queued: 3, running: 1, retrying: 1, isUnclaimed: false }],
        failedAgain: 1,
      });
      expect((await json('messages', '--consumer', 'shipping')).inbox).toMatchObject({ replays: [], groups: [] });
    });

    test('names the source of those that nobody claims', async () => {
      await addIncident();
      await operator.types('messages', 'replay', '--consumer', 'billing', '--yes');
      expect((await operator.types('messages')).out).not.toContain('Unclaimed');
      on.clock.advance(120_000);

      for (const command of ['messages', 'status']) {
        expect((await operator.types(command)).out).toMatch(/Unclaimed for .* on the source eu\/billing/);
      }
    });
  });

  describe('messages discard', () => {
    test('erases a replay that waits for a retry, also by its ID', async () => {
      await add({ id: 'waiting', stored: 'queued' });
      await start('waiting', 'retrying');
      const { code, out, err } = await operator.types(...discard, 'waiting', ...confirmed);

      expect(out).toMatch(/1 with a replay that waits for a retry.*1 dead letter discarded/s);
      expect(out + err).not.toMatch(/no matching|more/i);
      expect([code, await contents()]).toEqual([0, []]);
    });

    test('reports a running replay that it has left, and exits with 1', async () => {
      await add({ id: 'running', stored: 'queued' }, { id: 'dead', stored: 'stored' });
      await start('running', 'running');
      const { code, out } = await operator.types(...discard, ...confirmed);

      expect(out).toMatch(/1 skipped: running.*1 dead letter discarded.*Not discarded: 1 message whose/s);
      expect(out).toContain('wait for a retry: running\n');
      expect([code, await contents()]).toEqual([1, ['running']]);
      expect(await json(...discard, 'running', ...confirmed)).toEqual({ matched: 1, affected: 0, running: 1 });
    });

    test('erases a replay that waits for its retry only by ID, as its preview says', async () => {
      await add({ id: 'retrying', stored: 'queued' }, { id: 'dead', stored: 'stored' });
      await start('retrying', 'retrying');
      const { code, out } = await operator.types(...discard, '--name', 'order.paid', ...confirmed);

      expect(out).toMatch(/1 dead letter would be.*1 skipped: .*not selected by ID.*1 dead letter discarded/s);
      expect(out).toMatch(/Discard them by ID .*: retrying\n/);
      expect([code, await contents()]).toEqual([1, ['retrying']]);
      expect(await json(...discard, 'retrying', ...confirmed)).toEqual({ matched: 1, affected: 1 });
    });

    test("with a time, leaves a started replay, and doesn't offer its ID for a discard", async () => {
      await add({ id: 'started', stored: 'queued' }, { id: 'dead', stored: 'stored' });
      await start('started', 'running');
      const { code, out } = await operator.types(...discard, '--since', '1h', ...confirmed);

      expect(out).toMatch(/1 dead letter discarded.*may belong to another group or time.*messages show started\n/s);
      expect(out).not.toContain('by ID');
      expect([code, await contents()]).toEqual([1, ['started']]);
    });

    test('reports a message that has failed again since the preview', async () => {
      await add({ id: 'a', stored: 'stored' }, { id: 'b', stored: 'stored' });
      const onAsk = async () => {
        await execute(`update durable_inbox_message set finished_at = finished_at + 5000 where message_id = 'a'`);
      };

      expect((await new Operator(on, { answers: ['shop'], onAsk }).types(...discard)).out).toContain(
        'Not discarded: 1 message that changed after the preview',
      );
    });
  });

  test('groups and sources show neither secrets nor control characters', async () => {
    const text = 'x\x1b[2J\x9b\x07\u202e';
    const secret = { content: '{"cardToken":"tok_secret"}', error: `bank refused tok_secret ${text}` };
    await add({ id: 'a', consumer: text, name: text, stored: 'queued', ...secret });

    for (const args of [['status'], ['messages'], ['status', '--json'], ['messages', '--json']]) {
      const { out } = await operator.types(...args);
      expect(out).toContain('bank refused');
      expect(['tok_secret', '\x1b', '\x9b', '\x07', '\u202e'].filter(each => out.includes(each))).toEqual([]);
    }
  });

  describe('status without access to', () => {
    const cleanUps: Array<() => Promise<unknown>> = [];
    afterEach(async () => {
      for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
    });

    test('the content table, which is missing, counts the dead letters', async () => {
      await add({ id: 'a' });
      await execute('alter table durable_inbox_content rename to absent');
      cleanUps.push(() => execute('alter table absent rename to durable_inbox_content'));

      expect((await operator.types('status')).out).toMatch(/1 dead.*→ messages --consumer billing/s);
    });

    if (driver !== 'postgresql') return;

    test.each([
      ['durable_inbox_content', /6 dead/],
      ['durable_outbox_message', /6 dead/],
      ['durable_inbox_message', /^shop/],
    ])('%s still works', async (table, text) => {
      await addIncident();
      const role = `operator_${randomUUID().slice(0, 8)}`;
      await execute(`create role ${role} login password 'secret';
        grant select on all tables in schema public to ${role}; revoke select on ${table} from ${role}`);
      const { href } = Object.assign(new URL(postgresUrl()), { username: role, password: 'secret' });
      const orm = await openOrm(driver, jobEntities, { dbName: dbNameOf(on.orm), clientUrl: href } as never);
      cleanUps.push(
        () => execute(`drop owned by ${role}; drop role ${role}`),
        () => closeOrm(orm),
      );
      const jobs = new Jobs({ orm, clock: on.clock, logger: new Log(), notifications: false });
      const limited = new Operator({ driver, clock: on.clock, orm, jobs } as unknown as TestJobs);

      expect(await limited.types('status')).toMatchObject({ out: expect.stringMatching(text), err: '' });
    });
  });
});
