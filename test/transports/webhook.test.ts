import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import dns from 'node:dns';
import { once } from 'node:events';
import http from 'node:http';
import { BlockList, type AddressInfo, type Socket } from 'node:net';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { inspect, promisify } from 'node:util';
import { Webhook as Verifier } from 'standardwebhooks';
import { defineJob } from '../../src/index.ts';
import { MemoryJobs } from '../../src/memory/index.ts';
import { Log } from '../executor/support/log.ts';
import { until } from '../support/until.ts';
import { sendWebhook, type Webhook } from '../../src/transports/webhook/index.ts';
import { isPublicAddress } from '../../src/transports/webhook/public-request.ts';

const secret = `whsec_${Buffer.from('a secret of twenty-four b').toString('base64')}`;

interface Received {
  readonly headers: Record<string, string>;
  readonly body: string;
}

let server: http.Server;
let url: string;
let connections: number;
let allowPrivate: boolean;
let received: Received[];
let answer: (response: http.ServerResponse) => void;

beforeAll(async () => {
  server = http.createServer((request, response) => {
    let body = '';
    request.setEncoding('utf8').on('data', (text: string) => (body += text));
    request.on('end', () => {
      received.push({ headers: request.headers as Record<string, string>, body });
      answer(response);
    });
  });
  server.on('connection', () => connections++);
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/hook`;
});
beforeEach(() => {
  received = [];
  connections = 0;
  allowPrivate = false;
  answer = response => response.end('thanks');
});
afterEach(() => void jest.restoreAllMocks());
afterAll(() => void server.close());

const send = (given: Partial<Webhook> = {}) =>
  sendWebhook({ url, secret, id: 'order-1:hook', body: '{"order":"ü"}', allowPrivate, ...given });
const answering = (status: number, headers: http.OutgoingHttpHeaders = {}, body = '') => {
  answer = response => response.writeHead(status, headers).end(body);
};

/** Gives 127.0.0.1 the classification of a public address, so that a checked request reaches this file's server. */
function treatServerAsPublic(): void {
  const check = Reflect.get(BlockList.prototype, 'check') as (
    this: BlockList,
    address: unknown,
    type: unknown,
  ) => boolean;
  jest.spyOn(BlockList.prototype, 'check').mockImplementation(function (
    this: BlockList,
    address: unknown,
    type?: unknown,
  ) {
    return check.call(this, address === '127.0.0.1' ? '1.1.1.1' : address, type);
  });
}

/** Answers each lookup with the next list of addresses, and then repeats the last one. */
function resolving(...answers: string[][]) {
  const lookup = (_name: string, _options: object, callback: (error: null, found: dns.LookupAddress[]) => void) => {
    const addresses = answers.length > 1 ? answers.shift()! : answers[0]!;
    setImmediate(
      callback,
      null,
      addresses.map(address => ({ address, family: address.includes(':') ? 6 : 4 })),
    );
  };

  return jest.spyOn(dns, 'lookup').mockImplementation(lookup as never);
}

const urlAt = (host: string) => url.replace('127.0.0.1', host);
const refusal = { code: 'PERMANENT', message: expect.stringContaining('private or reserved address') };

describe('the address check', () => {
  test.each(['127.0.0.1', '2130706433', '0x7f.1', '[::ffff:127.0.0.1]', 'localhost'])(
    'refuses %s before it connects',
    async host => {
      await expect(send({ url: urlAt(host) })).rejects.toMatchObject(refusal);
      await expect(send({ url: urlAt(host).replace('http:', 'https:') })).rejects.toMatchObject(refusal);

      expect(connections).toBe(0);
    },
  );

  test('refuses a name to which an unchecked request has left a connection open', async () => {
    resolving(['127.0.0.1']);
    await send({ url: urlAt('open.localhost'), allowPrivate: true });
    await new Promise(resolve => http.get(urlAt('open.localhost'), response => response.resume().on('close', resolve)));

    await expect(send({ url: urlAt('open.localhost') })).rejects.toMatchObject(refusal);
    expect(received).toHaveLength(2);
  });

  test('connects to the address that it has checked, and checks each new connection', async () => {
    treatServerAsPublic();
    const lookup = resolving(['127.0.0.1'], ['::ffff:127.0.0.1']);
    answering(200, { connection: 'close' });

    await send({ url: urlAt('changing.localhost') });
    expect(lookup).toHaveBeenCalledTimes(1);

    await expect(send({ url: urlAt('changing.localhost') })).rejects.toMatchObject(refusal);
    expect(connections).toBe(1);
  });

  test("skips a name's private addresses, and reuses the connection to its public one", async () => {
    treatServerAsPublic();
    resolving(['::ffff:127.0.0.1', '127.0.0.1']);
    const tried: unknown[] = [];
    const observe = (message: unknown) =>
      (message as { socket: Socket }).socket.on('connectionAttempt', ip => tried.push(ip));
    subscribe('net.client.socket', observe);

    await send({ url: urlAt('mixed.localhost') });
    await nextTurn();
    await send({ url: urlAt('mixed.localhost') });
    unsubscribe('net.client.socket', observe);

    expect(tried).toEqual(['127.0.0.1']);
  });

  test('leaves a failed lookup to be retried', async () => {
    const error = Object.assign(new Error('no answer'), { code: 'EAI_AGAIN' });
    jest
      .spyOn(dns, 'lookup')
      .mockImplementation(((_: string, __: object, done: () => void) => setImmediate<[Error]>(done, error)) as never);

    await expect(send({ url: urlAt('down.localhost') })).rejects.toMatchObject({
      name: 'TypeError',
      cause: { code: 'EAI_AGAIN' },
    });
  });

  test('sends nothing if a patch of `node:http` replaces the agent that checks', async () => {
    resolving(['127.0.0.1']);
    const { request } = http;
    const patched = (to: URL, options: object, done: () => void) => request(to, { ...options, agent: false }, done);
    const spy = jest.spyOn(http, 'request').mockImplementation(patched as never);

    const sending = send({ url: urlAt('patched.localhost') }).finally(() => spy.mockRestore());

    await expect(sending).rejects.toMatchObject({
      code: 'PERMANENT',
      message: expect.stringContaining('allowPrivate'),
    });
    expect(received).toEqual([]);
  });

  test('refuses to bypass a proxy, which `allowPrivate` uses', async () => {
    const asked: unknown[] = [];
    const proxy = http.createServer((request, response) => response.writeHead(502).end(void asked.push(request.url)));
    proxy.on('connect', (request, socket) =>
      socket.end('HTTP/1.1 502 Bad Gateway\r\n\r\n', () => asked.push(request.url)),
    );
    await once(proxy.listen(0, '127.0.0.1'), 'listening');
    const program = `
      const { sendWebhook } = await import('./src/transports/webhook/index.ts');
      for (const allowPrivate of [false, true]) {
        await sendWebhook({ url: '${url}', secret: '${secret}', id: 'a', body: '', allowPrivate }).catch(e => console.log(e.code, e.message));
      }`;
    const env = { NODE_USE_ENV_PROXY: '1', HTTP_PROXY: `http://127.0.0.1:${(proxy.address() as AddressInfo).port}` };

    const { stdout } = await promisify(execFile)(process.execPath, ['-e', program], { env }).finally(() =>
      proxy.close(),
    );

    expect(stdout).toMatch(/^PERMANENT .* through `EnvHttpProxyAgent`/);
    expect([asked.length, connections]).toEqual([1, 0]);
  });

  // These addresses are only classified. No test may connect to one.
  test.each(
    `0.0.0.0 10.1.2.3 100.64.0.1 127.9.9.9 168.63.129.16 169.254.0.1 172.31.255.255 192.0.0.8 192.168.1.1 198.19.0.1 224.0.0.1
    255.255.255.255 :: ::1 ::10.0.0.1 ::ffff:10.0.0.1 ::ffff:a9fe:1 ::ffff:0:a00:1 64:ff9b::a00:1 64:ff9b:1::1 100::1 2001::1
    2001:db8::1 2002:a00:1:: fd00::1 fe80::1 fe80::1%eth0 fec0::1 ff02::1 nonsense`.split(/\s+/),
  )('classifies %s as not public', address => {
    expect(isPublicAddress(address)).toBe(false);
  });

  test.each(
    '1.1.1.1 100.128.0.1 172.32.0.1 223.255.255.1 ::ffff:1.1.1.1 64:ff9b::101:101 2001:4860::1 2a00::1'.split(' '),
  )('classifies %s as public', address => {
    expect(isPublicAddress(address)).toBe(true);
  });
});

describe.each([false, true])('with `allowPrivate: %s`', isAllowed => {
  beforeEach(() => {
    allowPrivate = isAllowed;
    if (!isAllowed) treatServerAsPublic();
  });

  test('a webhook arrives unchanged, with a signature that receivers can verify', async () => {
    await send({ headers: { 'x-shop': 'one' } });

    const [{ headers, body }] = received as [Received];
    expect(headers).toMatchObject({
      'webhook-id': 'order-1:hook',
      'content-type': 'application/json',
      'x-shop': 'one',
    });
    expect(headers).toMatchObject({ 'user-agent': 'node', 'content-length': '14' });
    expect(new Verifier(secret).verify(body, headers)).toEqual({ order: 'ü' });
    expect(() => new Verifier(secret).verify(`${body} `, headers)).toThrow();
  });

  test.each([
    [410, {}, { code: 'PERMANENT' }],
    [429, { 'retry-after': '120' }, { code: 'RETRY_AFTER', name: 'RetryAfterError' }],
    [503, { 'retry-after': 'Fri, 01 Jan 2100 00:00:00 GMT' }, { code: 'RETRY_AFTER', after: new Date('2100-01-01') }],
    [403, { 'retry-after': '60' }, { code: 'RETRY_AFTER', after: 60_000 }],
    [429, { 'retry-after': '9'.repeat(30) }, { code: 'RETRY_AFTER' }],
    [503, {}, { name: 'Error' }],
    [429, { 'retry-after': 'soon' }, { name: 'Error' }],
    [500, {}, { name: 'Error', message: 'The receiver of the webhook answered 500: sorry' }],
    [302, { location: '/moved' }, { name: 'Error' }],
  ])('a response of %i with %p maps to the matching handler error', async (status, headers, expected) => {
    answering(status, headers, 'sorry');

    await expect(send()).rejects.toMatchObject(expected);
    expect(received).toHaveLength(1);
  });

  test('only the beginning of an endless response is read', async () => {
    answer = response => {
      response.writeHead(500);
      const more = () => void response.write('x'.repeat(10_000), error => error ?? more());
      more();
    };

    await expect(send()).rejects.toMatchObject({ message: expect.stringMatching(/^.{1,600}$/) });
  });

  test.each([
    [{ url: 'ftp://127.0.0.1/' }, 'url'],
    [{ url: '/hook' }, 'url'],
    [{ secret: 'hunter2' }, 'secret'],
    [{ url: 'htps://shop:hunter2@127.0.0.1/' }, 'url'],
    [{ secret: [] }, 'secret'],
    [{ secret: [secret, 'hunter2'] }, 'secret'],
    [{ secrets: 'hunter2' }, 'secrets'],
    [{ headers: { authorization: 'hunter2\nx' } }, 'headers'],
    [{ id: '' }, 'id'],
    [{ body: { event: 'paid' } }, 'body'],
    [{ timeout: 0 }, 'timeout'],
    [{ allowPrivate: 'false' }, 'allowPrivate'],
    [{ retries: 3 }, 'retries'],
  ])('%p is rejected before anything is sent', async (given, option) => {
    const error: Error = await send(given as never).then(
      () => new Error('sent'),
      (refused: Error) => refused,
    );

    expect(error).toMatchObject({ code: 'INVALID_OPTION', option });
    expect(inspect(error)).not.toContain('hunter2');
    expect(received).toEqual([]);
  });

  test('a job retries a webhook with the same id until the receiver accepts it', async () => {
    let tries = 0;
    answer = response => response.writeHead(++tries < 3 ? 500 : 204).end();
    const hook = defineJob<{ order: string }>()({ name: 'hook', retry: { base: 1, cap: 1 } });
    const jobs = new MemoryJobs({ logger: new Log() });
    const executor = jobs.executor({
      handlers: [jobs.handler(hook, job => send({ id: job.id, body: job.payloadText, signal: job.signal }))],
      pollInterval: 10,
    });
    await jobs.submit(hook.create({ order: 'order-1' }, { id: 'order-1:hook' }));
    await executor.start();
    await jobs.scope('').wait('order-1:hook', { timeout: '10s' });
    await executor.stop();

    expect(received.map(({ headers }) => headers['webhook-id'])).toEqual(Array(3).fill('order-1:hook'));
  });

  test('during a key rotation, either secret verifies it', async () => {
    const next = `whsec_${Buffer.alloc(32, 7).toString('base64')}`;
    await send({ secret: [next, secret] });

    const [{ headers, body }] = received as [Received];
    for (const each of [next, secret]) expect(new Verifier(each).verify(body, headers)).toEqual({ order: 'ü' });
  });

  test.each(['two\r\nlines', 'заказ 1', 'x'.repeat(256)])(
    'an id that no header can hold is sent as its hash (%#)',
    async id => {
      await send({ id });
      await send({ id });

      const [{ headers, body }, again] = received as [Received, Received];
      expect(headers['webhook-id']).toMatch(/^msg_[0-9a-f]{64}$/);
      expect(again.headers['webhook-id']).toBe(headers['webhook-id']);
      expect(new Verifier(secret).verify(body, headers)).toEqual({ order: 'ü' });
    },
  );

  test('headers replace the default in any case, but not the signature headers', async () => {
    await send({ headers: { 'Content-Type': 'text/plain', 'Webhook-Id': 'other' } });

    expect(received[0]!.headers).toMatchObject({ 'content-type': 'text/plain', 'webhook-id': 'order-1:hook' });
  });

  test('credentials are sent, and are in no error even if the receiver quotes them', async () => {
    const basic = Buffer.from('shop:p@ss%word').toString('base64');
    answer = response => {
      const { url, headers } = response.req;
      response.writeHead(404).end(`Cannot POST ${url} ${headers.authorization} ${String(headers['x-key'])} p@ss%word`);
    };
    const given = {
      url: `${url.replace('//', '//shop:p%40ss%word@')}/path-token?key=query-token`,
      headers: { 'x-key': 'header-token' },
    };
    const error = inspect(await send(given).catch((refused: unknown) => refused));

    expect(received[0]!.headers.authorization).toBe(`Basic ${basic}`);
    expect(error).toContain('404: Cannot POST');
    for (const credential of [basic, '-token', 'ss%word']) expect(error).not.toContain(credential);
  });

  test('credentials are in no error if they are quoted in an encoded form, or beside a very long value', async () => {
    const token = 'first-half/second-half=';
    answering(401, {}, `${encodeURIComponent(token)} ${token.replace('/', '\\/')}`);

    await expect(send({ headers: { 'x-key': token } })).rejects.toThrow(/401: \[redacted\] \[redacted\]$/);
    const error = await send({ url: `${url}?data=${'x'.repeat(40_000)}` }).catch((refused: unknown) => refused);
    expect(inspect(error)).not.toContain(secret.slice('whsec_'.length, -2));
    expect(error).not.toBeInstanceOf(SyntaxError);
  });

  test('a request without a response is aborted after the timeout, or when the signal is aborted', async () => {
    answer = () => {};
    await expect(send({ timeout: 20 })).rejects.toThrow('did not respond within 20 ms');

    const attempt = new AbortController();
    answer = () => attempt.abort(new Error('cancelled'));
    await expect(send({ signal: attempt.signal })).rejects.toThrow('cancelled');
    server.closeAllConnections();
  });

  test.each([
    ['0', 60_000],
    ['86400', 86_400_000],
    ['Thu, 01 Jan 2015 00:00:00 GMT', 60_000],
    ['Fri, 01 Jan 2100 00:10:00 GMT', 600_000],
  ])('Retry-After: %s can lengthen the backoff but not shorten it', async (retryAfter, delayMs) => {
    answering(503, { 'retry-after': retryAfter, connection: 'close' });
    const clock = { now: () => Date.UTC(2100, 0, 1) * 1000 };
    const hook = defineJob()({ name: 'hook', retry: { base: '1m', jitter: 0 } });
    const jobs = new MemoryJobs({ clock, logger: new Log() });
    const executor = jobs.executor({ handlers: [jobs.handler(hook, () => send())] });
    await jobs.submit(hook.create({}, { id: 'hook' }));
    await executor.start();
    await until(async () => (await jobs.get('hook'))!.failureCount > 0);
    await executor.stop();

    expect(await jobs.get('hook')).toMatchObject({
      state: 'queued',
      nextRunAt: new Date(clock.now() / 1000 + delayMs),
    });
  });

  test('a response that switches the protocol is an error', async () => {
    answering(101, { connection: 'upgrade', upgrade: 'other' });

    await expect(send()).rejects.toThrow('The request of the webhook failed');
  });

  test('a response that stalls in its body ends at the timeout, or at once if it reports success', async () => {
    answer = response => void response.writeHead(500).write('half');
    await expect(send({ timeout: 500 })).rejects.toThrow(/answered 500$|within 500 ms/);

    const closed = Promise.withResolvers();
    answer = response =>
      void response
        .on('close', closed.resolve as () => void)
        .writeHead(200)
        .write('half');
    await send();
    await closed.promise;
  });
});
