import { expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import http from 'node:http';
import { aSubmission, useJobs } from '../support/builders.ts';
import { Operator } from './support/operator.ts';

const on = useJobs('sqlite');

interface Got {
  readonly status: number;
  readonly text: string;
}

/** Sends a request like a browser, optionally with a custom `Host` header. */
function request(url: string, headers: Readonly<Record<string, string>> = {}, body?: string): Promise<Got> {
  return new Promise((resolve, reject) => {
    const sent = http.request(url, { method: body === undefined ? 'GET' : 'POST', headers }, answer => {
      let text = '';
      answer.setEncoding('utf8').on('data', (part: string) => (text += part));
      answer.on('end', () => resolve({ status: answer.statusCode!, text }));
    });
    sent.on('error', reject).end(body);
  });
}

/** Opens the dashboard, visits it, and presses Ctrl+C. */
async function visit(place: object, options: readonly string[], work: (url: string) => Promise<void>): Promise<void> {
  const ended = new AbortController();
  let opened: (url: string) => void;
  const url = new Promise<string>(resolve => (opened = resolve));
  const onWrite = (text: string) => text.startsWith('{') && opened((JSON.parse(text) as { url: string }).url);
  const typing = new Operator(on, { ...place, interrupted: ended.signal, onWrite }).types(
    'dashboard',
    '--json',
    '--port',
    '0',
    ...options,
  );

  try {
    await work(await url);
  } finally {
    ended.abort();
  }
  expect(await typing).toMatchObject({ code: 0, err: '' });
}

const form = { 'content-type': 'application/x-www-form-urlencoded', 'sec-fetch-site': 'same-origin' };

test('the dashboard is served only at its secret path and under its own host name', async () => {
  await on.jobs.submit(aSubmission({ id: 'a-job' }));

  await visit({}, [], async url => {
    expect(url).toMatch(/^http:\/\/127\.0\.0\.1:\d+\/[\w-]{24}\/$/);
    expect(await request(`${url}?page=jobs`)).toMatchObject({ status: 200, text: expect.stringContaining('a-job') });
    expect(await request(new URL('/', url).href)).toEqual({ status: 404, text: '' });
    expect(await request(`${url}more`)).toMatchObject({ status: 404 });
    expect(await request(url, { host: 'evil.example.org' })).toEqual({ status: 404, text: '' });
  });
});

test.each([
  [['--act'], 403],
  [['--run-again'], 403],
  [['--act', '--run-again'], 303],
])('with %j, "Run again" on a shared database gets the status %d', async (options, status) => {
  await visit({ host: 'laptop' }, options, async url => {
    expect(await request(`${url}?page=job&id=a`, form, `action=run-again&request=${randomUUID()}`)).toMatchObject({
      status,
    });
  });
});

test.each([
  [['--act', '--signals', '--run-again'], false],
  [['--read-messages'], true],
])("with %j, a message's content is shown: %s", async (options, isShown) => {
  const message = { id: 'paid', name: 'order.paid', version: '1', content: 'green tea' };
  await on.orm.em.fork().transactional(em => on.jobs.outbox.add(em, message));

  await visit({}, options, async url => {
    expect((await request(`${url}?page=message&id=paid`)).text.includes('green tea')).toBe(isShown);
  });
});

test('the dashboard changes jobs in a local database, and in a shared one only with --act', async () => {
  const pause = 'action=pause-queue&queue=mail&request=1';
  const isPaused = async () => (await on.jobs.queues.list()).some(({ isPaused }) => isPaused);

  await visit({ host: 'laptop' }, [], async url => {
    expect((await request(`${url}?page=queues`, form, pause)).status).toBe(403);
  });
  expect(await isPaused()).toBe(false);
  await visit({ host: 'laptop' }, ['--act'], async url => {
    expect((await request(`${url}?page=queues`, form, pause)).status).toBe(303);
  });
  expect(await isPaused()).toBe(true);
});
