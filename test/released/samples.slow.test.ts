import { describe, expect, test } from '@jest/globals';
import fs from 'node:fs';
import path from 'node:path';
import type ts from 'typescript';
import { compile } from '../project/docs/support/compile.ts';
import { root, samplesOf, textOf } from '../project/docs/support/pages.ts';
import { spawnNode } from '../support/child.ts';
import { releasesWithPrograms } from './releases.ts';

/** The samples that a break in the changelog has changed, as `'<release>/<page>#<number>': '<break>'`. */
const broken: Readonly<Record<string, string>> = {
  '1.6.0/messages.md#7': 'every consumer stores its dead letters, so `keepDeadLetters` is gone',
  '1.6.0/stores.writing-a-store.md#2': 'every store honours `keep`, so it is no longer an ability',
};

/** The samples that still compile, but throw this error because of a break in the changelog. */
const throwing: Readonly<Record<string, string>> = {
  '1.6.0/reference.workflows.md#1': 'SignalRefusedError',
};

const folderOf = (release: string) => `test/released/${release}/samples`;

test('the recorded samples compile, and those with a listed break fail to', () => {
  const pages = releasesWithPrograms.flatMap(release =>
    fs
      .readdirSync(path.join(root, folderOf(release)))
      .filter(file => file.endsWith('.md'))
      .map(file => `${folderOf(release)}/${file}`),
  );

  const { program, problems } = compile(pages, {}, 'test/released/samples/shop.ts');

  const errors = problems.flatMap(problem => samplesWith(problem, program).map(sample => ({ sample, problem })));
  expect({
    unlistedErrors: errors.filter(({ sample }) => !Object.hasOwn(broken, sample)),
    listedWithoutError: Object.keys(broken).filter(listed => !errors.some(({ sample }) => sample === listed)),
  }).toEqual({ unlistedErrors: [], listedWithoutError: [] });
});

describe.each(releasesWithPrograms)('the samples of %s', release => {
  test('return and store what they did in that release', async () => {
    const recorded = resultsIn(textOf(`${folderOf(release)}/results.jsonl`));
    const expected = recorded
      .filter(([sample]) => !Object.hasOwn(broken, `${release}/${sample}`))
      .map(([sample, result]) => {
        const error = throwing[`${release}/${sample}`];
        return [sample, error === undefined ? result : { threw: expect.stringContaining(error) }] as const;
      });

    const program = spawnNode('test/released/samples/run.ts', [release, ...expected.map(([sample]) => sample)]);
    await program.exited;

    // Later versions may add fields.
    expect(Object.fromEntries(resultsIn(program.stdout()))).toMatchObject(Object.fromEntries(expected));
  });
});

/** The samples that cause a compile error, as keys of `broken`. Returns the page if no sample does, so that no error is lost. */
function samplesWith(problem: string, program: ts.Program): string[] {
  const [page, line] = problem.split(':') as [string, string];
  const name = page.replace(/^test\/released\/(.+)\/samples/, '$1');
  const samples = samplesOf(page).map((sample, index) => ({ ...sample, key: `${name}#${index + 1}` }));

  // `compile()` moves a page's imports behind its last sample, one name to a line.
  const { text } = program.getSourceFiles().find(({ fileName }) => fileName.endsWith(`/${page}.ts`))!;
  const [, imported] = /^import .*?(\w+)(?: \})? from /.exec(text.split('\n')[Number(line) - 1]!) ?? [];
  const causes =
    imported === undefined
      ? samples.filter(sample => sample.line < Number(line)).slice(-1)
      : samples.filter(({ code }) => new RegExp(`^import [^;]*\\b${imported}\\b`, 'm').test(code));

  return causes.length > 0 ? causes.map(({ key }) => key) : [name];
}

function resultsIn(lines: string): Array<[sample: string, result: object]> {
  return lines
    .trim()
    .split('\n')
    .map(line => JSON.parse(line));
}
