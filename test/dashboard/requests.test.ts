import { describe, expect, test } from '@jest/globals';
import { script, styles } from '../../src/dashboard/assets.ts';
import { createDashboard, type DashboardAccess } from '../../src/dashboard/index.ts';
import { QueryTooSlowError } from '../../src/index.ts';
import { aSubmission, useJobs } from '../support/builders.ts';
import { everything, textOf, Visitor } from './support/visitor.ts';

const on = useJobs('sqlite');
const visitor = new Visitor(on);

describe('without access', () => {
  const wrong = [
    null,
    {},
    'ann',
    { ...everything, actor: '' },
    { ...everything, may: undefined },
    { ...everything, may: ['retry', 'everything'] },
    { ...everything, scopes: undefined },
    { ...everything, scopes: 'acme' },
    { ...everything, scopes: [] },
    { ...everything, admin: true },
    { ...everything, formFields: { token: 1 } },
  ] as unknown as DashboardAccess[];

  test.each(wrong)('%j is denied', async access => {
    await on.jobs.submit(aSubmission({ id: 'order-1' }));

    const answers = [
      await visitor.get({}, access),
      await visitor.get({ page: 'jobs' }, access),
      await visitor.get({ asset: 'client.js' }, access),
      await visitor.post({}, { action: 'retry' }, access),
    ];

    expect(answers.map(({ status }) => status)).toEqual([403, 403, 403, 403]);
    expect(answers.map(({ text }) => text).join()).not.toContain('order-1');
  });
});

test('a request with the access argument omitted is denied', async () => {
  const request = new Request('https://shop.example.org/admin/jobs');
  const { status } = await (createDashboard({ jobs: on.jobs }).fetch as (request: Request) => Promise<Response>)(
    request,
  );

  expect(status).toBe(403);
});

describe('every page', () => {
  test('allows only its own script and styles, and is not cached', async () => {
    const { headers, text } = await visitor.get();
    const [, nonce] = /script-src 'nonce-([^']+)'/.exec(headers.get('content-security-policy')!)!;

    expect(headers.get('content-security-policy')).toBe(
      `default-src 'none'; script-src 'nonce-${nonce}'; style-src 'nonce-${nonce}'; img-src 'self'; connect-src 'self'; ` +
        `form-action 'self'; frame-ancestors 'none'; base-uri 'none'`,
    );
    expect(Object.fromEntries(headers)).toMatchObject({
      'cache-control': 'no-store',
      'referrer-policy': 'same-origin',
      'x-content-type-options': 'nosniff',
      'x-robots-tag': 'noindex',
    });
    expect(text).toContain(`nonce="${nonce}"`);
    expect(text).not.toMatch(/ style="|<script>| on[a-z]+="/);
    expect((await visitor.get()).headers.get('content-security-policy')).not.toContain(nonce);
  });

  test('references assets that exist and are cacheable', async () => {
    const { text } = await visitor.get();
    const assets = [...text.matchAll(/"\?asset=([^&]+)&/g)].map(([, name]) => name!);

    expect(assets).toEqual(['icon.svg', 'styles.css', 'client.js']);
    for (const asset of assets) {
      const { status, headers } = await visitor.get({ asset });
      expect([status, headers.get('cache-control')]).toEqual([200, 'private, max-age=31536000, immutable']);
    }
    expect((await visitor.get({ asset: '__proto__' })).status).toBe(404);
  });

  test('links only to query strings, so that it can be mounted at any path', async () => {
    await on.jobs.submit(aSubmission());
    const { text } = await visitor.get();

    expect([...text.matchAll(/ (?:href|src|action)="([^"]*)"/g)].filter(([, to]) => !/^[?#]/.test(to!))).toEqual([]);
  });
});

describe('a form', () => {
  const origin = 'https://shop.example.org';
  const cases: ReadonlyArray<readonly [string, Readonly<Record<string, string>>, boolean]> = [
    ['the page itself', { 'sec-fetch-site': 'same-origin' }, true],
    ['the address bar', { 'sec-fetch-site': 'none' }, true],
    ['another site', { 'sec-fetch-site': 'cross-site', origin }, false],
    ['another subdomain', { 'sec-fetch-site': 'same-site', origin }, false],
    ['the page itself, by plain http', { origin, host: 'shop.example.org' }, true],
    ['another site, by plain http', { origin: 'https://evil.example', host: 'shop.example.org' }, false],
    ['another port', { origin: `${origin}:8080`, host: 'shop.example.org' }, false],
    ['nowhere', { origin: 'null', host: 'shop.example.org' }, false],
    ['a program', { host: 'shop.example.org' }, false],
    ['an address that was named', { origin: 'https://admin.example.org', host: 'inner:8080' }, true],
  ];

  test.each(cases)('from %s', async (_, headers, isTaken) => {
    const named = new Visitor(on, { origins: ['https://admin.example.org'] });
    const { status } = await named.post({}, { action: 'no-such-action' }, everything, headers);

    // 400: the form was read, and names an action that doesn't exist.
    expect(status).toBe(isTaken ? 400 : 403);
  });
});

test('a missing resource gets a not-found page', async () => {
  const { status, text } = await visitor.get({ page: 'constructor' });

  expect(status).toBe(404);
  expect(textOf(text)).toContain('Not found');
});

test.each<[Record<string, string>, string]>([
  [{ label: 'orderId:77' }, 'Invalid metadata filter "orderId:77". Use key=value'],
  [{ within: '2h' }, 'Invalid time range "2h". Use one of: 1h, 12h, 24h, 7d.'],
  [{ before: '<b>\u202e' }, 'Invalid time "<b>[U+202E]". Use a duration, time or date'],
  [{ view: 'x'.repeat(500) }, `Invalid view "${'x'.repeat(40)}…". Use one of: all,`],
])('an invalid filter is reported with its value and the fix: %#', async (filter, message) => {
  const { status, text } = await visitor.get({ page: 'jobs', ...filter });

  expect(status).toBe(400);
  expect(textOf(text)).toContain(message);
});

test('a transaction opened for the request is reported as the cause of the error', async () => {
  const { status, text } = await on.orm.em.fork().transactional(() => visitor.get());

  expect(status).toBe(500);
  expect(textOf(text)).toContain('The application has opened a transaction for this request');
});

test('a search that timed out can be narrowed on the same page', async () => {
  const list = () => Promise.reject(new QueryTooSlowError('admin.list()'));
  const jobs = { ...on.jobs, scope: () => ({}), admin: { ...on.jobs.admin, list } } as never;

  const { status, text } = await new Visitor(on, { jobs }).get({ page: 'jobs', queue: 'billing', text: 'x' });
  expect(status).toBe(503);
  expect(textOf(text)).toMatch(/Queue billing ✕ Text x ✕.*The search timed out/);
});

test('an internal error is logged, not shown on the page', async () => {
  const logged: unknown[] = [];
  const logger = { info: () => {}, warn: () => {}, error: (fields: object) => void logged.push(fields) };
  const error = new Error('select secret from');
  const jobs = {
    ...on.jobs,
    scope: () => ({}),
    admin: { ...on.jobs.admin, list: () => Promise.reject(error) },
  } as never;

  const { status, text } = await new Visitor(on, { jobs, logger }).get({ page: 'jobs' });

  expect([status, text.includes('secret')]).toEqual([500, false]);
  expect(logged).toEqual([{ event: 'dashboard_failed', error }]);
});

test.each([{}, { jobs: {} }, { jobs: on, titel: 'x' }])('invalid options are rejected: %#', options => {
  expect(() => createDashboard(options as never)).toThrow(expect.objectContaining({ code: 'INVALID_OPTION' }));
});

test('script and styles together are small', () => {
  expect(Buffer.byteLength(script) + Buffer.byteLength(styles)).toBeLessThan(30_000);
});

describe('a form', () => {
  /** Sends a valid action, padded to this many megabytes, and counts those that were read. */
  async function cancelWith(megabytes: number) {
    await on.jobs.submit(aSubmission({ id: 'order-1' }));
    let read = 0;
    const body = new ReadableStream<Uint8Array>(
      {
        pull: stream =>
          read === megabytes
            ? stream.close()
            : stream.enqueue(Buffer.from((read++ === 0 ? 'action=cancel&request=r&note=' : '').padEnd(1e6, 'x'))),
      },
      { highWaterMark: 0 },
    );
    const init = { method: 'POST', headers: { 'sec-fetch-site': 'same-origin' }, body, duplex: 'half' } as const;
    const answer = await visitor.request(
      new Request('https://shop.example.org/?page=job&scope=&id=order-1', init),
      everything,
    );

    return { ...answer, read, state: (await on.jobs.get('order-1'))!.state };
  }

  test('of 4 MB is accepted', async () => {
    expect(await cancelWith(4)).toMatchObject({ status: 303, state: 'cancelled' });
  });

  test('above 4 MB is rejected, and the rest of it is not read', async () => {
    const { text, ...others } = await cancelWith(50);

    expect(others).toMatchObject({ status: 400, read: 5, state: 'queued' });
    expect(text).toContain('The form is too large: the limit is 4 MB.');
  });
});
