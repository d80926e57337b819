import { afterAll, beforeAll, beforeEach, expect, test } from '@jest/globals';
import { once } from 'node:events';
import http from 'node:http';
import type { AddressInfo } from 'node:net';
import { inspect } from 'node:util';
import { Webhook as Verifier } from 'standardwebhooks';
import { defineJob } from '../../src/index.ts';
import { MemoryJobs } from '../../src/memory/index.ts';
import { Log } from '../executor/support/log.ts';
import { until } from '../support/until.ts';
import { sendWebhook, type Webhook } from '../../src/transports/webhook/index.ts';

const secret = `whsec_${Buffer.from('a secret of twenty-four b').toString('base64')}`;

interface Received {
  readonly headers: Record<string, string>;
  readonly body: string;
}

let server: http.Server;
let url: string;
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
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/hook`;
});
beforeEach(() => {
  received = [];
  answer = response => response.end('thanks');
});
afterAll(() => void server.close());

const send = (given: Partial<Webhook> = {}) =>
  sendWebhook({ url, secret, id: 'order-1:hook', body: '{"order":"ü"}', ...given });
const answering = (status: number, headers: http.OutgoingHttpHeaders = {}, body = '') => {
  answer = response => response.writeHead(status, headers).end(body);
};

test('a webhook arrives unchanged, with a signature that receivers can verify', async () => {
  await send({ headers: { 'x-shop': 'one' } });

  const [{ headers, body }] = received as [Received];
  expect(headers).toMatchObject({ 'webhook-id': 'order-1:hook', 'content-type': 'application/json', 'x-shop': 'one' });
  expect(new Verifier(secret).verify(body, headers)).toEqual({ order: 'ü' });
  expect(() => new Verifier(secret).verify(`${body} `, headers)).toThrow();
});

test.each([
  [410, {}, { code: 'PERMANENT' }],
  [429, { 'retry-after': '120' }, { code: 'RETRY_AFTER', name: 'RetryAfterError' }],
  [503, { 'retry-after': 'Fri, 01 Jan 2100 00:00:00 GMT' }, { code: 'RETRY_AFTER', after: new Date('2100-01-01') }],
  [503, {}, { name: 'Error' }],
  [429, { 'retry-after': 'soon' }, { name: 'Error' }],
  [500, {}, { name: 'Error', message: 'The receiver of the webhook answered 500: sorry' }],
  [302, { location: 'http://127.0.0.1:1/' }, { name: 'Error' }],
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
    handlers: [
      jobs.handler(hook, job => sendWebhook({ url, secret, id: job.id, body: job.payloadText, signal: job.signal })),
    ],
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

  expect(await jobs.get('hook')).toMatchObject({ state: 'queued', nextRunAt: new Date(clock.now() / 1000 + delayMs) });
});
