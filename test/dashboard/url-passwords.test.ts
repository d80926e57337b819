import { describe, expect, test } from '@jest/globals';
import { withField } from '../../src/core/job/submission.ts';
import { shortened } from '../../src/core/basics/text.ts';
import { redacted, withoutSecrets } from '../../src/core/redaction/secrets.ts';
import { restored } from '../../src/admin/operator/shown/edit-payload.ts';
import { defineJob, type JobDetails } from '../../src/index.ts';
import { Operator } from '../cli/support/operator.ts';
import { sendMail, useJobs } from '../support/builders.ts';
import { forSeeds } from '../support/property.ts';
import { failJob } from './support/failed-job.ts';
import { idsIn } from './support/listed.ts';
import { textOf, Visitor } from './support/visitor.ts';

const masked = (text: string, hidden?: Iterable<string>) => withoutSecrets(text, { redact: 'secrets' }, hidden);
const payloadOf = (json: string) => redacted(json, 'secrets', {} as JobDetails);

describe('in a text', () => {
  const passwords = ['hunter2', '1234', 'p@ss/w:rd', 'p%40ss', '2024#x', 'a?b=c', `a"b'c\\`, '/ü(,;)', 'two words'];

  test.each([
    'postgres://app:*@db/shop',
    'redis://:*@cache:6379',
    'smtp://ann@example.org:*@[::1]:25 refused bob@example.org',
    'mongodb+srv://app:*@a:1,b:2/shop?appName=a@b',
    'nats://a:*@one:4222,nats://b:*@two:4222',
    'ftp://app:*@example.org/@scope/name',
    String.raw`{"url":"amqp:\/\/app:*@mq","to":"ann@example.org"}`,
  ])('only the password of %s is masked', text => {
    for (const password of passwords) {
      expect(masked(text.replaceAll('*', password))).toBe(text.replaceAll('*', '‹hidden›'));
    }
  });

  test.each([
    'https://example.org:8443/@ann',
    'https://example.org/a:b@c',
    'http://localhost:3000?to=ann@example.org',
    'http://localhost:3000#ann@example.org',
    'http://[::1]:80/a@b',
    'http://db:undefined/a@b',
    'http://db:80, says ann@example.org',
    'http://db: no ann@example.org',
    'ssh://git@example.org:22/shop@v1',
    'mongodb://a:1,b:2/shop?appName=a@b',
    'sqlserver://db:1433;user=app@db',
    'postgres://app:@db',
    '<p>https://example.org<br>Email:ann@example.org</p>',
    'https://example.org/password?next=password',
    'file://C:/node_modules/@scope',
    '{"url":"http://db:80","to":"ann@example.org"}',
    'http://localhost:\u001b[1m5173\u001b[0m/@vite',
  ])('%j has no password', text => {
    expect(masked(text)).toBe(text);
  });

  test('a password stays masked wherever the text is cut', () => {
    const url = 'postgres://app:QXZ/JQX@ZJ@db/shop';
    for (let offset = 0; offset < url.length; offset++) {
      const text = `${'.'.repeat(184 - offset)}${url} ${'.'.repeat(99)} ${url}${'.'.repeat(30 + offset)}`;
      const start = text.slice(0, 185);
      for (const cut of [shortened(text, 250), start, `${start}…`, `${start}\n    at x`]) {
        expect(masked(cut)).not.toMatch(/[QXZJ]/);
      }
    }
  });

  test.each(['password\u001b[0m: hunter2', '\u001b[1mpassword\u001b[22m: \u001b[1;32m"hunter2"\u001b[39m'])(
    'a color code does not separate a key from its value: %j',
    text => {
      expect(masked(text)).toBe('password: ‹hidden›');
      expect(masked(JSON.stringify(text))).toBe('"password: ‹hidden›"');
    },
  );

  test("the password of a payload's URL is masked where it stands alone, and doesn't hide a key", () => {
    const { hidden } = payloadOf('["amqp://a:p%40ss@mq","amqp://a:password@mq"]');

    expect(masked('p@ss refused, password=other', hidden.values())).toBe('‹hidden› refused, ‹hidden›=‹hidden›');
  });

  test.each(['://a:', '@a.', '@', '\\', ':', 'a ', ' … ', '\u001b[1'])('a megabyte of %j can be masked', piece => {
    const text = `x://a:b${piece.repeat(1_000_000 / piece.length)}\nx://a:hunter2@db/`;

    expect(masked(text).slice(-18)).toBe('x://a:‹hidden›@db/');
  });
});

describe('in a payload', () => {
  const json = '{"url":"postgres://app:hunter2@db/shop"}';

  test('a URL is shown around its password, but an edit cannot send its password to another host', () => {
    expect(payloadOf(json).text).toBe('{"url":"postgres://app:‹hidden /url›@db/shop"}');
    expect(restored(payloadOf(json).text, json, payloadOf)).toBe(json);
    expect(() => restored('{"url":"postgres://app:‹hidden /url›@other/shop"}', json, payloadOf)).toThrow(
      'enter a new value',
    );
  });

  test.each([
    'jdbc:mysql://db:3306/shop?user=app&password=QXZJ&ssl=true',
    'sqlserver://db:1433;user=app;Password=QX@ZJ;ssl=true',
    'postgres://app:QX@db/shop?sslpassword=ZJ&ssl=true',
    'mysql://db?pwd=QXZJ&ssl=true',
  ])('the password parameter of %s is masked', url => {
    expect(payloadOf(JSON.stringify({ url })).text + masked(url)).not.toMatch(/[QXZJ]/);
  });

  test('an object with a password in a key is hidden whole', () => {
    expect(payloadOf('{"a":{"x://a:hunter2@db":{"token":1},"b":[2]},"c":3}').text).toBe('{"a":"‹hidden /a›","c":3}');
  });

  test('random passwords are masked and restored, however JSON spells them', () => {
    return forSeeds(300, random => {
      const password = () => random.array(1, 5, () => `Q${random.oneOf([...'@:/?#%&"\'\\$,;[é😀7'])}`).join('');
      const urls = () => random.array(1, 3, () => `é\nx://${random.oneOf(['', 'a'])}:${password()}Q@db/a`).join(' ');
      const plain = JSON.stringify(random.oneOf<unknown>([urls(), { 'a"/': [urls(), urls()] }]));
      const stored = random.oneOf([plain, plain.replaceAll('/', '\\/').replaceAll('é', '\\u00e9')]);
      const payload = payloadOf(stored);

      expect(JSON.stringify(JSON.parse(payload.text))).not.toContain('Q');
      expect(masked(JSON.stringify(stored))).not.toContain('Q');
      expect(restored(payload.text, stored, payloadOf)).toBe(stored);
    });
  });
});

describe('of a job', () => {
  const on = useJobs('sqlite');
  const visitor = new Visitor(on);
  const url = 'postgres://app:QXZJ@db/shop';
  const sync = defineJob<{ url: string }, { url: string }>()({ name: 'sync', result: true });

  test('no page or command shows the password', async () => {
    await failJob(on, sync.create({ url }, { id: 'failed' }), { error: `Error: cannot reach ${url}` });
    await on.jobs.submit(sync.create({ url: '' }, { id: 'done' }));
    const handler = on.jobs.handler(sync, job => (job.log(url), { url }));
    await on.jobs.executor({ lease: false, handlers: [handler] }).runUntilIdle();

    const outputs: string[] = [];
    for (const query of ['', 'page=failed', 'page=jobs&text=reach', 'page=job&id=failed', 'page=job&id=done']) {
      outputs.push((await visitor.get(Object.fromEntries(new URLSearchParams(query)))).text);
    }
    for (const command of ['show failed', 'show done', 'list --json', 'status --json']) {
      outputs.push((await new Operator(on).types(...command.split(' '))).out);
    }

    expect(outputs.filter(output => output.includes('QXZJ') || !output.includes('‹hidden'))).toEqual([]);
  });

  test("the password is masked in a job's other fields, and in its audit entries", async () => {
    await on.jobs.submit(
      withField(sync.create({ url }, { id: 'a', subject: url, metadata: { url } }), 'uniqueKey', url),
    );
    await on.jobs.cancel('a', { actor: 'ann', reason: url });
    await failJob(on, sync.create({ url }, { id: 'b', dedupe: { key: url } }));
    await on.jobs.markSucceeded('b', { actor: 'ann', resultRef: url });
    await on.jobs.submit(sendMail.create({}, { id: 'c' }));
    await on.jobs.executor({ lease: false, handlers: [on.jobs.handler(sendMail, () => url)] }).runUntilIdle();

    const outputs: string[] = [];
    for (const id of ['a', 'b', 'c']) outputs.push((await new Operator(on).types('show', id)).out);
    for (const query of ['page=audit', 'page=jobs&view=cancelled', 'page=job&id=a', 'page=job&id=b']) {
      outputs.push((await visitor.get(Object.fromEntries(new URLSearchParams(query)))).text);
    }

    expect(outputs.filter(output => output.includes('QXZJ') || !output.includes('‹hidden'))).toEqual([]);
  });

  test('--json masks the subject, keys and metadata too', async () => {
    const fields = { subject: 'password-reset:42', dedupe: { key: 'token:42' }, metadata: { cardId: '42', url } };
    await on.jobs.submit(sync.create({ url }, fields));

    expect(JSON.parse((await new Operator(on).types('list', '--json')).out)).toMatchObject({
      jobs: [
        {
          subject: 'password-reset:‹hidden›',
          dedupe: { key: 'token:‹hidden›' },
          metadata: { url: 'postgres://app:‹hidden›@db/shop' },
        },
      ],
    });
  });

  test('a search finds no part of the password, but a whole subject or metadata value', async () => {
    await failJob(on, sync.create({ url }, { id: 'a', subject: url, metadata: { url } }), { error: `Error: ${url}` });

    for (const text of ['QXZJ', 'app:Q', 'J@db', '"url": "postgres://app:Q']) {
      expect([text, idsIn(await visitor.get({ page: 'jobs', text }))]).toEqual([text, []]);
    }
    for (const text of [url, `url=${url}`]) {
      expect([text, idsIn(await visitor.get({ page: 'jobs', text }))]).toEqual([text, ['a']]);
    }
    expect(textOf((await visitor.get({ page: 'jobs', text: 'url' })).text)).not.toContain('QXZJ');
  });
});
