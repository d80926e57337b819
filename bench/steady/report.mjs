import { median, sum } from '../measure/numbers.mjs';
import { format, table } from '../report/table.mjs';

/** Indexes can take ten minutes to reach their steady size, so in a shorter run they still fill during the middle third. */
const leastMinutes = 30;
/** What grows in proportion to the messages is 1.6 times as large in the last third as in the middle one. */
const defaultLimit = 1.2;
/** Below this size, a few pages would decide the verdict. */
const leastBytes = 250_000;

const whole = value => Math.round(value).toLocaleString('en');
const megabytes = relations => sum(relations, ({ bytes }) => bytes) / 1e6;

/** A `limit` of null leaves a figure unjudged, because it depends on the machine's load or on the moment of the sample. */
const figures = [
  { name: 'Consume p50, ms', of: ({ consume }) => consume.p50, limit: null },
  { name: 'Consume p99, ms', of: ({ consume }) => consume.p99, limit: null },
  { name: 'Effect p50, ms', of: ({ effect }) => effect.p50, limit: null },
  { name: 'Effect p99, ms', of: ({ effect }) => effect.p99, limit: null },
  { name: 'Live rows', of: ({ tables }) => sum(tables, ({ live }) => live), print: whole },
  { name: 'Dead rows', of: ({ tables }) => sum(tables, ({ dead }) => dead), print: whole, limit: null },
  { name: 'Tables, MB', of: ({ tables }) => megabytes(tables) },
  { name: 'Indexes, MB', of: ({ indexes }) => megabytes(indexes) },
  { name: 'Buffers per message', of: ({ buffers }) => buffers },
  { name: 'Most open connections', of: ({ connections }) => connections.open, print: whole, limit: null },
  { name: 'Most busy connections', of: ({ connections }) => connections.busy, print: whole, limit: null },
  // Most of the heap is code, so a leak changes its ratio little.
  { name: 'Heap, MB', of: ({ heap }) => heap / 1e6, limit: 1.03 },
];

export function minutesTable(samples) {
  const rows = samples.map(sample => [sample.minute, ...figures.map(({ of, print = format }) => print(of(sample)))]);
  return table(['Minute', ...figures.map(({ name }) => name)], rows, 0);
}

/** Compares each figure's median in the last third of the run with that in the middle third. */
export function verdictOf(samples) {
  if (samples.length < leastMinutes) {
    return { text: `A verdict on growth needs at least ${leastMinutes} minutes.`, isGrowing: false };
  }

  const third = Math.floor(samples.length / 3);
  const periods = [samples.slice(-2 * third, -third), samples.slice(-third)];
  const rows = [...figures, ...sizeFigures(samples.at(-1))].map(
    ({ name, of, print = format, limit = defaultLimit }) => {
      const [before, after] = periods.map(period => median(period.map(of)));
      const verdict = limit === null ? 'not judged' : after <= before * limit ? 'level' : 'growing';
      return [name, verdict, print(before), print(after), format(after / before)];
    },
  );
  const titles = periods.map(period => `Minutes ${period[0].minute}–${period.at(-1).minute}`);

  return {
    text: table(['Figure', 'Verdict', ...titles, 'Ratio'], rows, 2),
    isGrowing: rows.some(([, verdict]) => verdict === 'growing'),
  };
}

/** A figure for each table and index, because the totals would hide a small one that grows. */
function sizeFigures(last) {
  const relationsOf = ({ tables, indexes }) => [...tables, ...indexes];

  return relationsOf(last)
    .filter(({ bytes }) => bytes >= leastBytes)
    .map(({ name }) => ({
      name: `\`${name}\`, MB`,
      of: sample => megabytes(relationsOf(sample).filter(relation => relation.name === name)),
    }));
}
