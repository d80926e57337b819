import { expect, test } from '@jest/globals';
import { pages, samplesOf } from './support/pages.ts';

/** Program output is fenced as `text`, and can't be reformatted. */
const languages = ['ts', 'typescript', 'js', 'json', 'sh', 'sql', 'yaml'];

test('samples fit 80 columns', () => {
  expect(pages.flatMap(wideLinesOf)).toEqual([]);
});

function wideLinesOf(page: string): string[] {
  return languages
    .flatMap(language => samplesOf(page, language))
    .flatMap(({ line, code }) =>
      code.split('\n').flatMap((text, index) => (text.length > 80 ? [`${page}:${line + index + 1}: ${text}`] : [])),
    );
}
