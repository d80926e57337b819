import { cells } from '../cells.mjs';
import { median } from '../measure/numbers.mjs';
import { seriesOf } from './judge.mjs';
import { format, quartiles, spread, table } from './table.mjs';

/** Rates and latencies vary between repeats, so they are shown with their range or quartiles. */
const hasRange = /(jobs|messages|steps)\/s|p\d\d, ms|%/;

/** A section for each cell that has rows. */
export function measurements(rows) {
  return cells
    .map(cell => [cell, rows.filter(row => row.cell === cell.name)])
    .filter(([, ofCell]) => ofCell.length > 0)
    .flatMap(([cell, ofCell]) => [
      `### ${cell.title}`,
      description(cell, ofCell),
      figures(cell, ofCell),
      ...failures(ofCell),
    ]);
}

function description(cell, [{ figures = {} }]) {
  const [series] = Object.values(figures);
  return Array.isArray(series) ? `${cell.description} Paired rounds: ${series.length}.` : cell.description;
}

function figures(cell, rows) {
  const columns = [...new Set(rows.flatMap(row => Object.keys(row.figures ?? {})))];
  const names = cell.variants.map(({ name }) => name).filter(name => rows.some(row => row.variant === name));
  const textOf = (name, column) => {
    const values = [...seriesOf(rows, cell.name, name, column).values()];
    if (values.length === 0) return '–';
    if (!hasRange.test(column)) return format(median(values));
    return cell.turns ? quartiles(values) : spread(values);
  };

  return table(
    ['system', ...columns],
    names.map(name => [name, ...columns.map(column => textOf(name, column))]),
    1,
  );
}

function failures(rows) {
  return rows
    .filter(({ error }) => error !== undefined)
    .map(({ variant, repeat, error }) => `**Failed:** ${variant}, repeat ${repeat}: ${error}`);
}
