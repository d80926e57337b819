import { cells } from '../cells.mjs';
import { median } from '../measure/numbers.mjs';

/**
 * Returns the targets whose cells have rows, each with `values` (one per repeat), the `peer` that it is compared with, and
 * `isMet` and `isGoalMet`. Those two are undefined if too little was measured.
 */
export function judge(targets, rows) {
  return targets.filter(({ cell }) => rows.some(row => row.cell === cell)).map(target => judgeOne(target, rows));
}

/** One variant's values of one figure, by repeat. */
export function seriesOf(rows, cell, variant, figure) {
  const matching = rows.filter(row => row.cell === cell && row.variant === variant && figure in (row.figures ?? {}));
  return new Map(matching.map(row => [row.repeat, row.figures[figure]]));
}

function judgeOne(target, rows) {
  const ours = seriesOf(rows, target.cell, target.ours, target.figure);
  const isRatio = target.prefers !== undefined;
  const peer = isRatio ? bestPeer(target, rows) : undefined;
  const values = [...ours]
    .filter(([repeat]) => !isRatio || peer?.series.has(repeat))
    .map(([repeat, value]) => target.valueOf(value, peer?.series.get(repeat)));
  const judged = { ...target, values, peer: peer?.name };
  if (values.length < (target.isCount ? 1 : target.minRepeats)) return judged;

  const meets = limit => (target.isFloor ? median(values) >= limit : median(values) <= limit);
  return { ...judged, isMet: meets(target.must), isGoalMet: meets(target.goal) };
}

/** Chooses by the median. The best of each repeat would add up the luck of several peers. A target's `baseline` replaces the peers. */
export function bestPeer({ cell, figure, ours, isPeer, baseline, prefers }, rows) {
  const { variants } = cells.find(({ name }) => name === cell);
  const { database } = variants.find(({ name }) => name === ours);
  const rank = ({ series }) => median([...series.values()]) * (prefers === 'higher' ? -1 : 1);

  return variants
    .filter(variant =>
      baseline
        ? variant.name === baseline
        : variant.system !== 'ours' && variant.database === database && isPeer(variant),
    )
    .map(({ name }) => ({ name, series: seriesOf(rows, cell, name, figure) }))
    .filter(({ series }) => series.size > 0)
    .toSorted((a, b) => rank(a) - rank(b))[0];
}
