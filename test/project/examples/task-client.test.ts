import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { once } from 'node:events';
import { createServer, type OutgoingHttpHeaders } from 'node:http';
import type { AddressInfo } from 'node:net';
import { TaskClient } from '../../../examples/task-outbox/client.ts';
import { PermanentError, RetryAfterError } from '../../../src/index.ts';

let answer: { readonly status: number; readonly headers?: OutgoingHttpHeaders; readonly body?: string };
const requests: string[] = [];
const platform = createServer((request, response) => {
  requests.push(request.url!);
  response.writeHead(answer.status, answer.headers).end(answer.body);
});
let client: TaskClient;

beforeAll(async () => {
  await once(platform.listen(0, '127.0.0.1'), 'listening');
  client = new TaskClient(`http://127.0.0.1:${(platform.address() as AddressInfo).port}`);
});
afterAll(() => {
  platform.close();
  platform.closeAllConnections();
});

test.each([400, 401, 403, 404, 409, 422])('%d needs an operator', async status => {
  answer = { status };
  await expect(client.submit('key', '{}')).rejects.toBeInstanceOf(PermanentError);
});

test.each([408, 429, 500, 502, 503])('after %d the submission is retried', async status => {
  answer = { status };
  const error: unknown = await client.submit('key', '{}').catch((error: unknown) => error);

  expect(error).toBeInstanceOf(Error);
  expect(error).not.toBeInstanceOf(PermanentError);
  expect(error).not.toBeInstanceOf(RetryAfterError);
});

test("a busy platform's Retry-After is read as seconds or as a date", async () => {
  answer = { status: 429, headers: { 'retry-after': '90' } };
  await expect(client.submit('key', '{}')).rejects.toMatchObject({ code: 'RETRY_AFTER', after: 90_000 });

  answer = { status: 429, headers: { 'retry-after': new Date(Date.now() + 90_000).toUTCString() } };
  await expect(client.submit('key', '{}')).rejects.toBeInstanceOf(RetryAfterError);
});

test.each([
  ['the task of another key', { id: 'task-1', key: 'other', result: null }],
  ['no task', { key: 'key' }],
])('%s needs an operator', async (_, body) => {
  answer = { status: 200, body: JSON.stringify(body) };
  await expect(client.submit('key', '{}')).rejects.toBeInstanceOf(PermanentError);
});

test('a redirect is never followed', async () => {
  answer = { status: 307, headers: { location: '/elsewhere' } };
  await expect(client.submit('key', '{}')).rejects.toBeInstanceOf(PermanentError);

  expect(requests).not.toContain('/elsewhere');
});
