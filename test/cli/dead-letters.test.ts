import { beforeEach, describe, expect, test } from '@jest/globals';
import { sha256 } from '../../src/core/basics/text.ts';
import { useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';
import { idsOf, useLetters, type Given } from './support/letters.ts';
import { Operator } from './support/operator.ts';

const hour = 3_600_000_000;
const replay = ['messages', 'replay', '--consumer', 'billing'];
const discard = ['messages', 'discard', '--consumer', 'billing'];
const confirmed = ['--yes', '--database', 'shop'];
const unreadable = {
  id: `unreadable:${sha256('?')}`,
  name: 'unreadable',
  version: 'utf8',
  stored: 'unreadable',
} as const;

forEachDriver(driver => {
  const on = useJobs(driver);
  const operator = new Operator(on);
  const { add, execute, listed, queued } = useLetters(on);
  const json = async (...args: string[]) => JSON.parse((await operator.types(...args, '--json')).out);

  const addEachKind = () =>
    add(
      { id: 'stored', stored: 'stored', key: 'order:42', received: -9000 },
      { id: 'requested', stored: 'queued', key: 'order:7' },
      { id: 'own', isOwn: true, key: 'order:42' },
      { id: 'foreign' },
      unreadable,
      { id: 'other', consumer: 'shipping', stored: 'stored' },
    );
  const many = (count: number, given: Partial<Given> = {}) =>
    Array.from({ length: count }, (_, index) => ({ id: `m-${index}`, ...given }));

  describe('messages replay --consumer', () => {
    test('previews each kind, warns of the reset, and changes nothing without a confirmation', async () => {
      await addEachKind();
      const { code, out, err } = await operator.types(...replay);

      expect(code).toBe(2);
      expect(out).toMatch(/^shop: 3 dead letters would be replayed, oldest first\.\nSelected: consumer billing\./);
      expect(out).toMatch(/1 stored\n +2 not stored\n +1 skipped: replay already.*\n +1 skipped: unreadable/);
      expect(out).toContain('is reset and leaves the list');
      expect(err).toContain('add --yes');
      expect((await new Operator(on, { answers: ['n'] }).types(...replay)).code).toBe(2);
      expect((await new Operator(on, { host: 'laptop' }).types(...replay, '--yes')).code).toBe(2);
      expect([(await listed()).length, await queued()]).toEqual([6, ['requested']]);
    });

    test('replays both kinds, leaves unreadable ones, and prints the next steps', async () => {
      await addEachKind();
      const { code, out } = await new Operator(on, { answers: ['y'] }).types(...replay);

      expect(code).toBe(0);
      expect(out).toMatch(
        /1 stored: queued.*\n.*1 not stored: queued for resending.*\n.*1 not stored: reset.*\n.*1 unreadable/,
      );
      expect(out).toMatch(/running consumer replays.*RabbitMQ: move.*NATS: recreate/s);
      expect(await queued()).toEqual(['requested', 'stored']);
      expect(await listed()).toEqual(['other', 'requested', 'stored', unreadable.id]);
      expect(await on.jobs.outbox.get('own')).toMatchObject({ state: 'pending' });
      const { entries } = await on.jobs.admin.audit({ actions: ['replay_message'] });
      expect(new Set(entries.map(({ actor }) => actor))).toEqual(new Set(['ann@alpha (command line)']));
    });

    test('prints the counts as one JSON document, and succeeds when it is repeated', async () => {
      await addEachKind();
      const counts = { matched: 5, affected: 3, queued: 1, resent: 1, waitsForDelivery: 1, unreadable: 1 };

      expect(await json(...replay, '--yes')).toEqual(counts);
      expect(await operator.types(...replay)).toMatchObject({ code: 0, out: expect.stringContaining('2 skipped') });
    });

    test('exits with 1 if nothing can be replayed, and names the consumer that was probably meant', async () => {
      await add(unreadable);

      expect((await operator.types(...replay)).code).toBe(1);
      expect(await json(...replay)).toMatchObject({ matched: 1, affected: 0, unreadable: 1 });
      expect(await operator.types('messages', 'replay', '--consumer', 'Billing')).toMatchObject({
        code: 1,
        err: expect.stringContaining('include: billing.'),
      });
    });

    test('replays unstored messages in the order of arrival, and within one millisecond in that of failure', async () => {
      await add(
        { id: 'd', received: -4000, failed: -2000 },
        { id: 'c', received: -4900, failed: -2900 },
        { id: 'a', received: -4800, failed: -2800 },
        { id: 'b', received: -4700, failed: -2700 },
        { id: 'e', received: -9000, failed: -1000 },
      );
      const order: string[] = [];
      const unsubscribe = on.jobs.events.subscribe(event => {
        if (event.event === 'message_replayed') order.push(event.messageId);
      });
      await operator.types(...replay, '--yes').finally(unsubscribe);

      expect(order).toEqual(['e', 'c', 'a', 'b', 'd']);
    });

    test('asks before any change if a letter gave up its key, and --yes is no answer to that', async () => {
      await add({ id: 'foreign' }, { id: 'paid', stored: 'stored', key: 'order:42', isReleased: true });

      expect(await operator.types(...replay, '--yes')).toMatchObject({
        code: 2,
        err: expect.stringMatching(/1 dead letter gave up its key.*add --out-of-order/s),
      });
      expect((await new Operator(on, { answers: ['n'] }).types(...replay, '--yes')).code).toBe(2);
      expect([await listed(), await queued()]).toEqual([['foreign', 'paid'], []]);

      expect((await new Operator(on, { answers: ['y', 'y'] }).types(...replay)).code).toBe(0);
      expect(await queued()).toEqual(['paid']);
    });

    test('Ctrl+C stops it, and the newer messages stay listed', async () => {
      await add({ id: 'old', received: -hour }, { id: 'new' }, { id: 'stored', stored: 'stored' });
      const ctrlC = new AbortController();
      const onWrite = (text: string) => text === '\r1' && ctrlC.abort();
      const impatient = new Operator(on, { columns: 120, interrupted: ctrlC.signal, onWrite });
      const { code, out } = await impatient.types(...replay, '--yes', '--json');

      expect([code, JSON.parse(out)]).toMatchObject([1, { affected: 1, isStopped: true }]);
      expect([await listed(), await queued()]).toEqual([['new', 'stored'], []]);
    });
  });

  describe.each([
    ['replay', replay, queued],
    [
      'discard',
      discard,
      async () =>
        idsOf((await execute(`select message_id as id from durable_inbox_message where state = 'processed'`)) as never),
    ],
  ])('messages %s --consumer', (_, command, changed) => {
    test.each([
      [['--name', 'order.placed'], ['named']],
      [['--key', 'order:42'], ['keyed']],
      [
        ['--since', '1h'],
        ['keyed', 'named'],
      ],
      [
        ['old', 'named', 'other'],
        ['named', 'old'],
      ],
      [['--before', '1h'], ['old']],
      [['--since', '3h', '--before', '150m'], []],
      [['--name', 'order.placed', '--key', 'order:42'], []],
    ])('%j selects %j', async (filter, ids) => {
      await add(
        { id: 'named', stored: 'stored', name: 'order.placed' },
        { id: 'keyed', stored: 'stored', key: 'order:42', received: -3 * hour },
        { id: 'old', stored: 'stored', key: 'order:420', failed: -2 * hour },
        { id: 'other', stored: 'stored', key: 'order:42', consumer: 'shipping' },
      );

      expect((await operator.types(...command, ...filter, ...confirmed)).code).toBe(ids.length > 0 ? 0 : 1);
      expect(await changed()).toEqual(ids);
    });

    test('--key counts the dead letters that no key selects', async () => {
      await add({ id: 'keyed', stored: 'stored', key: 'order:7' }, { id: 'keyless', stored: 'stored' }, { id: 'old' });

      expect((await operator.types(...command, '--key', 'order:7')).err).toContain('that key. 2 have no stored key');
    });

    test('names the IDs and values that probably select nothing', async () => {
      await add({ id: 'a', stored: 'stored' }, { id: 'b', stored: 'stored' });
      const { err } = await operator.types(...command, 'a', 'b\r', '--consumer', 'mail,shipping');

      expect(err.match(/has the ID .*/g)).toEqual(["has the ID $'b\\x0d'."]);
      expect(err).toContain('Pass one name per --consumer');
    });

    test.each([[[]], [['--before', '1m']]])(
      "changes only what it previewed, even if the consumer's clock differs: %j",
      async filter => {
        await add({ id: 'previewed', stored: 'stored', failed: -hour });
        const onAsk = () => add({ id: 'late', stored: 'stored', failed: -hour + 1000 }, { id: 'late too' });
        await new Operator(on, { answers: ['y'], onAsk }).types(...command, ...filter, '--database', 'shop');

        expect(await changed()).toEqual(['previewed']);
        expect(await listed()).toEqual(expect.arrayContaining(['late', 'late too']));
      },
    );

    test('counts and changes more than one page, and shows its progress', async () => {
      await add(...many(450, { stored: 'stored' }));
      const { out, err } = await new Operator(on, { columns: 120 }).types(...command, ...confirmed);

      expect(out).toMatch(/450.* would.*and 447 more.*\n450 dead letters /s);
      expect(err).toContain('\r450');
      expect(await changed()).toHaveLength(450);
    });
  });

  test('messages discard --consumer needs the database name, erases every kind, and leaves the outbox', async () => {
    await addEachKind();
    await execute(`update durable_outbox_message set state = 'pending', finished_at = null`);

    expect((await operator.types('messages', 'discard', 'stored')).err).toContain('add --consumer');
    expect(await operator.types(...discard, '--yes')).toMatchObject({
      code: 2,
      out: expect.stringContaining('(5) would be permanently discarded.'),
    });
    expect(await json(...discard, ...confirmed)).toEqual({ matched: 5, affected: 5 });
    expect(await listed()).toEqual(['other']);
    expect((await operator.types('messages', 'show', 'stored')).out).not.toMatch(/bad deploy|CONTENT/);
    expect(await on.jobs.outbox.get('own')).toMatchObject({ state: 'pending' });
  });

  test('a discard without an ID or a filter says that it takes everything', async () => {
    await add({ id: 'a' }, { id: 'b', failed: -2 * hour });
    const { code, out } = await operator.types(...discard);

    expect(code).toBe(2);
    expect(out).toMatch(/^shop: ALL dead letters of consumer billing \(2\) would be.*\n! No ID or filter is given/s);
    expect((await operator.types(...discard, '--json')).err).toContain('No ID or filter');
    for (const filter of [['a'], ['--before', '1h'], ['--name', 'order.paid']]) {
      expect((await operator.types(...discard, ...filter)).out).not.toMatch(/ALL|No ID/);
    }
  });

  test.each([
    ['resend', { state: 'pending' }],
    ['discard', { stopCode: 'discarded' }],
  ])('messages %s --before changes only the older outgoing messages', async (command, changed) => {
    await add({ id: 'old', isOwn: true });
    on.clock.advance(7_200_000);
    await add({ id: 'new', isOwn: true });
    await execute(`update durable_outbox_message set state = 'review', stop_code = 'refused', finished_at = null`);

    expect(idsOf((await json('messages', '--before', '1h')).outgoing.messages)).toEqual(['old']);
    expect(await json('messages', command, '--before', '1h', ...confirmed)).toMatchObject({ affected: 1 });
    expect([await on.jobs.outbox.get('old'), await on.jobs.outbox.get('new')]).toMatchObject([
      changed,
      { state: 'review', stopCode: 'refused' },
    ]);
  });

  test('a --before in the future leaves the outgoing messages that are added after the preview', async () => {
    const addPending = (id: string) =>
      on.jobs.outbox.addAndFlush(on.orm.em.fork(), { id, name: 'order.paid', version: '1', content: '{}' });
    await addPending('previewed');
    const onAsk = async () => {
      await execute(`update durable_outbox_message set state = 'sent', finished_at = 1`);
      on.clock.advance(1000);
      await addPending('late');
    };
    await new Operator(on, { answers: ['shop'], onAsk }).types('messages', 'discard', '--before', '2200-01-01');

    expect(await on.jobs.outbox.get('late')).toMatchObject({ state: 'pending' });
  });

  test.each([
    [[...discard, '--before', ''], 'Invalid --before'],
    [['messages', 'replay', 'm-1', 'billing', '--before', '1h'], '--before requires --consumer'],
    [[...discard, '--destination', 'mail'], '--destination is for outgoing'],
    [[...discard, '--reason', 'rejected'], '--reason is for outgoing'],
    [[...discard, '--limit', '1'], '--limit is for outgoing'],
    [[...discard, '--since', ''], 'Invalid --since'],
    [[...replay, '--destination', 'mail'], 'Unknown option --destination'],
    [['messages', 'replay', '--since', '1h'], '--since requires --consumer'],
    [['messages', 'replay', 'm-1', 'billing', '--key', 'k'], '--key requires --consumer'],
    [['messages', 'replay'], 'Specify a message ID and a consumer'],
  ])('%j is a usage error', async (args, text) => {
    await add({ id: 'm-1' });

    expect(await operator.types(...args, ...confirmed)).toMatchObject({ code: 2, err: expect.stringContaining(text) });
    expect(await listed()).toEqual(['m-1']);
  });

  describe('messages replay ID CONSUMER', () => {
    const replayOne = (id: string, consumer = 'billing') => operator.types('messages', 'replay', id, consumer);
    beforeEach(addEachKind);

    test.each([
      ['stored', 0, /✓ stored is queued for consumer billing.*running consumer/s],
      ['requested', 0, /✓ requested is queued for consumer billing/],
      ['own', 0, /✓ own will be resent and handled as a new message\./],
      ['foreign', 0, /when your broker redelivers it.*leaves the list.*RabbitMQ.*NATS/s],
      [unreadable.id, 1, /can't be replayed, because consumer billing couldn't read it/],
    ])('explains the result for %s', async (id, exitCode, text) => {
      const { code, out, err } = await replayOne(id);

      expect(out + err).toMatch(text);
      expect(code).toBe(exitCode);
    });

    test('needs --out-of-order for a letter that gave up its key', async () => {
      await add({ id: 'paid', stored: 'stored', key: 'order:1', isReleased: true });

      expect((await operator.types('messages', 'replay', 'paid', 'billing', '--yes')).code).toBe(2);
      expect(await queued()).not.toContain('paid');
      expect((await operator.types('messages', 'replay', 'paid', 'billing', '--out-of-order')).code).toBe(0);
      expect(await queued()).toContain('paid');
    });

    test("doesn't ask about a key that orders nothing", async () => {
      await add(...many(2, { stored: 'stored', key: 'order:1', ordered: false, isReleased: true }));

      expect((await replayOne('m-1')).code).toBe(0);
    });

    test('an unstored message then waits for a delivery, and its error is an earlier one once it is processed', async () => {
      await replayOne('foreign');
      on.clock.advance(3_600_000);
      expect((await operator.types('messages')).out).toMatch(/^foreign .* waiting +0 +on delivery /m);
      expect((await json('messages')).failing.receipts).toMatchObject([{ state: 'failed' }]);

      const message = { id: 'foreign', name: 'order.paid', version: '1', content: '{}' };
      await on.jobs.unitOfWork.consume(message, 'billing', async () => {});
      const { out } = await operator.types('messages', 'show', 'foreign');
      expect(out).toMatch(/processed +0 +earlier error: Error: bad deploy.*EARLIER ERROR OF billing/s);
    });

    test('names the consumer of a message that was not found, and suggests the right arguments', async () => {
      expect(await replayOne('foreign', 'Billing')).toMatchObject({
        code: 1,
        out: expect.stringContaining('foreign was not found for consumer Billing.'),
        err: expect.stringContaining('include: billing.'),
      });
      expect((await replayOne('billing', 'foreign')).err).toContain('messages replay foreign billing');
    });

    test('adds a JSON field only for a stored message', async () => {
      expect(await json('messages', 'replay', 'own', 'billing')).toEqual({
        id: 'own',
        consumer: 'billing',
        answer: 'resent',
      });
      expect(await json('messages', 'replay', unreadable.id, 'billing')).toMatchObject({
        answer: 'not_dead_lettered',
        stored: { isReplayable: false },
      });
    });
  });

  describe('messages, find and messages show', () => {
    test('a dead letter is listed with its key, and whether it is stored', async () => {
      await addEachKind();
      const { out } = await operator.types('messages');

      expect(out).toMatch(/^stored +order\.paid +order:42 +billing +holds its key /m);
      expect(out).toMatch(/^requested .* order:7 +billing +replaying /m);
      expect(out).toMatch(/^own .* order:42 +billing +no /m);
      expect(out).toMatch(/^unreadable:.* billing +unreadable /m);
      expect((await new Operator(on, { columns: 80 }).types('messages')).out).toContain(`show ${unreadable.id}`);
    });

    test('without stored messages, the list has no STORED column', async () => {
      await add({ id: 'foreign' });

      expect((await operator.types('messages')).out).toMatch(/RECEIVED +NAME +CONSUMER +FAILED +ERROR/);
    });

    test('--key filters dead letters and failing messages by their stored or outbox key', async () => {
      await addEachKind();
      await add(
        { id: 'own 7', isOwn: true, key: 'order:7' },
        { id: 'failing', isFailing: true, isOwn: true, key: 'order:42' },
        { id: 'failing replay', isFailing: true, stored: 'queued', key: 'order:42' },
        { id: 'failing 7', isFailing: true, isOwn: true, key: 'order:7' },
        { id: 'failing foreign', isFailing: true },
      );
      const { out, err } = await operator.types('messages', '--key', 'order:42', '--json');
      const { received, failing } = JSON.parse(out);

      expect(idsOf(received.messages)).toEqual(['own', 'stored']);
      expect(idsOf(failing.receipts)).toEqual(['failing', 'failing replay']);
      expect(err).toContain('whose key is unknown');
    });

    test('--key says when it has not examined all unstored dead letters', async () => {
      await add(...many(200), { id: 'own', isOwn: true, key: 'order:42', failed: -hour });
      const search = ['messages', '--key', 'order:42'];

      expect((await operator.types(...search, '--depth', '200')).err).toContain('Raise --depth');
      expect(idsOf((await json(...search)).received.messages)).toEqual(['own']);
    });

    test('--since and --before filter dead letters by their failure, and failing messages by their arrival', async () => {
      await add(
        { id: 'new', received: -2 * hour },
        { id: 'old', received: -2 * hour, failed: -2 * hour },
        { id: 'new failing', isFailing: true },
        { id: 'old failing', isFailing: true, received: -2 * hour },
      );
      const { received, failing } = await json('messages', '--since', '1h');

      expect([idsOf(received.messages), idsOf(failing.receipts)]).toEqual([['new'], ['new failing']]);
      const older = await json('messages', '--before', '1h');
      expect([idsOf(older.received.messages), idsOf(older.failing.receipts)]).toEqual([['old'], ['old failing']]);
    });

    test('--consumer filters dead letters and failing messages', async () => {
      await addEachKind();
      await add({ id: 'a', isFailing: true }, { id: 'b', isFailing: true, consumer: 'shipping' });
      const { received, failing } = await json('messages', '--consumer', 'shipping');

      expect([idsOf(received.messages), idsOf(failing.receipts)]).toEqual([['other'], ['b']]);
    });

    test('find explains keys if it finds nothing and the inbox has messages', async () => {
      expect((await operator.types('find', 'order:42')).err).toBe('');
      await add({ id: 'foreign' }, { id: 'another' });

      expect((await operator.types('find', 'order:42')).err).toContain('found by its key only');
      expect((await operator.types('find', 'foreign')).err).toBe('');
    });

    test('a list that is cut says so', async () => {
      await add(...many(201), { id: 'a', isOwn: true }, { id: 'b', isOwn: true });

      expect((await operator.types('messages', '--limit', '1000')).out).toContain(
        'More dead letters match than these 200',
      );
      expect((await operator.types('messages', '--state', 'sent', '--limit', '1')).out).toContain('More outgoing');
      expect((await operator.types('messages', '--name', 'other')).out).not.toContain('More');
    });

    test('find finds a stored dead letter by its key', async () => {
      await add({ id: 'm-a', stored: 'stored', key: 'order:42' }, { id: 'm-b', stored: 'stored', key: 'order:7' });
      const { out } = await operator.types('find', 'order:42');

      expect(out).toMatch(/m-a +order\.paid +order:42 +billing +dead_lettered +holds its key/);
      expect(out).not.toContain('m-b');
    });

    test('stored content is shown, and its secrets are masked in every output', async () => {
      const content = '{"item":"tea","cardToken":"tok_secret"}';
      await add({ id: 'm-1', stored: 'stored', content, error: 'bank refused tok_secret' });

      expect((await operator.types('messages', 'show', 'm-1')).out).toMatch(
        /SOURCE OF billing\n +eu\/billing\nCONTENT STORED BY billing\n.*"tea"/s,
      );
      expect((await json('messages', 'show', 'm-1')).kept).toEqual([
        { consumer: 'billing', content: expect.stringContaining('tea'), source: 'eu/billing' },
      ]);
      for (const args of [['messages', 'show', 'm-1'], ['messages'], ['find', 'm-1'], replay, discard]) {
        for (const { out, err } of [await operator.types(...args), await operator.types(...args, '--json')]) {
          expect(out + err).toContain('bank refused');
          expect(out + err).not.toContain('tok_secret');
        }
      }
    });

    test('control characters in content, keys, ids and names are escaped', async () => {
      const text = 'x\x1b[2J\x9b\r\x07\u202e';
      await add({ id: text, consumer: text, name: text, key: text, content: text, error: text, stored: 'stored' });

      for (const args of [
        ['messages'],
        ['find', text],
        ['messages', 'show', text],
        ['messages', 'replay', text, 'billing'],
        ['messages', 'replay', text, text],
        ['messages', 'discard', '--consumer', text, '--key', text],
      ]) {
        for (const { out, err } of [await operator.types(...args), await operator.types(...args, '--json')]) {
          expect(out + err).toContain('[2J');
          expect(['\x1b', '\x9b', '\r', '\x07', '\u202e'].filter(each => (out + err).includes(each))).toEqual([]);
        }
      }
    });
  });

  test('the commands work without the table of stored dead letters', async () => {
    await add({ id: 'a', isOwn: true, key: 'order:42' }, { id: 'b' }, { id: 'c' });
    await execute('alter table durable_inbox_content rename to absent');

    try {
      expect(idsOf((await json('messages', '--key', 'order:42')).received.messages)).toEqual(['a']);
      expect((await operator.types('messages', 'show', 'a')).code).toBe(0);
      expect((await operator.types('messages', 'replay', 'a', 'billing')).code).toBe(0);
      expect(await json(...discard, 'b', ...confirmed)).toMatchObject({ affected: 1 });
      expect(await json(...replay, '--yes')).toMatchObject({ waitsForDelivery: 1 });
    } finally {
      await execute('alter table absent rename to durable_inbox_content');
    }
  });
});
