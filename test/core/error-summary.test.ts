import { expect, test } from '@jest/globals';
import { z as zod3 } from 'zod/v3';
import { z as zod4 } from 'zod/v4';
import { errorText } from '../../src/core/basics/error-text.ts';
import { firstLineOf, isStorable } from '../../src/core/basics/text.ts';
import { groupPattern } from '../../src/core/input/error-pattern.ts';
import { comparedLength, detailMarkers, errorSummary } from '../../src/core/input/error-summary.ts';
import { defineJob } from '../../src/core/job/define-job.ts';
import { parsePayload } from '../../src/core/job/payload.ts';
import { randomNumbers } from '../support/random.ts';

const fetchFailed = (cause: unknown) => new TypeError('fetch failed', { cause });
const connecting = (...failures: string[]) => new AggregateError(failures.map(text => new Error(`connect ${text}`)));

function thrownBy(work: () => unknown): unknown {
  try {
    return work();
  } catch (error) {
    return error;
  }
}

test.each([
  [new Error('first\nsecond'), 'Error: first'],
  [fetchFailed(new Error('middle', { cause: new RangeError('inner\nmore') })), 'TypeError: fetch failed; caused by: RangeError: inner'],
  [fetchFailed(connecting('ECONNREFUSED ::1:80', 'ECONNREFUSED 127.0.0.1:80')), 'TypeError: fetch failed; caused by: Error: connect ECONNREFUSED 127.0.0.1:80'],
  [connecting('ETIMEDOUT 10.0.0.7:80', 'ENETUNREACH fd00::7:80'), 'AggregateError: (no message); caused by: Error: connect ETIMEDOUT 10.0.0.7:80'],
  [fetchFailed(connecting('ENETUNREACH fd00::7:80')), 'TypeError: fetch failed; caused by: Error: connect ENETUNREACH fd00::7:80'],
  [new Error('No charge: declined', { cause: new Error('declined') }), 'Error: No charge: declined'],
  [fetchFailed({ code: 'declined' }), "TypeError: fetch failed; caused by: not an error: { code: 'declined' }"],
  [fetchFailed({ body: 'x'.repeat(200), status: 1 }), 'TypeError: fetch failed'],
  [new Error(JSON.stringify([{ sku: 1 }], null, 2)), 'Error: ['],
])('the summary of %s is %s', (error, summary) => {
  expect(errorSummary(errorText(error))).toBe(summary);
}); // prettier-ignore

test.each([
  [3, zod3 as unknown as typeof zod4, 'Required'],
  [4, zod4, 'Invalid input: expected string, received undefined'],
])('an error of zod %d is summarized by its first issue', (_, z, required) => {
  const order = z.object({ items: z.array(z.object({ sku: z.string() })), total: z.number({ message: 'No total' }) });
  const failure = (count: number) => order.safeParse({ items: Array.from({ length: count }, () => ({})) }).error!;
  const issue = `items.0.sku: ${required}`;
  const summaryOf = (error: unknown) => errorSummary(errorText(error));

  expect(summaryOf(failure(1))).toBe(`ZodError: ${issue}`);
  expect(summaryOf(failure(500))).toBe(`ZodError: ${issue}`);
  expect(summaryOf(new Error('Bad order', { cause: failure(2) }))).toBe(
    `Error: Bad order; caused by: ZodError: ${issue}`,
  );
  expect(summaryOf(new Error(`Bad order: ${failure(2).message}`))).toBe(`Error: Bad order: ${issue}`);
  expect(summaryOf(z.string().safeParse(undefined).error)).toBe(`ZodError: ${required}`);
  expect(
    summaryOf(z.object({ id: z.union([z.object({ a: z.string() }), z.number()]) }).safeParse({ id: {} }).error),
  ).toBe('ZodError: id: Invalid input');
});

test("the library's errors for an invalid payload are grouped by their first issue", () => {
  const schema = zod4.object({ amount: zod4.number('No amount'), price: zod4.number('No price') });
  const charge = defineJob({ name: 'charge', schema });
  const patternsOf = (check: (payload: object) => unknown) =>
    [{}, { price: 1 }, { amount: 1 }].map(payload => groupPattern(errorText(thrownBy(() => check(payload)))));

  expect(patternsOf(payload => parsePayload(JSON.stringify(payload), schema))).toEqual(
    ['amount: No amount', 'amount: No amount', 'price: No price'].map(issue =>
      expect.stringMatching(`schema: ${issue}$`),
    ),
  );
  expect(patternsOf(payload => charge.create(payload as never))).toEqual(
    ['amount: No amount', 'amount: No amount', 'price: No price'].map(issue =>
      expect.stringMatching(`\\(${issue}\\)\\.$`),
    ),
  );
});

test('a long first line leaves room for the cause in a pattern, even if it ends with its message', () => {
  const error = new Error(`${'x'.repeat(1000)} declined`, { cause: new Error('declined') });

  expect(groupPattern(errorText(error))).toBe(`Error: ${'x'.repeat(293)}; caused by: Error: declined`);
});

test('any text has a storable summary of one line, and a prefix gives the pattern of a text without a marker', () => {
  const random = randomNumbers(1);
  const pieces = [
    ...['Error: ', 'ZodError: [\n  {', '[', '\n', '\r\n', '\ncaused by: ', '\n  {', '\n  }', '\n    ]', '"', '\\', '; ', '. '],
    ...['\n    "message": "a\\nb"', '\n    "message": "\\u0000\\ud800"', '\n    "path": [\n      {"toString": 1}', '7', ' … '],
    ...['does not fit the schema: ', 'x'.repeat(140), 'Error: connect ECONNREFUSED', 'not an error: {', '😀'],
  ]; // prettier-ignore

  for (let run = 0; run < 20_000; run++) {
    const text = Array.from({ length: random() * 14 }, () => pieces[Math.floor(random() * pieces.length)]).join('');
    const summary = errorSummary(text);
    const prefix = Array.from(text)
      .slice(0, comparedLength + 1)
      .join('');
    const isPlain = summary === firstLineOf(text) && groupPattern(prefix) === groupPattern(text);

    if (
      summary.includes('\n') ||
      !isStorable(summary) ||
      !(isPlain || detailMarkers.some(each => text.includes(each)))
    ) {
      throw new Error(`${JSON.stringify(text)} has the summary ${JSON.stringify(summary)}`);
    }
  }
});
