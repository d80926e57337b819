import { expect, test } from '@jest/globals';
import fs from 'node:fs';
import path from 'node:path';
import { sqlSnapshots } from '../../../scripts/sql-snapshots.ts';
import { codeIn, root, textOf } from './support/pages.ts';

const page = textOf('docs/architecture.md').replace(/```[^]*?```/g, '');

test('the SQL snapshots are current (`npm run docs -- sql` regenerates them)', async () => {
  for (const [file, text] of await sqlSnapshots()) expect(textOf(file)).toBe(text);
});

test('every path on the architecture page exists', () => {
  const paths = codeIn(page).filter(code => /^[\w.-]+(\/[\w./-]*|\.ts)$/.test(code));

  expect(paths).not.toEqual([]);
  expect(paths.filter(file => !['src', '.'].some(base => fs.existsSync(path.join(root, base, file))))).toEqual([]);
});

test('every name that the architecture page places in a file occurs there', () => {
  const places = [...page.matchAll(/`([\w.#]+)(?:\(\))?`\s+\(`([\w/-]+\.ts)`\)/g)];
  const wrong = places.filter(([, name, file]) => {
    const words = new Set(textOf(`src/${file}`).match(/#?\w+/g));
    return !name!.split('.').every(part => words.has(part));
  });

  expect(places).not.toEqual([]);
  expect(wrong.map(([place]) => place)).toEqual([]);
});
