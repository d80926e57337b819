import { median, quantile } from '../measure/numbers.mjs';

/** A table in Markdown; the first `texts` columns hold words, the others numbers. */
export function table(head, rows, texts) {
  const rule = head.map((_, index) => (index < texts ? '---' : '--:'));
  return [head, rule, ...rows].map(cells => `| ${cells.join(' | ')} |`).join('\n');
}

/** The median, and from where to where the values go: `1.02 (0.97–1.10)`. */
export function spread(values) {
  if (values.length === 0) return '';
  const [middle, least, most] = [median(values), Math.min(...values), Math.max(...values)].map(format);

  return least === most ? middle : `${middle} (${least}–${most})`;
}

/** The median and the quartiles: `1.02 [0.97–1.10]`. */
export function quartiles(values) {
  if (values.length < 2) return spread(values);
  const [lower, upper] = [0.25, 0.75].map(share => format(quantile(values, share)));

  return `${format(median(values))} [${lower}–${upper}]`;
}

/** As many digits as say something. */
export function format(value) {
  if (value >= 999.5) return Math.round(value).toLocaleString('en');
  return value >= 99.95 ? value.toFixed(0) : value >= 9.995 ? value.toFixed(1) : value.toFixed(2);
}
