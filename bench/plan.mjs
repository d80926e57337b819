import { cells } from './cells.mjs';
import { range } from './measure/numbers.mjs';
import { isAvailable } from './rig/with-database.mjs';
import { mainTargets, minRepeats, targets } from './targets.mjs';

/**
 * Returns the measurements in their order. A cell's repeats are adjacent, so that an interrupted run leaves complete cells
 * behind. Cells with `repeats` or a target on a ratio of times are repeated, and come first.
 */
export function planOf({ only, must, systems, repeats }) {
  const unknown = only.filter(name => !cells.some(cell => cell.name === name));
  if (unknown.length > 0) {
    throw new Error(`Unknown cell ${unknown.join(', ')}. Use ${cells.map(cell => cell.name).join(', ')}.`);
  }

  return cells
    .filter(({ name }) => only.length === 0 || only.includes(name))
    .filter(({ name }) => !must || mainTargets.some(target => target.cell === name))
    .toSorted((a, b) => isRepeated(b) - isRepeated(a))
    .flatMap(cell => measurementsOf(cell, isRepeated(cell) ? (repeats ?? cell.repeats ?? minRepeats) : 1, systems));
}

function isRepeated({ name, repeats }) {
  return repeats !== undefined || targets.some(target => target.cell === name && !target.isCount);
}

function measurementsOf(cell, repeats, systems) {
  const variants = cell.variants
    .filter(isAvailable)
    .filter(({ system }) => systems.length === 0 || systems.includes(system));

  return range(repeats).flatMap(index => {
    const wanted = variants.filter(
      ({ isMeasuredOnce, maxRepeats = repeats }) => index < (isMeasuredOnce ? 1 : maxRepeats),
    );
    return rotated(wanted, index % wanted.length).map(variant => ({ cell, variant, repeat: index + 1 }));
  });
}

/** Each variant has another position in each repeat, because the first may find a quieter machine. */
function rotated(variants, by) {
  return [...variants.slice(by), ...variants.slice(0, by)];
}
