import { SchemaMissingError } from '../../core/basics/errors.ts';
import type { DoneBy } from '../../core/contracts/audit-queries.ts';
import type { DeadLetterBatch, DeadLetterSelection, InboxFilter } from '../../core/contracts/messages.ts';
import { nextTurn } from '../../core/loops/waiting.ts';
import { noteOf } from '../../core/stores/audit-note.ts';
import { isPermissionDenied } from '../sql/database-errors.ts';
import { deleteContent } from '../sql/inbox-content.ts';
import {
  countDeadLettered,
  deadLetteredWithin,
  discardReceipts,
  finishedRangeEnd,
  isLookup,
  ordinalRangeEnd,
  replayableWithin,
  requestReplays,
  type DeadLetterScope,
  type Range,
  type RangeEnd,
  type ReceiptKey,
} from '../sql/inbox-dead-letters.ts';
import type { Run } from '../sql/statement.ts';
import { contentStates } from '../sql/stored-documents.ts';
import type { Numeric } from '../sql/table-rows.ts';
import { AuditTrail } from './audit-trail.ts';
import type { StoreDeps } from './store-deps.ts';
import { canReadContent } from './stored-content.ts';

/** No index has the messages of several keys in order, so a lookup reads all their ids at once. More need a scan. */
const maxLookedUp = 5000;
const rowsPerRange = 500;

/** The dead letters of `inbox.replayAll()`. Only the positions of one consumer are comparable. */
export async function selectForReplay(deps: StoreDeps, filter: InboxFilter): Promise<DeadLetterSelection> {
  const { tables, read } = deps.bulkSearching ?? deps.session;
  const { counts, matched, scope } = await count(deps, filter, { countsReplayable: true });

  return {
    matched,
    changeable: counts.reduce((sum, { replayable }) => sum + Number(replayable), 0),
    async *batches(nextSize) {
      for (const { consumer } of counts.filter(({ replayable }) => Number(replayable) > 0)) {
        yield* inBatches(nextSize, {
          endAfter: async after =>
            isLookup(scope) ? [] : read(ordinalRangeEnd(tables, consumer, after, rowsPerRange)),
          rowsWithin: range => read(replayableWithin(tables, scope, consumer, range)),
        });
      }
    },
    change: (batch, by) => queueReplays(deps, batch, by, scope),
  };
}

/** Returns the ids of the messages that it has queued, in the order of the batch. */
export async function queueReplays(
  deps: StoreDeps,
  batch: DeadLetterBatch,
  by: DoneBy,
  scope?: DeadLetterScope,
): Promise<string[]> {
  const write = new AuditTrail(deps).write(by, (row: ReceiptKey) => noteFor('replay_message', row, 'resent'));
  const rows = await write(requestReplays(deps.session.tables, batch, deps.clock.now(), scope));
  const queued = new Set(rows.map(row => row.message_id));

  return batch.ids.filter(id => queued.has(id));
}

/** The dead letters of `inbox.discard()`. */
export async function selectForDiscard(deps: StoreDeps, filter: InboxFilter): Promise<DeadLetterSelection> {
  const { tables, read } = deps.bulkSearching ?? deps.session;
  if (filter.keys !== undefined && !(await canReadContent(deps, read))) {
    // Finding no message would look like a complete erasure.
    await assertNoHiddenContent(deps, read);
  }
  const { matched, scope } = await count(deps, filter, { countsReplayable: false });

  return {
    matched,
    changeable: matched,
    batches: nextSize => {
      return inBatches(nextSize, {
        endAfter: async after => (isLookup(scope) ? [] : read(finishedRangeEnd(tables, scope, after, rowsPerRange))),
        rowsWithin: range => read(deadLetteredWithin(tables, scope, range)),
      });
    },
    change: (batch, by) => discard(deps, batch, by, scope),
  };
}

/** Receipts come first, because a consumer holds the lock on a receipt while it stores the content. */
function discard(deps: StoreDeps, batch: DeadLetterBatch, by: DoneBy, scope: DeadLetterScope): Promise<string[]> {
  const { tables, atomically } = deps.session;

  return atomically(async run => {
    const receipts = await run(discardReceipts(tables, batch, scope, deps.clock.now()));
    if (receipts.length > 0) {
      await eraseContent(deps, run, batch.consumer, receipts);
    }
    const notes = receipts.map(row => noteFor('discard_message', row, 'discarded'));
    await new AuditTrail(deps).note(run, by, notes);

    return receipts.map(row => row.message_id);
  });
}

async function eraseContent(deps: StoreDeps, run: Run, consumer: string, receipts: readonly ReceiptKey[]) {
  const { tables } = deps.session;
  if (!(await canReadContent(deps, run))) {
    return assertNoHiddenContent(deps, run);
  }

  // Dead letters that aren't stored need no DELETE privilege.
  const ids = (await run(contentStates(tables, receipts))).map(row => row.message_id);
  if (ids.length > 0) {
    await run(deleteContent(tables, consumer, ids)).catch((error: unknown) => {
      throw isPermissionDenied(error) ? missingGrants(deps) : error;
    });
  }
}

async function assertNoHiddenContent(deps: StoreDeps, run: Run): Promise<void> {
  if (await deps.dialect.mayHideRows?.(run, deps.session.tables.content)) {
    throw missingGrants(deps);
  }
}

function missingGrants({ session }: StoreDeps): SchemaMissingError {
  return new SchemaMissingError({ grants: [`select, delete on ${session.tables.content.sql}`] });
}

interface Ranges {
  endAfter(after: number | null): Promise<readonly RangeEnd[]>;
  rowsWithin(range: Range): Promise<ReceiptKey[]>;
}

async function* inBatches(nextSize: () => number, ranges: Ranges): AsyncGenerator<DeadLetterBatch> {
  let after: number | null = null;
  do {
    const end: Numeric | null = (await ranges.endAfter(after))[0]?.up_to ?? null;
    const upTo: number | null = end === null ? null : Number(end);
    const left = await ranges.rowsWithin({ after, upTo });

    while (left.length > 0) {
      const rows = left.splice(0, nextSize());
      for (const consumer of new Set(rows.map(row => row.consumer))) {
        yield { consumer, ids: rows.filter(row => row.consumer === consumer).map(row => row.message_id) };
      }
    }
    after = upTo;
    // SQLite is synchronous: yield to the event loop, also after a range without matches.
    await nextTurn();
  } while (after !== null);
}

async function count(deps: StoreDeps, filter: InboxFilter, { countsReplayable }: { countsReplayable: boolean }) {
  const { tables, read } = deps.bulkSearching ?? deps.session;
  const hasContent = await canReadContent(deps, read);
  const counts =
    filter.keys === undefined || hasContent
      ? await read(countDeadLettered(tables, filter, countsReplayable && hasContent))
      : [];
  const matched = counts.reduce((sum, row) => sum + Number(row.matched), 0);
  // Not the current time, because this process's clock may lag behind the consumers'.
  const until = counts.reduce((newest, row) => Math.max(newest, Number(row.newest)), 0);

  return { counts, matched, scope: { ...filter, until, scansKeys: matched > maxLookedUp } };
}

function noteFor(action: 'replay_message' | 'discard_message', { message_id, consumer }: ReceiptKey, answer: string) {
  return noteOf(action, { scope: null, id: message_id }, answer, { consumer });
}
