import { html, type Content, type Html } from '../html.ts';

export interface Column<Row> {
  /** The column header. On narrow screens, where each row becomes a card, it precedes the value. */
  readonly label: string;
  readonly cell: (row: Row) => Content;
  /**
   * `number`: right-aligned. `wide`: fills the remaining width. `main`: the heading of the row's card on narrow
   * screens. `small`: as narrow as possible. `pick`: a checkbox. `actions`: buttons.
   */
  readonly kind?: 'number' | 'wide' | 'main' | 'small' | 'pick' | 'actions';
}

export interface TableOptions<Row> {
  /** Describes the rows for screen readers. */
  readonly caption: string;
  readonly columns: ReadonlyArray<Column<Row>>;
  readonly rows: readonly Row[];
  /** A key for each row, so that auto-refresh can update the row in place. @default rows aren't updated */
  readonly rowKey?: (row: Row) => string;
}

/** A table whose rows become cards on narrow screens. Explicit ARIA roles keep its semantics in the card layout. */
export function table<Row>({ caption, columns, rows, rowKey }: TableOptions<Row>): Html {
  return html` <table role="table" class="table">
    <caption class="sr">
      ${caption}
    </caption>
    <thead role="rowgroup">
      <tr role="row">
        ${columns.map(headOf)}
      </tr>
    </thead>
    <tbody role="rowgroup">
      ${rows.map(
        row =>
          html`<tr role="row" ${rowKey !== undefined && html` data-live="${rowKey(row)}"`}>
            ${columns.map(column => cellOf(column, row))}
          </tr>`,
      )}
    </tbody>
  </table>`;
}

function headOf<Row>({ label, kind }: Column<Row>): Html {
  return html`<th role="columnheader" scope="col" class="${kind}">
    ${kind === 'pick' || kind === 'actions' ? html`<span class="sr">${label}</span>` : label}
  </th>`;
}

function cellOf<Row>({ label, kind, cell }: Column<Row>, row: Row): Html {
  const content = cell(row);
  const isEmpty = content === null || content === undefined || content === false || content === '';
  return html`<td role="cell" class="${kind}${isEmpty && ' empty'}" data-label="${label}"><div>${content}</div></td>`;
}
