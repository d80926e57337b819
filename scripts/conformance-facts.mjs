// Writes test/conformance/facts.md from the titles of the facts. With --check, only fails if the page is stale.
//   node scripts/conformance-facts.mjs [--check]
import fs from 'node:fs';
import path from 'node:path';
import { factGroups } from '../src/conformance/index.ts';

export const pagePath = path.join(import.meta.dirname, '../test/conformance/facts.md');

export function factsPage() {
  const count = factGroups.reduce((sum, { facts }) => sum + facts.length, 0);

  return [
    '# Conformance facts',
    `The ${count} conformance tests (facts) of the store contract. The test suite runs them in memory, and all that don't need \`deleteAttempt\` also on SQLite and PostgreSQL. To run them on a custom store, see [Writing a store](../../docs/stores/writing-a-store.md).`,
    '`npm run docs -- conformance` generates this page from the titles of the tests.',
    ...factGroups.flatMap(({ subject, facts }) => [`## ${subject}`, facts.map(line).join('\n')]),
  ]
    .join('\n\n')
    .concat('\n');
}

function line({ title, needs }) {
  const sentence = title.replaceAll(/[*_<>]/g, '\\$&');
  return `- ${sentence}${needs.length === 0 ? '' : ` (needs \`${needs.join('`, `')}\`)`}`;
}

function main() {
  const stored = fs.existsSync(pagePath) ? fs.readFileSync(pagePath, 'utf8') : '';
  const isStale = stored !== factsPage();

  if (process.argv.includes('--check')) {
    console.log(isStale ? 'test/conformance/facts.md is stale: npm run docs -- conformance' : 'conformance facts: ok');
    process.exitCode = isStale ? 1 : 0;
  } else {
    fs.writeFileSync(pagePath, factsPage());
  }
}

if (process.argv[1]?.endsWith('conformance-facts.mjs')) main();
