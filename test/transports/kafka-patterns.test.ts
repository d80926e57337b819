import { expect, test } from '@jest/globals';
import { patternWarnings, portable } from '../../src/transports/kafka/patterns.ts';
import { forSeeds } from '../support/property.ts';

const atoms = String.raw`a d - \. . \d \D \w \W \S \x2d \u0061 [\w.] [\w-.] [\d-a] [^\d] [a\-z] [^\w.-] [a-d] (?:a|\d)`;

test('a rewritten pattern matches the same topics, and has nothing that POSIX lacks', () =>
  forSeeds(500, random => {
    const parts = random.array(1, 4, () => random.oneOf(atoms.split(' ')) + random.oneOf(['', '', '+', '*', '{1,2}']));
    const pattern = `^${parts.join('')}${random.oneOf(['', '$'])}`;
    const topics = random.array(40, 40, () => random.array(1, 4, () => random.oneOf('adwzB1._-'.split(''))).join(''));
    const matching = (source: string) => topics.filter(topic => new RegExp(source).test(topic));

    expect(matching(portable(pattern))).toEqual(matching(pattern));
    expect(portable(pattern)).not.toMatch(/\\[^.]|\(\?|\[[^\]]*\\/);
  }));

test.each(String.raw`^orders- ^a\.v[0-9]+$ ^[[:digit:]]+ ^\pL+ ^[\pL\d] ^\Qa.b\E ^a\\d`.split(' '))(
  'the pattern %s stays as it is',
  pattern => expect(portable(pattern)).toBe(pattern),
);

test('a POSIX class keeps its meaning beside an escape', () => {
  expect(portable(String.raw`^[[:lower:]\d]`)).toBe('^[a-z0-9]');
});

test("a rewritten pattern has ranges and plain characters, because librdkafka's own engine limits brackets", () => {
  expect(portable(String.raw`^\x61\x2d[^\.]+\w`)).toBe('^a-[A-Za-z0-9_-]+[A-Za-z0-9_]');
});

test.each<[string[], boolean, RegExp[]]>([
  [['^orders-'], false, []],
  [['^orders-'], true, [/"\^orders-" doesn't get the topic "orders-1"/]],
  [['^orders-.*'], true, []],
  [['^orders-[[:digit:]]'], true, [/doesn't get the topic "orders-1.dead"/]],
  [['^orders-\\d$'], true, []],
  [['^orders-\\d', 'orders-1.dead'], true, []],
  [['^orders-d+$', '^order-.*'], false, [/"\^orders-d\+\$" matches no topic/, /"\^order-\.\*" matches no topic/]],
  [['^\\pL+-1'], true, []],
])('the warnings for %j, with whole names: %s', (subscribed, needsWholeName, expected) => {
  const warnings = patternWarnings(subscribed, ['orders-1', 'orders-1.dead'], needsWholeName);

  expect(warnings).toEqual(expected.map(each => expect.stringMatching(each)));
});
