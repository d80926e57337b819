import { cellNamed } from '../cells.mjs';
import { median } from '../measure/numbers.mjs';
import { minRepeats, minRounds } from '../targets.mjs';

/**
 * Returns the targets whose cells have rows, each with `values` (one per repeat or round), the `peer` that it is compared with, and
 * `isMet` and `isGoalMet`. Those two are undefined if there is no `must`, or if the target `needs` more measurements.
 */
export function judge(targets, rows) {
  return targets.filter(({ cell }) => rows.some(row => row.cell === cell)).map(target => judgeOne(target, rows));
}

/** One variant's values of one figure, by repeat or round. */
export function seriesOf(rows, cell, variant, figure) {
  const matching = rows.filter(row => row.cell === cell && row.variant === variant && figure in (row.figures ?? {}));
  const entriesOf = ({ repeat, figures: { [figure]: value } }) =>
    Array.isArray(value) ? [...value.entries()] : [[repeat, value]];

  return new Map(matching.flatMap(entriesOf));
}

function judgeOne(target, rows) {
  const ours = seriesOf(rows, target.cell, target.ours, target.figure);
  const isRatio = target.prefers !== undefined;
  const peer = isRatio ? bestPeer(target, rows) : undefined;
  const values = [...ours]
    .filter(([repeat]) => !isRatio || peer?.series.has(repeat))
    .map(([repeat, value]) => target.valueOf(value, peer?.series.get(repeat)));
  const isPaired = cellNamed(target.cell).turns !== undefined;
  const judged = { ...target, values, isPaired, peer: peer?.name };
  const [least, unit] = isPaired ? [minRounds, 'rounds'] : [minRepeats, 'repeats'];
  if (values.length < (target.isCount ? 1 : least)) return { ...judged, needs: `${least} ${unit}` };
  if (target.must === undefined) return judged;

  const meets = limit => (target.isFloor ? median(values) >= limit : median(values) <= limit);
  return { ...judged, isMet: meets(target.must), isGoalMet: meets(target.goal) };
}

/** Chooses by the median. The best of each repeat would add up the luck of several peers. A target's `baseline` replaces the peers. */
function bestPeer({ cell, figure, ours, isPeer, baseline, prefers }, rows) {
  const { variants } = cellNamed(cell);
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
