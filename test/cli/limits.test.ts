import { expect, test } from '@jest/globals';
import { execFileSync } from 'node:child_process';
import { defineJob } from '../../src/index.ts';
import { aShopJob, awkwardKeys, blockKey, bookEntry, callShop, startFirst, syncShop, useLimits } from '../dashboard/support/limited-jobs.ts'; // prettier-ignore
import { useJobs } from '../support/builders.ts';
import { Operator } from './support/operator.ts';

const on = useJobs('sqlite');
useLimits(on);
const operator = new Operator(on);
const limits = (...args: string[]) => operator.types('limits', ...args);
const overrideOf = async (key: string) => (await on.jobs.limits.list({ keys: [key] }))[0]!.override;

test('keys that are full, paused or overridden are listed, and `status` and `show` mention them', async () => {
  expect(await limits()).toEqual({ code: 0, out: 'shop · 0 keys full, paused or overridden\n', err: '' });
  await startFirst(on, aShopJob(syncShop, 'busy'), aShopJob(syncShop, 'busy', { id: 'second' }));
  await startFirst(on, aShopJob(callShop, 'fast'), aShopJob(syncShop, 'idle'));
  await on.jobs.limits.pause('on hold', { actor: 'ben' });

  const { out } = await limits();
  expect(out).toMatch(/^busy +1 of 1 +at concurrency limit$/m);
  expect(out).toMatch(/^fast +1 +1\/90s +at rate limit, next start /m);
  expect(out).toMatch(/^'on hold' +0 +paused, changed by ben 0 s ago$/m);
  expect(out).not.toContain('idle');
  expect((await limits('show', 'idle')).out).toMatch(/^idle +0 of 1$/m);
  expect(JSON.parse((await limits('show', 'busy', '--json')).out)).toMatchObject({ full: 'concurrency', running: 1 });

  expect((await operator.types('status')).out).toContain('Limit keys: 2 full, 1 paused  → limits');
  const shown = (await operator.types('show', 'second')).out;
  expect(shown).toMatch(/^limit key +busy$/m);
  expect(shown).toContain('`limits set`');
  expect(shown).not.toContain('jobs.limits');
});

test.each([[[]], [['show', 'busy']]])('`--backlog` adds the waiting jobs to `limits` %j', async args => {
  await startFirst(on, aShopJob(syncShop, 'busy'), aShopJob(syncShop, 'busy', { id: 'second' }));

  expect((await limits(...args, '--backlog')).out).toMatch(/RUNNING +WAITING.*\nbusy +1 of 1 +1 +at concurrency/);
  expect((await limits(...args)).out).not.toContain('WAITING');
});

test('`limits set` changes only the limits that it names', async () => {
  await startFirst(on, aShopJob(syncShop, 'a'));

  expect(await limits('set', 'a', '--concurrency', '5')).toEqual({
    code: 0,
    out: 'shop: limit key a would have a concurrency limit of 5.\n✓ a has a concurrency limit of 5. 1 running.\n',
    err: '',
  });
  expect((await limits('set', 'a', '--rate', '40 per minute')).out).toContain('of 5 and a rate limit of 40/1m.');
  expect(await overrideOf('a')).toEqual({ concurrency: 5, rate: { max: 40, perMs: 60_000 } });

  await limits('set', 'a', '--concurrency', 'default');
  expect(await overrideOf('a')).toEqual({ concurrency: null, rate: { max: 40, perMs: 60_000 } });
  expect((await limits('set', 'a', '--rate', 'Default')).out).toContain('✓ a has the limits of its definition.');
  expect(await overrideOf('a')).toBeNull();
});

test('a key is paused, cleared and resumed, and the audit trail records the actor', async () => {
  await on.jobs.limits.set('b', { concurrency: 2 });

  const { out, err } = await limits('pause', 'b', '--json');
  expect(err).toBe('shop: limit key b would be paused.\n');
  expect(JSON.parse(out)).toMatchObject({ key: 'b', isPaused: true });
  expect(JSON.parse((await limits('clear', 'b', '--json')).out)).toMatchObject({ isPaused: true, override: null });
  expect((await limits('resume', 'b')).out).toContain('✓ b is resumed.');

  expect(await on.jobs.limits.list()).toEqual([]);
  const { entries } = await on.jobs.admin.audit({ targets: ['b'], actors: ['ann@alpha (command line)'] });
  expect(entries.map(({ action }) => action).sort()).toEqual(['limit_key', 'pause_key', 'resume_key']);
});

test('an unknown key and the concurrency of an ordered key get a warning', async () => {
  await startFirst(on, aShopJob(bookEntry, 'ledger'));

  expect((await limits('pause', 'legder')).err).toContain('Check its spelling.');
  expect((await limits('set', 'ledger', '--concurrency', '3')).err).toContain('Ordered jobs run one at a time');
});

test.each([['pause'], ['resume'], ['clear'], ['set', '--rate=1/s']])(
  '`limits %s` needs the name of a shared database',
  async (...command) => {
    await on.jobs.limits.set('a', { concurrency: 2 }, { actor: 'ben' });
    const answering = (answer: string) => new Operator(on, { host: 'laptop', answers: [answer] });

    expect(await answering('y').types('limits', ...command, 'a')).toMatchObject({ code: 2 });
    expect(await on.jobs.limits.list()).toMatchObject([{ changedBy: 'ben' }]);
    expect(await answering('shop').types('limits', ...command, 'a')).toMatchObject({ code: 0 });
  },
);

test.each([
  [['a'], 'For one key, use `limits show`'],
  [['pause'], 'Missing argument: limit key.'],
  [['pause', 'a', 'b'], 'Unexpected argument "b"'],
  [['pause', ''], 'key'],
  [['show', 'w'.repeat(129)], '128'],
  [['set', 'a'], 'Specify --concurrency, --rate or both'],
  [['set', 'a', '5'], 'Specify --concurrency, --rate or both'],
  [['set', 'a', '--concurrency', '0'], 'use `limits pause`'],
  [['set', 'a', '--concurrency', 'none'], '`default`'],
  [['set', 'a', '--concurrency', '5', '--rate', '40'], 'Invalid --rate "40"'],
  [['set', 'a', '--rate', '40/1', 'm'], 'Invalid --rate "40/1"'],
  [['set', 'a', '--rate', '40/2d'], 'day'],
  [['set', 'a', '--rate', '100001/1h'], '100000'],
  [['set', 'a', '--concurrency', '1000001'], '1000000'],
])('`limits` with %j is refused before the preview', async (args, message) => {
  expect(await limits(...args)).toMatchObject({ code: 2, out: '', err: expect.stringContaining(message) });
  expect(await on.jobs.limits.list()).toEqual([]);
});

test('any key is printed as text that a shell turns back into the key', async () => {
  for (const key of awkwardKeys) {
    const { out, err } = await limits('pause', '--', key);
    expect(await on.jobs.limits.list()).toMatchObject([{ key }]);
    const list = (await limits()).out;
    expect((out + err + list).replaceAll('\n', '')).not.toMatch(/[\p{Cc}\p{Cf}]/u);

    const printed = /^(.*?) +0 {2}paused/m.exec(list)![1]!;
    const pasted = execFileSync('bash', ['-c', `printf %s ${printed}`], { encoding: 'utf8' });
    await limits('resume', '--', pasted);

    expect(await on.jobs.limits.list()).toEqual([]);
  }
});

test('the list is paged', async () => {
  for (let n = 100; n <= 200; n++) {
    await on.jobs.limits.pause(`k${n}`);
  }

  expect((await limits()).out).toMatch(/more than 100 keys.*^k199 [^\n]*\nNext page: limits --after=k199\n$/ms);
  expect(JSON.parse((await limits('--json')).out)).toMatchObject({ next: 'k199' });
  expect(JSON.parse((await limits('--after=k199', '--json')).out)).toMatchObject({
    limits: [{ key: 'k200' }],
    next: null,
  });
});

test('`status` reports an ordered key that an interrupted job blocks', async () => {
  await blockKey(on, aShopJob(bookEntry, 'ledger', { scope: 'acme', id: 'first' }), aShopJob(bookEntry, 'ledger'));

  expect(await operator.types('status')).toMatchObject({
    code: 1,
    out: expect.stringMatching(/blocks the ordered key ledger .* 1 job waiting +→ show first --scope acme/),
  });
});

test('`show` masks a secret of the payload in the key', async () => {
  const limit = { key: ({ token }: { token: string }) => `api/${token}` };
  const definition = defineJob<{ token: string }>()({ name: 'shop.sync', limit });
  await on.jobs.submit(definition.create({ token: 's3cr3t"value' }, { id: 'keyed' }));
  await on.jobs.limits.pause('api/s3cr3t"value');

  const [text, json] = [await operator.types('show', 'keyed'), await operator.types('show', 'keyed', '--json')];

  expect(JSON.parse(json.out)).toMatchObject({ why: { reason: 'key_paused' } });
  expect(text.out + json.out).not.toContain('s3cr3t');
});
