import { expect, test } from '@jest/globals';
import fs from 'node:fs';
import { facts } from '../../src/conformance/index.ts';

test('test/conformance/facts.md has the title of every conformance test', async () => {
  const { factsPage, pagePath } = await import('../../scripts/conformance-facts.mjs' as string);

  expect(fs.readFileSync(pagePath, 'utf8')).toBe(factsPage());
});

test('every conformance test has a unique title', () => {
  expect(new Set(facts.map(({ title }) => title)).size).toBe(facts.length);
});
