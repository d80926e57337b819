import { describe, expect, test } from '@jest/globals';
import { createDashboard, type DashboardOptions } from '../../src/dashboard/index.ts';
import { defineJob, QueryTooSlowError, type Jobs } from '../../src/index.ts';
import { MemoryJobs } from '../../src/memory/index.ts';
import { insertMany } from '../adapter/store/many-jobs.ts';
import { useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';
import { forSeeds, type Random } from '../support/property.ts';
import { failJob } from './support/failed-job.ts';
import { fieldsIn, idsIn, linkIn, unescaped } from './support/listed.ts';
import { inboxControlOf } from '../../src/admin/inbox.ts';
import { everything, textOf, Visitor } from './support/visitor.ts';

const receipt = defineJob<object>()({ name: 'mail.send' });
type Options = { scope?: string; subject?: string; metadata?: Record<string, string> };
const job = (id: string, payload: object = {}, options: Options = {}) => receipt.create(payload, { id, ...options });
const several = (prefix: string, length: number, payload: object, options?: Options) =>
  Array.from({ length }, (_, index) => job(`${prefix}-${index}`, payload, options));

forEachDriver(driver => {
  const statements: string[] = [];
  const on = useJobs(driver, { debug: ['query'], colors: false, logger: text => void statements.push(text) });
  const visitor = new Visitor(on);
  const search = (text: string) => visitor.get({ page: 'jobs', text });

  describe('a search', () => {
    test('finds a field however it is typed, and no longer value', async () => {
      await on.jobs.submit([
        job('number', { customerId: 42 }),
        job('nested', { to: [{ customerId: '42', a: 1 }] }),
        job('label', {}, { metadata: { customerId: '42' } }),
        job('longer', { customerId: 420, orderId: 42 }, { metadata: { customerId: '421' } }),
      ]);
      const texts = [
        'customerId=42', 'CUSTOMERID = 42', '"customerId": 42', '    "customerId": 42,\r\n', '“customerId”: 42', '„customerId“:\u00a042',
        "'customerId': 42", 'customerId: 42,', 'customer 42', 'Customer #42', 'customer:42',
      ]; // prettier-ignore

      for (const text of texts) {
        expect([text, idsIn(await search(text)).sort()]).toEqual([text, ['label', 'nested', 'number']]);
      }
    });

    test('finds strings, several lines, a cut line, and JSON that is stored with spaces', async () => {
      await on.jobs.submit([
        job('a', { name: 'Zoë "Z" O’Neil', path: 'C:\\tmp', tags: [1] }),
        receipt.createFromJson('{\n  "year": 2030\n}', { id: 'b' }),
      ]);
      const texts = [
        '"name": "Zo\\u00eb \\"Z\\" O’Neil",',
        'name=ZOË "z" o’neil',
        '“path”: “C:\\\\tmp”',
        '"tags": [   1 ]',
        '"name": "Zo',
      ];

      for (const text of texts) {
        expect([text, idsIn(await search(text))]).toEqual([text, ['a']]);
      }
      expect(idsIn(await search('year=2030'))).toEqual(['b']);
      expect(idsIn(await search('year=203'))).toEqual([]);
    });

    test('finds text that JSON escapes, and literals in any case, unless they are masked', async () => {
      const note = 'say "hi"\tto C:\\in\\a.csv';
      await on.jobs.submit([
        job('payload', { note, paid: true, due: null }),
        job('label', { paid: false }, { metadata: { note } }),
        job('masked', { token: note }, { metadata: { note } }),
      ]);

      for (const text of ['C:\\in\\a.csv', 'say "hi"', '"HI"\tto', note]) {
        expect([text, idsIn(await search(text)).sort()]).toEqual([text, ['label', 'payload']]);
      }
      for (const text of ['paid=True', "'paid': True,", 'paid: TRUE', 'due=NULL']) {
        expect([text, idsIn(await search(text))]).toEqual([text, ['payload']]);
      }
      expect(textOf((await search('say "hi"')).text)).toContain('Payload {"note":" say \\"hi\\"');
    });

    test('lists whole values before hundreds of newer jobs that contain them', async () => {
      await on.jobs.submit(job('wanted', { customerId: 42 }));
      on.clock.advance(1000);
      await on.jobs.submit(several('other', 260, { customerId: 420 }));

      for (const text of ['42', '"customerId":42']) {
        const ids = idsIn(await search(text));
        expect([ids[0], ids.length]).toEqual(['wanted', 51]);
      }
    });

    test('lists each job once across its pages', async () => {
      await on.jobs.submit([
        ...several('all', 55, { orderId: 7, note: 'order:7' }, { subject: 'order:7' }),
        ...several('field', 3, { orderId: 7 }),
        ...several('text', 55, { note: 'about order:7' }),
      ]);
      const ids: string[] = [];
      for (let query: Record<string, string> | undefined = { page: 'jobs', text: 'order:7' }; query;) {
        const page = await visitor.get(query);
        ids.push(...idsIn(page));
        query = linkIn(page, 'Next page');
      }

      expect([ids.length, new Set(ids).size]).toEqual([113, 113]);
    });

    test('shows what matched, masked and as text', async () => {
      await on.jobs.submit(job('a', { token: 'hunter2', to: '<b>ada' }, { metadata: { link: '/reset/hunter2' } }));

      expect(textOf((await search('to=<b>ada')).text)).toContain('Payload "to": "<b>ada"');
      expect(textOf((await search('ada')).text)).toContain('‹hidden /token›","to":"<b> ada "}');
      expect(textOf((await search('reset')).text)).toContain('Metadata link=/ reset /‹hidden›');
    });

    test('explains its forms if nothing matches, and rejects a NUL', async () => {
      expect(textOf((await search('nothing')).text)).toMatch(/order:42.*customerId=42/);
      expect((await search('a=\0')).status).toBe(400);
    });

    test('finds a job by each line that its page displays', () => findsDisplayedLines(on, 8));
  });

  const rules: Array<DashboardOptions['redact']> = ['secrets', path => path === '/card'];
  test.each(rules)('with redact %p, a right guess of a part gets the same pages as a wrong one', async redact => {
    const payload = { card: { pin: 'zq7351' } };
    const options = { subject: 'pin:zq7351:a', metadata: { pin: 'zq7351:a' } };
    await failJob(on, job('failed', payload, options));
    await on.jobs.submit(several('queued', 51, payload, options));
    on.clock.advance(1000);
    const guesser = new Visitor(on, { redact });
    const pagesFor = async (pin: string) => {
      const [subject, bulk] = [`pin:${pin}`, { page: 'bulk', do: 'bulk-retry', view: 'failed' }];
      const pages = [
        await guesser.get({ page: 'jobs', text: subject }),
        await guesser.get({ page: 'jobs', view: 'failed', text: `pin=${pin}` }),
        await guesser.get({ page: 'jobs', view: 'failed', text: `"card": { "pin": "${pin}` }),
        await guesser.get({ page: 'jobs', view: 'failed', subject }),
        await guesser.get({ page: 'failed', subject }),
        await guesser.get({ ...bulk, subject }),
        await guesser.get({ ...bulk, text: subject, match: 'displayed' }),
        await guesser.post({ page: 'jobs', subject }, { action: 'bulk-retry', job: '["","failed"]' }),
      ];
      expect(pages.filter(({ status }) => status !== 200)).toEqual([]);
      return pages.map(({ text }) => textOf(text).replaceAll(pin, ''));
    };

    expect(await pagesFor('zq7351')).toEqual(await pagesFor('zx7351'));
    for (const page of ['jobs', 'job']) {
      const { text } = await guesser.get({ page, view: 'failed', id: 'failed' });
      expect([text.includes('pin:‹hidden›'), text.includes('zq7351')]).toEqual([true, false]);
    }
  });

  describe('a bulk action', () => {
    test('with a bare `text` matches the suffix of a step in an error', async () => {
      await failJob(on, job('a'), { error: 'Error: step "charge:abcd" failed' });
      on.clock.advance(1000);

      expect(idsIn(await visitor.get({ page: 'bulk', do: 'bulk-retry', view: 'failed', text: 'abcd' }))).toEqual(['a']);
    });

    test.each(['secrets', 'none'] as const)(
      'with redact %p, changes the listed jobs, and reads a bare `text` literally',
      async redact => {
        await on.jobs.submit([job('field', { id: 42 }), job('url', { url: '?id=42' }), job('other', { id: 420 })]);
        on.clock.advance(1000);
        const operator = new Visitor(on, { redact });
        const query = { view: 'waiting', text: 'id=42' };
        const list = await operator.get({ page: 'jobs', ...query });

        expect(idsIn(list)).toEqual(['field', 'url']);
        expect(idsIn(await operator.get({ page: 'bulk', do: 'bulk-cancel', ...query }))).toEqual(['url']);
        expect(await on.jobs.admin.cancelAll({ text: 'id=42' }, { limit: 10, preview: true })).toMatchObject({
          affected: 1,
        });

        const button = linkIn(list, 'Cancel all')!;
        await operator.post(button, fieldsIn(await operator.get(button)));
        on.clock.advance(1000);
        expect(idsIn(await operator.get({ page: 'jobs', view: 'waiting' }))).toEqual(['other']);

        const cancelled = await operator.get({ page: 'jobs', ...query, view: 'cancelled' });
        expect(idsIn(await operator.get(linkIn(cancelled, 'Delete all')))).toEqual(['field', 'url']);
      },
    );

    test('continues a search for a field in its next step', async () => {
      await on.jobs.submit([...several('field', 501, { id: 42 }), job('url', { url: '?id=42' })]);
      on.clock.advance(1000);
      const button = { page: 'bulk', do: 'bulk-cancel', view: 'waiting', text: 'id=42', match: 'displayed' };

      const { headers } = await visitor.post(button, { ...fieldsIn(await visitor.get(button)), typed: '500' });

      const next = await visitor.get(Object.fromEntries(new URLSearchParams(headers.get('location')!)));
      expect(idsIn(next)).toEqual([expect.stringContaining('field'), 'url']);
    });
  });

  describe('a subject', () => {
    test.each(['order:42', ' <i>a&b\n', '"quoted"'])('%j links to its jobs in the same scope', async subject => {
      await on.jobs.submit([job('a', {}, { subject }), job('b', {}, { subject, scope: 'acme' }), job('c')]);

      for (const page of ['jobs', 'job']) {
        const answer = await visitor.get({ page, unscoped: 'yes', id: 'a' });
        const link = linkIn(answer, '(?:order:42|&#34;)')!;
        expect(answer.text).not.toContain('<i>');
        expect(idsIn(await visitor.get(link))).toEqual(['a']);
        expect(
          idsIn(await visitor.get({ page: 'jobs', text: link.subject! }, { ...everything, scopes: ['acme'] })),
        ).toEqual(['b']);
      }
    });

    if (driver === 'sqlite') {
      test('is found beyond the jobs that a text search scans', async () => {
        await on.jobs.submit(job('old', {}, { subject: 'order:42' }));
        await insertMany(on.orm, 'newer', 2100);
        await on.orm.em.fork().execute(`update durable_job set created_at = 0 where id = 'old'`);

        const page = await search('Order 42');

        expect(idsIn(page)).toEqual(['old']);
        expect(idsIn(await visitor.get(linkIn(page, 'Search further')!))).toEqual([]);
        expect(page.text).toContain('Search further');
      });
    }

    test('stays selected through tabs, groups and bulk actions', async () => {
      await failJob(on, job('a', {}, { subject: 'order:42' }));
      await failJob(on, job('b', {}, { subject: 'order:420' }));
      on.clock.advance(1000);

      const failed = await visitor.get(
        linkIn(await visitor.get({ page: 'jobs', subject: ' order:42 ' }), 'Failed\\s+<span'),
      );
      const groups = await visitor.get(linkIn(failed, 'Group by error'));

      expect(textOf(groups.text)).toMatch(/Subject order:42 .* 1 (just now|1 s ago)/);
      for (const [page, label] of [
        [groups, 'View as list'],
        [groups, '[^<]*route'],
      ] as const) {
        expect(idsIn(await visitor.get(linkIn(page, label)))).toEqual(['a']);
      }
      for (const page of [failed, groups]) {
        expect(textOf((await visitor.get(linkIn(page, 'Retry all'))).text)).toContain('Retry 1 job');
      }
      const button = linkIn(groups, 'Retry all')!;
      await visitor.post(button, fieldsIn(await visitor.get(button)));
      expect([await on.jobs.get('a'), await on.jobs.get('b')]).toMatchObject([
        { state: 'queued' },
        { state: 'failed' },
      ]);
    });

    test('is searched beyond hundreds of jobs that almost match', async () => {
      await on.jobs.submit(job('wanted', { customerId: 42 }, { subject: 'shop:1' }));
      on.clock.advance(1000);
      await on.jobs.submit(several('other', 250, { secret: { customerId: 42 } }, { subject: 'shop:1' }));

      const first = await visitor.get({ page: 'jobs', subject: 'shop:1', text: 'customer 42' });

      expect(idsIn(await visitor.get(linkIn(first, 'Next page')))).toEqual(['wanted']);
    });

    test('is listed even if the scans for its text time out', async () => {
      await failJob(on, job('a', {}, { subject: 'order:42' }));
      const read = on.jobs.admin.list.bind(on.jobs.admin);
      const list: typeof read = (filter, page) =>
        filter?.text === undefined ? read(filter, page) : Promise.reject(new QueryTooSlowError('admin.list()'));
      const jobs = {
        ...on.jobs,
        admin: { ...on.jobs.admin, list },
        scope: (name: string) => on.jobs.scope(name),
      } as Jobs;

      const page = await new Visitor(on, { jobs }).get({ page: 'jobs', view: 'failed', text: 'order:42' });

      expect([idsIn(page), linkIn(page, 'Retry all')]).toEqual([['a'], undefined]);
      expect(page.text).toContain('Part of the search timed out');
    });

    test('is neither listed nor changed through a URL of version 1.6, whose time has a prefix', async () => {
      await failJob(on, job('a', { id: 1 }, { subject: 'order:42' }));
      const query = { view: 'failed', subject: 'order:42', before: 'v1.2-only_2001-01-01' };
      const form = { action: 'bulk-retry', confirmed: 'yes', until: '2040-01-01T00:00:00.000Z' };

      expect((await visitor.get({ page: 'jobs', ...query })).status).toBe(400);
      expect((await visitor.post({ page: 'bulk', ...query }, form)).status).toBe(400);
      expect(await on.jobs.get('a')).toMatchObject({ state: 'failed' });
    });

    test('or metadata value matches as a whole even if it is masked, and stays masked', async () => {
      const options = { subject: 'user:u_1234', metadata: { tenant: 'acme' } };
      await on.jobs.submit([
        job('masked', { secret: { userId: 'u_1234', tenant: 'acme' } }, options),
        job('shown', {}, options),
      ]);
      on.clock.advance(1000);

      for (const [query, shown] of [
        [{ subject: 'user:u_1234' }, 'user:‹hidden›'],
        [{ text: 'user:u_1234' }, 'Subject user:‹hidden›'],
        [{ text: 'tenant=acme' }, 'Metadata tenant=‹hidden›'],
      ] as const) {
        const list = await visitor.get({ page: 'jobs', view: 'waiting', ...query });
        const preview = await visitor.get(linkIn(list, 'Cancel all'));

        expect([query, idsIn(list).sort(), fieldsIn(preview).job?.length]).toEqual([query, ['masked', 'shown'], 2]);
        expect(textOf(list.text)).toContain(shown);
      }
    });

    test('selects neither jobs of another order nor other fields that mention an order', async () => {
      await on.jobs.submit([
        job('subject', {}, { subject: 'order:42' }),
        job('key', { order: 42 }),
        job('camel', { orderId: 42 }, { subject: 'shop:1' }),
        job('snake', { order_id: '42' }),
        job('total', { orderTotal: 42, lines: [{ sortOrder: 42 }] }),
        job('other', { orderId: 42, replaces: 'order:42' }, { subject: 'order:7' }),
      ]);
      on.clock.advance(1000);

      for (const text of ['order:42', 'Order #42']) {
        const preview = await visitor.get({ page: 'bulk', do: 'bulk-cancel', text, match: 'displayed' });
        const ids = ['camel', 'key', 'snake', 'subject'];

        expect(idsIn(await search(text)).sort()).toEqual(ids);
        expect(fieldsIn(preview).job).toHaveLength(ids.length);
      }
    });

    test('is matched exactly without a colon too, and where an error names it', async () => {
      await on.jobs.submit(
        ['ORD-42', 'ORD-421'].map(subject => job(subject.slice(4), { order: subject }, { subject })),
      );
      for (const id of ['7', '71']) {
        await failJob(on, job(id, {}, { subject: `cart:${id}` }), { error: `Error: cart ${id} is empty` });
      }

      expect(idsIn(await search('ord-42'))).toEqual(['42']);
      expect(idsIn(await search('cart 7'))).toEqual(['7']);
    });

    test("doesn't keep a search from finding its job by the start of a value, or by a key", async () => {
      await on.jobs.submit([
        job('invoice', { number: 'INV-2027-0012' }, { subject: 'INV-2027-0012' }),
        job('mail', { to: 'ann42@example.com' }, { subject: 'ann42@example.com' }),
        job('charge', { key: 'order:42:charge' }, { subject: 'order:42' }),
      ]);

      for (const [text, id] of Object.entries({ 'INV-2027': 'invoice', ann42: 'mail', 'order:42:charge': 'charge' })) {
        expect(idsIn(await search(text))).toEqual([id]);
      }
    });

    test('whose prefix names a secret is shown only if the payload shows the rest', async () => {
      const shown = ['password-reset:42', 'api-key:team:7', 'shop:1:token:user:42', 'password-reset:ann@example.org'];
      const masked = ['token:hunter2', 'token:4', 'token:42:hunter2', 'cvv:123', 'token:abcd', 'token:guess'];
      const payload = { userId: 42, team: { id: 7 }, to: ['ann@example.org'], cvv: 123, token: 'abcd', copy: 'abcd' };
      await on.jobs.submit([...shown, ...masked].map((subject, index) => job(`${index}`, payload, { subject })));
      await on.orm.em.fork().execute(`update durable_job set payload_override = '["guess"]' where id = '9'`);

      for (const [index, subject] of [...shown, ...masked].entries()) {
        const isFound = idsIn(await visitor.get({ page: 'jobs', subject })).length > 0;
        const isShown = (await visitor.get({ page: 'job', id: `${index}` })).text.includes(subject);
        expect([subject, isFound, isShown]).toEqual([subject, true, shown.includes(subject)]);
      }
      expect(idsIn(await search('password-reset:42'))).toEqual(['0']);
    });

    test("is masked by its own job's payload", async () => {
      await on.jobs.submit([
        job('a', { token: 'abcd' }, { subject: 'x:abcd' }),
        job('a', { token: 'efgh' }, { subject: 'y:efgh', scope: 'acme' }),
      ]);

      expect((await visitor.get({ page: 'jobs' })).text.match(/\w(?=:‹hidden›)/g)?.sort()).toEqual(['x', 'y']);
    });

    test('keeps the secret of a payload that has been edited', async () => {
      await on.jobs.submit(job('a', { token: 'hunter2' }, { subject: 'reset:hunter2' }));
      await on.orm.em.fork().execute(`update durable_job set payload_override = '{}'`);

      for (const page of ['jobs', 'job']) {
        expect((await visitor.get({ page, id: 'a' })).text).not.toContain('hunter2');
      }
    });

    test('costs a list one statement for all payloads, and a refresh reads only the new ones', async () => {
      await on.jobs.submit(
        Array.from({ length: 60 }, (_, id) => job('a', { id }, { subject: `order:${id}`, scope: `s${id}` })),
      );
      const dashboard = createDashboard({ jobs: on.jobs, clock: on.clock });
      const payloadsPerStatement = async (query = '') => {
        statements.length = 0;
        await dashboard.fetch(new Request(`https://shop.example.org/?page=jobs${query}`), everything);
        expect(statements.filter(text => text.includes('durable_job')).length).toBeLessThanOrEqual(20);
        return statements.flatMap(text => text.match(/trace_state/g)?.length ?? []);
      };

      // PostgreSQL names the columns once for all jobs.
      const payloads = (count: number) => [driver === 'postgresql' ? 1 : count];

      expect([await payloadsPerStatement(), await payloadsPerStatement()]).toEqual([payloads(50), []]);
      on.clock.advance(1000);
      await on.jobs.submit(several('new', 2, { id: 1 }, { subject: 'order:1' }));
      expect(await payloadsPerStatement()).toEqual(payloads(2));
      expect(await payloadsPerStatement('&text=id')).toEqual(payloads(50));
    });
  });
});

test('in the memory store, a job is found by each line that its page displays', async () => {
  const clock = { now: () => 1e15 } as ConstructorParameters<typeof Visitor>[0]['clock'];
  const inbox = inboxControlOf(() => Promise.reject(new Error('The memory store has no inbox.')), clock);
  await findsDisplayedLines(
    { jobs: Object.assign(new MemoryJobs({ clock }), { inbox }) as unknown as Jobs, clock },
    60,
  );
});

async function findsDisplayedLines(on: ConstructorParameters<typeof Visitor>[0], seeds: number): Promise<void> {
  const visitor = new Visitor(on);
  let count = 0;

  await forSeeds(seeds, async random => {
    const scope = `s${count++}`;
    const metadata = Object.fromEntries(random.array(1, 3, () => [randomText(random, 1), randomText(random)]));
    const payload = JSON.stringify(randomObject(random, 2), null, random.oneOf([0, 0, 0, 4]));
    await on.jobs.submit(receipt.createFromJson(payload, { id: 'x', scope, metadata }));
    const { text: page } = await visitor.get({ page: 'job', scope, id: 'x' });
    const lines = [...page.matchAll(/class="(?:json|label-pair)"[^>]*>\s*<bdi>(.*?)<\/bdi>/gs)].flatMap(([, markup]) =>
      unescaped(markup!.replace(/<[^>]*>/g, '')).split('\n'),
    );

    expect(lines.length).toBeGreaterThan(3);
    for (const text of lines.filter(line => !line.includes('‹hidden'))) {
      expect([text, idsIn(await visitor.get({ page: 'jobs', scope, text }))]).toEqual([text, ['x']]);
    }
  });
}

const pieces = [...'aZ7 "\'\\=:,#{}[]%_*?<&\n\t“”’ßİÉ語😀\u00a0\u200b\u0007', 'id', '42', 'null', ': ', '\\n', 'token'];

function randomText(random: Random, min = 0): string {
  return random.array(min, 4, () => random.oneOf(pieces)).join('');
}

function randomObject(random: Random, depth: number): object {
  return Object.fromEntries(random.array(1, 3, () => [randomText(random), randomValue(random, depth)]));
}

function randomValue(random: Random, depth: number): unknown {
  if (depth > 0 && random.chance(0.4)) {
    return random.chance(0.5)
      ? randomObject(random, depth - 1)
      : random.array(0, 3, () => randomValue(random, depth - 1));
  }

  return random.chance(0.6) ? randomText(random) : random.oneOf([42, -1.5, 1e21, 0, true, null, {}]);
}
