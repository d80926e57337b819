import { expect, test } from '@jest/globals';
import fs from 'node:fs';
import path from 'node:path';
import { codeIn, root, tablesOf } from './support/pages.ts';

const sources = fs
  .readdirSync(path.join(root, 'src'), { recursive: true, encoding: 'utf8' })
  .filter(file => file.endsWith('.ts'))
  .map(file => fs.readFileSync(path.join(root, 'src', file), 'utf8'));

test('docs/errors.md has every error and its code', () => {
  const classes = sources.flatMap(text => [
    ...text.matchAll(/^export class (\w+) extends JobsError \{\n {2}readonly code = '(\w+)'/gm),
  ]);
  const rows = tablesOf('docs/errors.md').flatMap(([, ...cells]) => cells);
  const listed = rows.flatMap(([names, codes]) => codeIn(names).map((name, index) => [name, codeIn(codes)[index]]));

  expect(listed.sort()).toEqual(classes.map(([, name, code]) => [name, code]).sort());
});

test('docs/events.md has every event and every log entry', () => {
  const source = sources.join('\n');
  const [, fields] = /interface EventFields \{\n(.*?)\n\}/s.exec(source)!;
  const events = [...fields!.matchAll(/^ {2}readonly (\w+):/gm)].map(([, name]) => name!);
  const logged = [...source.matchAll(/(?:\bevent: |#(?:say|failed)\(\s*)'([a-z]+_[a-z_]+)'/g)].map(([, name]) => name!);
  const listed = tablesOf('docs/events.md')
    .filter(([headings]) => headings?.[0] === '`event`')
    .flatMap(([, ...rows]) => rows.flatMap(([names]) => codeIn(names)));

  expect([...events, ...logged].filter(name => !listed.includes(name))).toEqual([]);
  expect(listed.filter(name => !new RegExp(`\\b${name}\\b`).test(source))).toEqual([]);
});
