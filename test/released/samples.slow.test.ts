import { describe, expect, test } from '@jest/globals';
import fs from 'node:fs';
import path from 'node:path';
import { compile } from '../project/docs/support/compile.ts';
import { root, textOf } from '../project/docs/support/pages.ts';
import { spawnNode } from '../support/child.ts';
import { releasesWithPrograms } from './releases.ts';

const folderOf = (release: string) => `test/released/${release}/samples`;

test('the samples of every release compile', () => {
  const pages = releasesWithPrograms.flatMap(release =>
    fs
      .readdirSync(path.join(root, folderOf(release)))
      .filter(file => file.endsWith('.md'))
      .map(file => `${folderOf(release)}/${file}`),
  );

  expect(compile(pages, {}, 'test/released/samples/shop.ts').problems).toEqual([]);
});

describe.each(releasesWithPrograms)('the samples of %s', release => {
  test('return and store what they did in that release', async () => {
    const recorded = resultsIn(textOf(`${folderOf(release)}/results.jsonl`));

    const program = spawnNode('test/released/samples/run.ts', [release, ...Object.keys(recorded)]);
    await program.exited;

    // Later versions may add fields.
    expect(resultsIn(program.stdout())).toMatchObject(recorded);
  });
});

function resultsIn(lines: string): Record<string, object> {
  return Object.fromEntries(
    lines
      .trim()
      .split('\n')
      .map(line => JSON.parse(line)),
  );
}
