import { beforeEach, expect, test } from '@jest/globals';
import { commands } from '../../src/cli/commands/index.ts';
import { pageRules } from '../../src/dashboard/access/access.ts';
import type { DashboardAccess, DashboardOptions } from '../../src/dashboard/index.ts';
import { Operator } from '../cli/support/operator.ts';
import { useJobs } from '../support/builders.ts';
import { Crawler, type Visit } from './support/crawler.ts';
import { consumer, definitions, marker, messageIds, plant, secret } from './support/planted.ts';
import { everything, textOf, Visitor } from './support/visitor.ts';

const on = useJobs('sqlite');
const execute = <T>(statement: string) => on.orm.em.fork().execute(statement) as Promise<T[]>;
const reader: DashboardAccess = { ...everything, maySignal: true, mayRunAgain: true, mayReadMessages: true };
const restricted: DashboardAccess = { ...reader, mayReadPayloads: false, mayReadMessages: false };
const timeoutMs = 120_000;

beforeEach(async () => {
  for (const table of await tables()) await execute(`delete from ${table}`);
  await plant(on);
});

test('every column that holds a text of the application has the marker', async () => {
  const unmarked: string[] = [];
  for (const table of (await tables()).filter(name => name !== 'durable_executor')) {
    for (const { name, type } of await execute<{ name: string; type: string }>(`pragma table_info('${table}')`)) {
      if (!/text|char/i.test(type) || withoutUsersText.test(name)) continue;
      const marked = await execute(`select 1 from ${table} where ${name} like '%${marker}%'`);
      if (marked.length === 0) unmarked.push(`${table}.${name}`);
    }
  }

  expect(unmarked).toEqual([]);
});

test.each<[string, DashboardAccess, Partial<DashboardOptions>]>([
  ['a user who may read neither payloads nor messages', restricted, {}],
  ['such a user of one scope', { ...restricted, scopes: [''] }, {}],
  ["anyone if `redact` is 'all'", reader, { redact: 'all' }],
])(
  'no page or action shows a planted text to %s',
  async (_, access, options) => {
    const visits = await crawl(access, options);

    expect(wordsIn(visits, marker)).toEqual([]);
    expect(wordsIn(visits, secret)).toEqual([]);
    expect(visits.some(({ answer }) => answer.text.includes('PermanentError'))).toBe(true);
  },
  timeoutMs,
);

test.each<[string, Partial<DashboardOptions>]>([
  ['the default rule', {}],
  ['a rule of the application', { redact: path => path.endsWith('/email') }],
])(
  'with %s, no page or action shows a masked value to a user who may read everything',
  async (_, options) => {
    const visits = await crawl(reader, options);

    expect(wordsIn(visits, secret)).toEqual([]);
    expect(new Set(visits.map(({ query }) => query.page ?? 'overview'))).toEqual(new Set(Object.keys(pageRules)));
    const shown = visits.map(({ answer }) => answer.text).join();
    for (const place of ['payload', 'error', 'progress', 'log', 'result', 'step', 'subject', 'content', 'letter']) {
      expect(shown.includes(marker + place) ? place : null).toBe(place);
    }
  },
  timeoutMs,
);

test(
  'a search or filter tells a restricted user nothing about a planted text',
  async () => {
    const visitor = new Visitor(on);
    const stored = await execute<{ subject: string }>(`select subject from durable_job where id = 'failed'`);
    const guesses = [marker, `${marker}error`, `${marker}limit`, `${marker}keydead`, secret, stored[0]!.subject];
    const pages: Array<Record<string, string>> = [
      { page: 'jobs' },
      { page: 'jobs', state: 'failed' },
      { page: 'failed' },
      { page: 'bulk', do: 'bulk-retry', state: 'failed', until: '2031-01-01T00:00:00.000Z' },
      { page: 'messages', view: 'received' },
      { page: 'messages', view: 'review' },
      { page: 'bulk-messages', do: 'replay-all-dead-letters' },
      { page: 'audit' },
      { page: 'limits' },
    ];

    expect((await visitor.get({ page: 'jobs', text: 'failed' }, restricted)).status).toBeLessThan(400);
    for (const page of pages) {
      for (const field of ['text', 'subject', 'key', 'find', 'target', 'metadata']) {
        for (const guess of guesses) {
          const answerTo = async (word: string, name: string) => {
            const value = field === 'metadata' ? `${name}=${word}` : word;
            const { status, text } = await visitor.get({ ...page, [field]: value }, restricted);
            return { ...page, field, status, text: textOf(text).replaceAll(/z[qx]/g, '') };
          };

          expect(await answerTo(guess, `${marker}name`)).toEqual(
            await answerTo(guess.replaceAll('zq', 'zx'), 'zxmarkname'),
          );
        }
      }
    }
  },
  timeoutMs,
);

test(
  'no command prints a masked value',
  async () => {
    const ids = (await execute<{ id: string }>('select id from durable_job')).map(({ id }) => id);
    const lines = [
      ...['status', 'list', 'queues', 'limits', 'recurring', 'messages', 'doctor'].map(name => [name]),
      ...['pending', 'sent', 'review'].map(state => ['messages', '--state', state]),
      ...[marker, 'failed', 'dead'].map(text => ['find', text]),
      ...ids.map(id => ['show', id]),
      ...messageIds.map(id => ['messages', 'show', id]),
      ['limits', 'show', `${marker}limit`],
      ['tail', '--since', '1h'],
      ...['retry', 'cancel', 'mark-succeeded', 'purge', 'run-now'].map(name => [name, '--text', marker]),
      ...['retry', 'cancel', 'mark-succeeded', 'purge'].map(name => [name, 'edited']),
      ['retry', '--attempts', 'new', '--text', marker],
      ['run-again', 'succeeded'],
      ['reschedule', 'queued', '--at', '1h'],
      ['signal', 'flow-waiting', 'approved', 'true'],
      ['cancel-workflow', 'flow-batch'],
      ...['pause', 'resume', 'run', 'remove'].map(verb => ['recurring', verb, 'nightly']),
      ...['pause', 'resume', 'clear'].map(verb => ['limits', verb, `${marker}limit`]),
      ...['resend', 'discard'].map(verb => ['messages', verb, '--name', 'login.seen']),
      ...['replay', 'discard'].map(verb => ['messages', verb, '--consumer', consumer]),
    ];
    const withoutJobs = ['pause', 'resume', 'limit', 'limits set', 'dashboard'];
    const isTyped = (name: string) => lines.some(line => `${line.join(' ')} `.startsWith(`${name} `));
    expect(commands.map(({ name }) => name).filter(name => !isTyped(name))).toEqual(withoutJobs);

    const printed: string[] = [];
    const type = async (line: readonly string[], columns?: number) => {
      const interrupt = new AbortController();
      const place = { answers: [], interrupted: interrupt.signal, onWait: () => interrupt.abort() };
      const operator = new Operator(on, { ...place, database: { isLocal: false }, ...(columns && { columns }) });
      const { out, err } = await operator.types(...line);
      printed.push(...matchesOf(out + err, secret).map(word => `${line.join(' ')}: ${word}`));
      return out + err;
    };

    // Each change is first declined at its preview, so that every preview has rows.
    let all = '';
    for (const line of lines) all += (await type(line)) + (await type(line, 100)) + (await type([...line, '--json']));
    for (const line of lines) all += await type([...line, '--json', '--yes']);

    expect([...new Set(printed)]).toEqual([]);
    for (const place of ['payload', 'error', 'progress', 'log', 'result', 'step', 'subject', 'content', 'letter']) {
      expect(all.includes(marker + place) ? place : null).toBe(place);
    }
  },
  timeoutMs,
);

/** Columns with ids, names and actors, which every user may see, or with values that only the library writes. */
const withoutUsersText = new RegExp(
  '^(id|.*_id|copy_of|scope|name|version|.*queue|consumer|source|destination|host|actor|changed_by|.*_hash|.*_sha256|.*token|' +
    'state|kind|action|answer|failure_reason|stop_code|on_interrupt|retry_policy|keep|numbers|trace_parent|cron|time_zone|missed|overlap)$',
);

async function tables(): Promise<string[]> {
  const rows = await execute<{ name: string }>(
    `select name from sqlite_master where type = 'table' and name like 'durable_%'`,
  );
  return rows.map(({ name }) => name);
}

async function crawl(access: DashboardAccess, options: Partial<DashboardOptions>): Promise<Visit[]> {
  const crawler = new Crawler(new Visitor(on, { definitions, ...options }), access);
  // No link leads to a search.
  await crawler.followLinks(
    { page: 'jobs' },
    { page: 'jobs', text: 'failed' },
    { page: 'jobs', text: 'dead' },
    { page: 'jobs', text: 'with' },
  );
  await crawler.submitForms();

  expect(crawler.visits.filter(({ answer }) => answer.status >= 500).map(({ query }) => query)).toEqual([]);
  return crawler.visits;
}

/** Where a word occurs in the pages and their redirects, also within a cursor or a group's id. */
function wordsIn(visits: readonly Visit[], start: string): string[] {
  const found = visits.flatMap(({ query, action, answer: { text, headers } }) => {
    const whole = `${text} ${headers.get('location')}`;
    const decoded = (whole.match(/[\w-]{24,}/g) ?? []).map(token => Buffer.from(token, 'base64url').toString('latin1'));
    return matchesOf([whole, ...decoded].join(' '), start).map(
      word => `${action ?? query.page ?? 'overview'}: ${word}`,
    );
  });

  return [...new Set(found)];
}

/** Each word that has the start, with the marked word before it. */
function matchesOf(text: string, start: string): string[] {
  return text.match(new RegExp(`(?:${marker}\\w*(?: with |-))?${start}\\w*`, 'g')) ?? [];
}
