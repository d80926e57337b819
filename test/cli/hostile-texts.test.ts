import { expect, test } from '@jest/globals';
import { stripVTControlCharacters } from 'node:util';
import { escapeControlCharacters } from '../../src/core/input/invisible-characters.ts';
import { terminalSafeJson } from '../../src/cli/output/span.ts';
import { failJob } from '../dashboard/support/failed-job.ts';
import { aSubmission, useJobs } from '../support/builders.ts';
import { randomNumbers } from '../support/random.ts';
import { Operator } from './support/operator.ts';

const on = useJobs('sqlite');
const seed = Number(process.env.SEED ?? 20261224);
/** Characters that a terminal might interpret: controls, escape sequences, direction marks and invisible characters. */
const commands = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/u;
const pieces = [
  '\u001b[2J', '\u001b]0;title\u0007', '\u009b31m', '\u001b]52;c;cm0gLXJm\u0007', '\r', '\n', '\t', '\b\b', '\u007f', '\u0085',
  '\u202e', '\u2066', '\u200b', '\u2028', '\ufeff', 'a', 'é', '漢', '👩‍💻', '"', '\\', ' ', '</b>', '%s',
]; // prettier-ignore

function hostileTexts(count: number): string[] {
  const random = randomNumbers(seed);
  const piece = () => pieces[Math.floor(random() * pieces.length)]!;

  return Array.from({ length: count }, () => `x${Array.from({ length: 12 }, piece).join('')}`);
}

test(`stored strings are displayed and never interpreted by the terminal (seed ${seed})`, async () => {
  const operators = [{}, { columns: 60, hasColors: true }].map(place => new Operator(on, place));
  for (const [index, text] of hostileTexts(8).entries()) {
    const id = `job-${index}`;
    const given = { id, scope: text, queue: text, payload: { [text]: text }, metadata: { [text]: text } };
    await failJob(on, aSubmission(given), { error: text });

    for (const operator of operators) {
      for (const command of [
        ['list'],
        ['show', id],
        ['find', id],
        ['status'],
        ['find', text],
        ['cancel', text],
        [text],
      ]) {
        const { out, err } = await operator.types(...command);
        // Strips the CLI's own colours. Any other escape sequence would remain.
        const left = stripVTControlCharacters(out + err).replaceAll('\n', '');
        expect(left).not.toMatch(commands);
        expect((out + err).replace(/\u001b\[\d+m/g, '').replaceAll('\n', '')).not.toMatch(commands);
      }
    }
    const { out } = await operators[0]!.types('list', '--json', '--limit', '1');
    expect(out.replaceAll('\n', '')).not.toMatch(commands);
    expect(JSON.parse(out).jobs[0]).toMatchObject({ id, queue: text, metadata: { [text]: text } });
  }
});

test('a control character is shown as an escape sequence', () => {
  expect(escapeControlCharacters('a\u001b[31mb\n\u202e')).toBe('a\\u001b[31mb\\n\\u202e');
  expect(escapeControlCharacters('\ud800')).toBe('\\ud800');
  expect(JSON.parse(terminalSafeJson({ a: '\u009b\u{e0001}' }))).toEqual({ a: '\u009b\u{e0001}' });
});
