import { median, sum } from '../measure/numbers.mjs';
import { format, table } from '../report/table.mjs';

/** Indexes can take ten minutes to reach their steady size, so in a shorter run they still fill during the middle third. */
const leastMinutes = 30;
/** What grows in proportion to the messages is 1.6 times as large in the last third as in the middle one. */
const defaultLimit = 1.2;
/** Below this size, a few pages would decide the verdict. */
const leastBytes = 250_000;

/** A failed job keeps one page in each of these indexes, whose keys ascend: PostgreSQL frees only an empty page. */
const pinnedIndexes = ['durable_job_pkey', 'durable_job_attempt_pkey', 'durable_job_listing'];
const pageMb = 8192 / 1e6;
/** The rows of a failed job and its attempt, with the error's stack trace. */
const failedRowsMb = 2500 / 1e6;
const mbPerFailure = {
  durable_job: failedRowsMb,
  durable_job_attempt: failedRowsMb,
  ...Object.fromEntries(pinnedIndexes.map(name => [name, pageMb])),
};

const whole = value => Math.round(value).toLocaleString('en');
const megabytes = relations => sum(relations, ({ bytes }) => bytes) / 1e6;

/**
 * A `limit` of null leaves a figure unjudged, because it depends on the machine's load or on the moment of the sample.
 * `perFailure` is how much each kept failed job may add beyond the limit.
 */
const figures = [
  { name: 'Consume p50, ms', of: ({ consume }) => consume.p50, limit: null },
  { name: 'Consume p99, ms', of: ({ consume }) => consume.p99, limit: null },
  { name: 'Effect p50, ms', of: ({ effect }) => effect.p50, limit: null },
  { name: 'Effect p99, ms', of: ({ effect }) => effect.p99, limit: null },
  { name: 'Failed jobs', of: ({ failed }) => failed, print: whole, limit: null },
  { name: 'Live rows', of: ({ tables }) => sum(tables, ({ live }) => live), print: whole, perFailure: 2 },
  { name: 'Dead rows', of: ({ tables }) => sum(tables, ({ dead }) => dead), print: whole, limit: null },
  { name: 'Tables, MB', of: ({ tables }) => megabytes(tables), perFailure: failedRowsMb },
  { name: 'Indexes, MB', of: ({ indexes }) => megabytes(indexes), perFailure: pinnedIndexes.length * pageMb },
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
  const mediansOf = of => periods.map(period => median(period.map(of)));
  const [failedBefore, failedAfter] = mediansOf(({ failed }) => failed);
  const rows = [...figures, ...sizeFigures(samples.at(-1))].map(figure => {
    const { name, of, print = format } = figure;
    const [before, after] = mediansOf(of);
    const verdict = verdictFor(figure, before, after, failedAfter - failedBefore);
    return [name, verdict, print(before), print(after), format(after / before)];
  });
  const titles = periods.map(period => `Minutes ${period[0].minute}–${period.at(-1).minute}`);

  return {
    text: table(['Figure', 'Verdict', ...titles, 'Ratio'], rows, 2),
    isGrowing: rows.some(([, verdict]) => verdict === 'growing'),
  };
}

function verdictFor({ limit = defaultLimit, perFailure = 0 }, before, after, newFailures) {
  if (limit === null) return 'not judged';
  if (after <= before * limit) return 'level';

  return after <= before * limit + newFailures * perFailure ? 'grows with failed jobs' : 'growing';
}

/** A figure for each table and index, because the totals would hide a small one that grows. */
function sizeFigures(last) {
  const relationsOf = ({ tables, indexes }) => [...tables, ...indexes];

  return relationsOf(last)
    .filter(({ bytes }) => bytes >= leastBytes)
    .map(({ name }) => ({
      name: `\`${name}\`, MB`,
      of: sample => megabytes(relationsOf(sample).filter(relation => relation.name === name)),
      perFailure: mbPerFailure[name],
    }));
}
