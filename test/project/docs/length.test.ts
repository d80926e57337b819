import { expect, test } from '@jest/globals';
import { pages, textOf } from './support/pages.ts';

const maxWords = 110_400;

// Words are counted as by `wc -w`. Never cut a useful statement to pass: see "What the manual keeps" in CONTRIBUTING.md.
test(`the users' pages of docs/ have at most ${maxWords} words`, () => {
  const usersPages = pages.filter(page => /^docs\/(?!architecture\.md|decisions\/)/.test(page));

  expect(usersPages.flatMap(page => textOf(page).match(/\S+/g) ?? []).length).toBeLessThanOrEqual(maxWords);
});
