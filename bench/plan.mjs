import { cellNamed, cells } from './cells.mjs';
import { range } from './measure/numbers.mjs';
import { cellsOf } from './report/comparisons.mjs';
import { isAvailable } from './rig/with-database.mjs';
import { mainTargets, minRepeats, targets } from './targets.mjs';

/**
 * Returns the measurements in their order: one with all variants for a paired cell, and otherwise one for each variant and
 * repeat. A cell's repeats are adjacent, so that an interrupted run leaves complete cells behind. Cells with a target on
 * a ratio of times are repeated, and come first.
 */
export function planOf({ only, must, paired, manual, systems, repeats = minRepeats }) {
  const named = only.map(cellNamed);

  return cells
    .filter(cell => named.length === 0 || named.includes(cell))
    .filter(({ name }) => !must || mainTargets.some(target => target.cell === name))
    .filter(({ name }) => !manual || Object.values(cellsOf).flat().includes(name))
    .filter(({ turns }) => !paired || turns !== undefined)
    .toSorted((a, b) => isRepeated(b) - isRepeated(a))
    .flatMap(cell => measurementsOf(cell, isRepeated(cell) ? repeats : 1, systems));
}

function isRepeated({ name }) {
  return targets.some(target => target.cell === name && !target.isCount);
}

function measurementsOf(cell, repeats, systems) {
  const variants = cell.variants
    .filter(variant => isAvailable({ needsKafka: cell.shape?.needsKafka, ...variant }))
    .filter(({ system }) => systems.length === 0 || systems.includes(system));
  if (cell.turns) return variants.length === 0 ? [] : [{ cell, variants, repeat: 1 }];

  return range(repeats).flatMap(index => {
    const wanted = variants.filter(({ isMeasuredOnce }) => index === 0 || !isMeasuredOnce);
    return rotated(wanted, index % wanted.length).map(variant => ({ cell, variants: [variant], repeat: index + 1 }));
  });
}

/** Each variant has another position in each repeat, because the first may find a quieter machine. */
function rotated(variants, by) {
  return [...variants.slice(by), ...variants.slice(0, by)];
}
