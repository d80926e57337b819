import { numberText } from '../../admin/operator/format.ts';
import type { AttemptState, JobState } from '../../index.ts';
import { html, type Content, type Html } from '../html.ts';

/** A state's name with a small status marker. */
export function stateBadge(state: JobState | AttemptState): Html {
  return html`<span class="state ${state}">${state}</span>`;
}

/** A short label, such as `paused` or `repaired`. */
export function badge(text: string, kind: 'plain' | 'warn' | 'bad' | 'good' = 'plain'): Html {
  return html`<span class="badge ${kind}">${text}</span>`;
}

/** A dropdown button that opens a small form. It works without JavaScript. */
export function dropdown(label: Content, kind: 'primary' | 'danger' | 'plain', content: Content): Html {
  return html`<details class="drop" name="drop">
    <summary class="button ${kind}">${label}</summary>
    <div class="panel">${content}</div>
  </details>`;
}

interface Empty {
  readonly title: string;
  readonly text: Content;
  /** A code sample that shows how to create the table's first entry, such as enqueuing a job. */
  readonly code?: string;
}

/** The empty state of a table: it explains what would appear there. */
export function empty({ title, text, code }: Empty): Html {
  return html` <div class="empty-state">
    <h2>${title}</h2>
    <p>${text}</p>
    ${code !== undefined && html`<pre><code>${code}</code></pre>`}
  </div>`;
}

export interface Notice {
  readonly kind: 'good' | 'bad' | 'warn' | 'plain';
  readonly text: Content;
}

/** A banner with an action's result or an error. */
export function notice({ kind, text }: Notice): Html {
  return html`<div class="notice ${kind}" role="${kind === 'bad' ? 'alert' : 'status'}">${text}</div>`;
}

/** `1 job`, `1,204 jobs`. */
export function jobsText(count: number, isMore = false): string {
  return `${numberText(count, isMore)} ${count === 1 && !isMore ? 'job' : 'jobs'}`;
}

/** A two-column list of names and values. Entries without a value are omitted. */
export function propertyList(list: ReadonlyArray<readonly [name: Content, value: Content]>): Html {
  const entries = list.filter(([, value]) => value !== null && value !== undefined && value !== false && value !== '');
  return html`<dl class="facts">
    ${entries.map(
      ([name, value]) =>
        html`<div>
          <dt>${name}</dt>
          <dd>${value}</dd>
        </div>`,
    )}
  </dl>`;
}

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

interface TableOptions<Row> {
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
