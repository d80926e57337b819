import { expect, test } from '@jest/globals';
import fs from 'node:fs';

const page = fs.readFileSync('test/guarantees.md', 'utf8');
const proofs = [
  ...page.matchAll(
    /((?:test\/[\w/.-]+\.test|(?:src\/conformance\/facts|test\/matrix\/faults)\/[\w-]+)\.ts): ((?:"[^"]+"(?:, )?)+)/g,
  ),
].flatMap(([, file, titles]) => {
  return [...titles!.matchAll(/"([^"]+)"/g)].map(([, title]) => ({ file: file!, title: title! }));
});

test('the list of guarantees names tests', () => {
  expect(proofs.length).toBeGreaterThan(40);
});

test.each(proofs)('the named test exists: $title', ({ file, title }) => {
  expect(fs.readFileSync(file, 'utf8')).toContain(title);
});
