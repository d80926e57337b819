import type { Output } from '../terminal.ts';
import { lineOf, terminalSafeJson, truncateSpans, widthOfSpans, type Span } from './span.ts';

export type Cell = Span | readonly Span[];

export interface Column {
  readonly title: string;
  /** Right-aligns the cells, as for numbers. @default left */
  readonly align?: 'right';
}

/** Writes formatted output to a stream. */
export class Printer {
  readonly #output: Output;

  constructor(output: Output) {
    this.#output = output;
  }

  /** Writes a line without truncating it. The terminal wraps it if necessary. */
  line(...spans: readonly Span[]): void {
    this.#output.write(`${lineOf(spans, this.#output)}\n`);
  }

  /** Writes a line, truncated to the terminal's width. */
  row(...spans: readonly Span[]): void {
    this.line(...truncateSpans(spans, this.#output.columns ?? Infinity));
  }

  /** Writes a multi-line string, prefixing each line with `indent`. */
  text(text: string, indent = ''): void {
    text.split(/\r?\n/).forEach(line => this.line(indent, line));
  }

  /** Writes a table. Columns whose cells are all empty are omitted. */
  table(columns: readonly Column[], rows: ReadonlyArray<readonly Cell[]>): void {
    const cells = rows.map(row => row.map(spansOf));
    const shown = columns.flatMap(({ title, align }, index) => {
      const widths = cells.map(row => widthOfSpans(row[index]!));
      const isEmpty = widths.every(width => width === 0);
      return isEmpty ? [] : [{ index, title, align, width: Math.max(title.length, ...widths) }];
    });

    const fitting = fittedTo(this.#output.columns, shown);

    if (shown.some(({ title }) => title !== '')) {
      this.#row(fitting.map(column => ({ ...column, spans: [{ text: column.title, style: 'dim' }] })));
    }
    cells.forEach(row => this.#row(fitting.map(column => ({ ...column, spans: row[column.index]! }))));
  }

  json(value: unknown): void {
    this.#output.write(`${terminalSafeJson(value, 2)}\n`);
  }

  /** Writes one JSON document on a single line, for streaming output. */
  jsonLine(value: unknown): void {
    this.#output.write(`${terminalSafeJson(value)}\n`);
  }

  #row(cells: ReadonlyArray<{ width: number; align: 'right' | undefined; spans: readonly Span[] }>): void {
    const spans = cells.flatMap(({ width, align, spans }, index): Span[] => {
      const shown = truncateSpans(spans, width);
      const space = ' '.repeat(width - widthOfSpans(shown));
      const gap = index === 0 ? '' : columnGap;
      return align === 'right' ? [gap + space, ...shown] : [gap, ...shown, space];
    });

    this.row(...spans);
  }
}

const columnGap = '  ';
/** The minimum width to which a column is shrunk. A narrower one would be unreadable. */
const minColumnWidth = 8;

/**
 * Fits a table to the terminal by shrinking the widest columns. Cutting off the end of each row instead would lose the
 * last column, where `status` prints the command to run next.
 */
function fittedTo<C extends { readonly width: number }>(columns: number | null, all: readonly C[]): readonly C[] {
  const total = all.reduce((sum, { width }) => sum + width + columnGap.length, -columnGap.length);
  const widest = all.reduce((best, column, index) => (column.width > all[best]!.width ? index : best), 0);
  if (columns === null || total <= columns || all.length === 0 || all[widest]!.width <= minColumnWidth) {
    return all;
  }

  const second = Math.max(...all.filter((_, index) => index !== widest).map(({ width }) => width), minColumnWidth);
  const width = Math.max(all[widest]!.width - (total - columns), Math.min(second, all[widest]!.width - 1));
  return fittedTo(columns, all.with(widest, { ...all[widest]!, width }));
}

function spansOf(cell: Cell): readonly Span[] {
  return typeof cell === 'string' || 'text' in cell ? [cell] : cell;
}
