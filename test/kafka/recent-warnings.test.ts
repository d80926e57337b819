import { expect, test } from '@jest/globals';
import { RecentWarnings } from '../../src/transports/kafka/recent-warnings.ts';

const refused = (node: number) =>
  `kafka-${node}:9092/${node}: Connect to ipv4#10.0.0.${node}:9092 failed: Connection refused`;
const reset = (partition: number) => `orders [${partition}]: offset reset (at offset 5, broker 1) to offset BEGINNING`;

test('alternating warnings of several brokers are logged once in five minutes', () => {
  const recent = new RecentWarnings();
  const texts = [refused(1), 'Group authorization failed', refused(2), refused(1), 'Group authorization failed'];

  expect(texts.filter(text => recent.isNew(text, 0))).toEqual(texts.slice(0, 2));
  expect(texts.filter(text => recent.isNew(text, 299_999))).toEqual([]);
  expect(texts.filter(text => recent.isNew(text, 300_000))).toEqual(texts.slice(0, 2));
});

test("each partition's offset reset is logged", () => {
  const recent = new RecentWarnings();

  expect([reset(0), reset(1), reset(0)].filter(text => recent.isNew(text, 0))).toEqual([reset(0), reset(1)]);
});
