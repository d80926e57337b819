import { expect, test } from '@jest/globals';
import { pages, textOf } from './support/pages.ts';

const maxSteps = 7;

/**
 * Every numbered list of the README, the guides and the reference counts as a procedure, so use bullets for other lists.
 * The architecture and the design decisions are left out: their lists describe what the code does, and nobody follows them.
 */
const followedPages = pages.filter(page => !/^docs\/(architecture\.md|decisions\/)/.test(page));

test('a procedure has at most seven steps, and contains no other', () => {
  expect(followedPages.flatMap(page => problemsOf(textOf(page)).map(problem => `${page}:${problem}`))).toEqual([]);
});

const steps = (count: number, separator = '\n') =>
  Array.from({ length: count }, (_, index) => `${index + 1}. Do it.`).join(separator);

test.each([
  ['eight steps', steps(8), ['8: more than 7 steps']],
  ['eight steps that are all numbered 1', '1. Do it.\n'.repeat(8), ['8: more than 7 steps']],
  ['eight steps with paragraphs', steps(8, '\n\n   More.\n\n'), ['29: more than 7 steps']],
  ['eight steps with unindented second lines', steps(8, '\nMore.\n'), ['15: more than 7 steps']],
  ['eight steps that a paragraph interrupts', `${steps(7)}\n\nThen:\n\n8. Do it.`, ['11: more than 7 steps']],
  ['a nested procedure', '1. Do it:\n\n   1. First.\n2. End.', ['3: a nested numbered list']],
])('the check refuses %s', (_, text, problems) => {
  expect(problemsOf(text)).toEqual(problems);
});

test.each([
  ['two procedures of seven steps', `${steps(7)}\n\nOr:\n\n${steps(7)}`],
  ['bullets in a step', '1. Do it:\n   - here\n   - there'],
  ['numbered lines in a sample', `1. Run:\n\n   \`\`\`text\n   1. Output\n   \`\`\`\n\n\`\`\`\n${steps(8)}\n\`\`\``],
])('the check accepts %s', (_, text) => {
  expect(problemsOf(text)).toEqual([]);
});

// An operator reads these pages during an incident. Words are counted as by `wc -w`.
test.each([
  ['docs/backups.md', 950],
  ['docs/dead-messages.md', 1450],
])('%s has at most %d words', (page, limit) => {
  expect(textOf(page).match(/\S+/g)!.length).toBeLessThanOrEqual(limit);
});

/** Each problem begins with its line number. */
function problemsOf(markdown: string): string[] {
  const lines = markdown.replace(/^ *```[^]*?^ *```/gm, sample => sample.replace(/.+/g, '')).split('\n');
  let count = 0;

  return lines.flatMap((line, index) => {
    if (/^\s+\d+[.)] /.test(line)) return [`${index + 1}: a nested numbered list`];

    const [, number] = /^(\d+)[.)] /.exec(line) ?? [];
    if (number === undefined) {
      const endsList = /^\S/.test(line) && lines[index - 1] === '';
      if (endsList) count = 0;
      return [];
    }

    count = Math.max(count + 1, Number(number));
    return count > maxSteps ? [`${index + 1}: more than ${maxSteps} steps`] : [];
  });
}
