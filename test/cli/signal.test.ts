import { beforeEach, expect, test } from '@jest/globals';
import fs from 'node:fs';
import { hostname } from 'node:os';
import path from 'node:path';
import { Readable } from 'node:stream';
import { readText } from '../../src/cli/options/read-text.ts';
import { owner, runOwner } from '../dashboard/support/stepped-jobs.ts';
import { useJobs } from '../support/builders.ts';
import { forSeeds } from '../support/property.ts';
import { folder } from './support/connect-with.ts';
import { Operator, type Said } from './support/operator.ts';

const on = useJobs('sqlite');
beforeEach(async () => {
  await runOwner(on.jobs, async job => void (await job.waitForSignal('approved', { timeout: '1d' })));
});

function send(args: readonly string[], piped?: Iterable<Uint8Array>): Promise<Said> {
  return new Operator(on, { host: hostname(), piped }).types('signal', owner.id, 'approved', ...args);
}

async function stored(): Promise<string | null | undefined> {
  return (await on.jobs.scope('acme').steps(owner.id, { payload: true }))[0]!.valueText;
}

const encodings: Readonly<Record<string, (text: string) => Buffer>> = {
  'UTF-8': text => Buffer.from(text),
  'UTF-8 with a BOM': text => Buffer.from(`\ufeff${text}`),
  'UTF-8 with Ctrl+Z': text => Buffer.from(`${text}\x1a`),
  'UTF-16LE': text => Buffer.from(text, 'utf16le'),
  'UTF-16LE with a BOM': text => Buffer.from(`\ufeff${text}`, 'utf16le'),
  'UTF-16BE': text => Buffer.from(text, 'utf16le').swap16(),
  'UTF-16BE with a BOM': text => Buffer.from(`\ufeff${text}`, 'utf16le').swap16(),
};

test.each(Object.entries(encodings))('a file in %s with CRLF is sent and printed', async (_, encode) => {
  const file = path.join(folder, 'decision.json');
  fs.writeFileSync(file, encode('{\r\n  "by": "Zoë 🙂"\r\n}\r\n'));

  expect(await send(['--file', file])).toEqual({
    code: 0,
    err: '',
    out: expect.stringContaining('Value: {"by":"Zoë 🙂"}\n'),
  });
  expect(await stored()).toBe('{"by":"Zoë 🙂"}');
});

test('any JSON is read unchanged, whatever its encoding and chunks', async () => {
  await forSeeds(300, async random => {
    const text = JSON.stringify(
      String.fromCodePoint(...random.array(0, 8, () => random.integer(0, random.oneOf([255, 0x1ffff])))),
    );
    const bytes = random.oneOf(Object.values(encodings))(text);
    const cut = random.integer(0, bytes.length);

    expect(await readText(() => Readable.from([bytes.subarray(0, cut), bytes.subarray(cut)]), 'it')).toBe(text);
  });
});

test.each(['-', '--file -'])('%s reads standard input, and only a value that was sent is reported', async args => {
  const first = await send([...args.split(' '), '--json'], [Buffer.from('true')]);
  const second = await send(args.split(' '), [Buffer.from('false')]);

  expect(JSON.parse(first.out)).toEqual({ jobs: [{ id: owner.id, scope: 'acme', answer: 'sent', valueText: 'true' }] });
  expect(second).toMatchObject({ code: 1, out: expect.not.stringContaining('Value') });
});

test.each([
  ["isn't UTF-8 or UTF-16", ['-'], [Buffer.from('"Zoë"', 'latin1')]],
  ["isn't UTF-8 or UTF-16", ['-'], [Buffer.from('fffe000031000000', 'hex')]],
  ['Nothing was piped', ['-'], [Buffer.from('\ufeff\r\n')]],
  ['Nothing was piped', ['-'], undefined],
  ['larger than 8 MiB', ['-'], Array<Buffer>(9).fill(Buffer.alloc(2 ** 20, ' '))],
  ['Invalid JSON in standard input', ['-'], [Buffer.from('{"a":1,}')]],
  ['is read as Infinity', ['-'], [Buffer.from('[1e400]')]],
  ['U+FFFD', ['"Zo\ufffd"'], undefined],
  ['The key "a" is repeated', ['{"a":1,"a":2}'], undefined],
  ['placeholder', ['-'], [Buffer.from('"‹hidden /pwd›"')]],
  ['The value is empty', [''], undefined],
  ['"nix.json": file not found', ['--file', 'nix.json'], undefined],
  ['EISDIR', ['--file', '.'], undefined],
  ['Specify one value', ['true', '--file', '-'], [Buffer.from('false')]],
  ['use --file FILE', ['decision.json'], undefined],
])('nothing is sent if the error says: %s', async (message, args, piped) => {
  expect(await send(args, piped)).toMatchObject({ code: 2, err: expect.stringContaining(message) });
  expect(await stored()).toBeNull();
});

test.each([
  [[], 'null', /Piped input is ignored/],
  [['null'], 'null', /^$/],
  [['{"id":12345678901234567890}'], '{"id":12345678901234567890}', /^$/],
  [['"Zo\\ufffd"'], '"Zo\ufffd"', /^$/],
])('beside a pipe, the arguments %j send %s and warn with %s', async (args, value, warning) => {
  expect(await send(args, [Buffer.from('true')])).toMatchObject({ code: 0, err: expect.stringMatching(warning) });
  expect(await stored()).toBe(value);
});

test('the printed value has no secrets and no control characters', async () => {
  const { out } = await send([
    JSON.stringify({ password: 'hunter2', with: 'sk-12345678', note: '\u001b[2J\u009b\u202e' }),
  ]);

  expect(out).toContain(String.raw`"note":"\u001b[2J\u009b\u202e"`);
  expect(out).not.toMatch(/hunter2|sk-12345678/);
  expect(await stored()).toContain('hunter2');
});
