import { beforeEach } from '@jest/globals';
import { letterTokens, storedKey } from '../../../src/adapter/sql/inbox-content.ts';
import { waitingToken } from '../../../src/adapter/sql/replays.ts';
import { sha256 } from '../../../src/core/basics/text.ts';
import {
  type MessageMatches,
  type MessageQuery,
  type MessageSelection,
} from '../../../src/core/internal-api/message-search.ts';
import type { InboxContent, InboxMessage, Jobs } from '../../../src/index.ts';
import type { TestJobs } from '../../support/builders.ts';

export interface DeadLetter {
  readonly id: string;
  readonly consumer?: string;
  readonly name?: string;
  readonly content?: string;
  readonly error?: string;
  readonly key?: string;
  readonly ordinal?: number;
  /** @default true */
  readonly ordered?: boolean;
  /** In microseconds since the Unix epoch. @default 1 */
  readonly received?: number;
  /** Null: it isn't stored. @default 'stored' */
  readonly state?: InboxContent['state'] | null;
  /** Whether a `stored` letter holds its key. @default false, as in version 1.6 */
  readonly holds?: boolean;
  /** @default 'dead_lettered' */
  readonly receipt?: InboxMessage['state'];
  /** In seconds since the Unix epoch; null for a receipt that isn't listed. @default one after the previous one's */
  readonly at?: number | null;
}

/** Writes dead letters as a consumer leaves them, into tables that are empty at the start of each test. */
export function useDeadLetters(on: TestJobs) {
  const execute = (statement: string, params: unknown[] = []) => {
    return on.orm.em.fork().execute<Array<Record<string, unknown>>>(statement, params);
  };
  const insert = async (table: string, rows: readonly object[]) => {
    for (let start = 0; start < rows.length; start += 500) {
      const some = rows.slice(start, start + 500);
      const columns = Object.keys(some[0]!);
      const tuples = some.map(() => `(${columns.map(() => '?').join()})`);
      await execute(`insert into ${table} (${columns.join()}) values ${tuples.join()}`, some.flatMap(Object.values));
    }
  };
  let count = 0;

  beforeEach(async () => {
    count = 0;
    for (const table of ['durable_inbox_content', 'durable_inbox_message', 'durable_job_audit']) {
      await execute(`delete from ${table}`);
    }
  });

  return {
    execute,
    async add(...given: readonly DeadLetter[]): Promise<void> {
      const all = given.map(each => ({ ...defaultsFor(each.id, ++count), ...each }));
      await insert('durable_inbox_message', all.map(receiptRow));
      await insert('durable_inbox_content', all.filter(({ state }) => state !== null).map(contentRow));
    },
    /** Writes messages that wait for a key, from the second `first` on. Only the last has a `due_at`. */
    async addWaiting(key: string, ids: readonly string[], { consumer = 'billing', first = 100 } = {}): Promise<void> {
      const all = ids.map(id => ({ ...defaultsFor(id, ++count), id, key, consumer, state: 'queued' as const }));
      const at = (index: number) => (first + index) * 1_000_000;
      const open = { state: 'failed', failure_count: 0, last_error: null, finished_at: null };
      await insert(
        'durable_inbox_message',
        all.map((each, index) => ({
          ...receiptRow(each),
          ...open,
          received_at: at(index),
        })),
      );
      await insert(
        'durable_inbox_content',
        all.map((each, index) => ({
          ...contentRow(each),
          token: waitingToken,
          due_at: index === all.length - 1 ? at(index) : null,
        })),
      );
    },
    /** The ids of the content rows, or of those in one state. */
    async stored(state?: InboxContent['state']): Promise<string[]> {
      const rows = await execute('select message_id, state from durable_inbox_content');
      return rows.flatMap(row => (state === undefined || row.state === state ? String(row.message_id) : [])).sort();
    },
  };
}

function defaultsFor(id: string, position: number) {
  const message = { consumer: 'billing', name: 'order.paid', content: `content of ${id}`, error: 'Error: refused' };
  const order = { ordinal: position, ordered: true, received: 1 };
  return { ...message, ...order, state: 'stored', receipt: 'dead_lettered', at: position } as const;
}

type Complete = Required<Omit<DeadLetter, 'key' | 'holds'>> & Pick<DeadLetter, 'key' | 'holds'>;

function receiptRow({ id, consumer, name, content, error, receipt, received, at }: Complete) {
  const isLeased = receipt === 'processing';

  return {
    ...{ message_id: id, consumer, name, version: '1', content_hash: sha256(content), state: receipt },
    ...{ token: isLeased ? 'token' : null, lease_until: isLeased ? 1 : null, failure_count: 1, last_error: error },
    ...{ received_at: received, finished_at: at && at * 1_000_000 },
  };
}

function contentRow({ id, consumer, content, key, ordinal, ordered, state, holds }: Complete) {
  return {
    ...{ message_id: id, consumer, ordering_key: key === undefined ? null : storedKey(key), ordinal, state },
    ...{
      due_at: state === 'queued' || state === 'running' ? 1 : null,
      token: state === 'running' ? 'token' : holds ? letterTokens.holds : null,
    },
    ...{ source: `shop/${consumer}`, ordered },
    document: JSON.stringify({ content, key: key ?? null }),
  };
}

/** Runs the search of the dashboard and the CLI. */
export function search(
  { inbox }: Pick<Jobs, 'inbox'>,
  selection: string | MessageSelection,
  { mask = text => text, depth = 10_000 }: { readonly mask?: MessageQuery['mask']; readonly depth?: number } = {},
): Promise<MessageMatches<unknown>> {
  const query = typeof selection === 'string' ? { by: 'text' as const, text: selection, depth, limit: 50 } : selection;
  return inbox.search({ ...query, mask });
}
