import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { once } from 'node:events';
import {
  createServer,
  request as httpRequest,
  type IncomingMessage,
  type Server,
  type ServerResponse,
} from 'node:http';
import type { AddressInfo } from 'node:net';
import { createDashboard, type DashboardAccess } from '../../src/dashboard/index.ts';
import { aSubmission, useJobs } from '../support/builders.ts';
import { failJob } from './support/failed-job.ts';
import { everything } from './support/visitor.ts';

type Incoming = IncomingMessage & { body?: unknown };

const on = useJobs('sqlite');
let server: Server;
let before: (request: Incoming, response: ServerResponse) => Promise<void>;
let access: DashboardAccess | null;

beforeEach(async () => {
  [before, access] = [async () => {}, everything];
  const logger = { info: () => {}, warn: () => {}, error: () => {} };
  const dashboard = createDashboard({ jobs: on.jobs, clock: on.clock, logger });
  server = createServer((request, response) => {
    void before(request, response).then(() => dashboard.node(request, response, access));
  });
  await new Promise<void>(resolve => void server.listen(0, '127.0.0.1', resolve));
});
afterEach(() => new Promise(resolve => void server.close(resolve)));

const address = (query: string) => `http://127.0.0.1:${(server.address() as AddressInfo).port}/any/path${query}`;
const send = (query: string, form: Record<string, string>) =>
  fetch(address(query), {
    method: 'POST',
    redirect: 'manual',
    headers: { 'sec-fetch-site': 'same-origin', connection: 'close' },
    body: new URLSearchParams({ request: crypto.randomUUID(), ...form }),
  });

describe('a Node server', () => {
  const form = { action: 'retry', note: 'ä & b' };
  const bodies: ReadonlyArray<readonly [string, (request: Incoming) => Promise<void>]> = [
    ['that leaves the body alone', async () => {}],
    [
      'whose parser made an object of it',
      async request => void (request.body = Object.fromEntries(new URLSearchParams(await textOf(request)))),
    ],
    ['whose parser made text of it', async request => void (request.body = await textOf(request))],
    ['whose parser made bytes of it', async request => void (request.body = Buffer.from(await textOf(request)))],
    ['whose parser passed by, and left an empty object', async request => void (request.body = {})],
  ];

  test.each(bodies)('%s responds to a form', async (_, parse) => {
    await failJob(on, aSubmission({ id: 'a%2F?&=b' }));
    before = parse;

    const { status, headers } = await send(`?page=job&scope=&id=${encodeURIComponent('a%2F?&=b')}`, form);

    expect([status, headers.get('location')]).toEqual([303, expect.stringContaining('&id=a%252F%3F%26%3Db&told=')]);
    expect(await on.jobs.get('a%2F?&=b')).toMatchObject({ state: 'queued' });
  });

  test('rejects a form above 4 MB without waiting for its end', async () => {
    await failJob(on, aSubmission({ id: 'order-1' }));
    const request = httpRequest(address('?page=job&scope=&id=order-1'), {
      method: 'POST',
      headers: { 'sec-fetch-site': 'same-origin' },
    });

    request.write('action=retry&note='.padEnd(4_000_001, 'x'));
    const [response] = (await once(request, 'response')) as [IncomingMessage];

    expect(response.statusCode).toBe(400);
    expect(await textOf(response)).toContain('The form is too large: the limit is 4 MB.');
    expect(await on.jobs.get('order-1')).toMatchObject({ state: 'failed' });
    request.destroy();
  });

  test('responds to every error', async () => {
    before = async (_, response) => void response.writeHead(200);
    expect((await fetch(address(''), { headers: { connection: 'close' } })).status).toBe(200);
  });

  test('responds with 403 when access is null', async () => {
    access = null;

    expect((await fetch(address(''), { headers: { connection: 'close' } })).status).toBe(403);
  });
});

async function textOf(request: IncomingMessage): Promise<string> {
  const parts: Buffer[] = [];
  for await (const part of request) parts.push(part as Buffer);
  return Buffer.concat(parts).toString();
}
