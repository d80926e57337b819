import type { BriefDeadLetter, InboxFilter, MessagePosition } from '../../core/contracts/messages.ts';
import { nextTurn } from '../../core/loops/waiting.ts';
import { listBriefly } from '../sql/inbox-dead-letters.ts';
import { discardedError } from '../../core/input/message-error-kind.ts';
import type { Session } from '../sql/session.ts';
import type { StoreDeps } from './store-deps.ts';
import { canReadContent } from './stored-content.ts';

const lettersPerRead = 5000;

/** Lists dead letters with only what groups them, the most recent first. */
export async function briefDeadLetters(
  { dialect, session }: Pick<StoreDeps, 'dialect'> & { readonly session: Session },
  filter: InboxFilter,
  after: MessagePosition | null,
  limit: number,
): Promise<BriefDeadLetter[]> {
  const hasContent = await canReadContent({ dialect, session }, session.read);
  if (filter.keys !== undefined && !hasContent) {
    return [];
  }

  const rows = await session.read(listBriefly(session.tables, filter, { after, limit, hasContent }));
  return rows.map(row => ({
    id: row.message_id,
    consumer: row.consumer,
    name: row.name,
    error: row.state === 'dead_lettered' ? row.error : discardedError,
    at: Number(row.finished_at),
    receivedAt: Number(row.received_at),
    storage: row.storage,
  }));
}

/** Yields all that match, for a bulk call. */
export async function* allBriefDeadLetters(deps: StoreDeps, filter: InboxFilter): AsyncGenerator<BriefDeadLetter[]> {
  const reader = { dialect: deps.dialect, session: deps.bulkSearching ?? deps.session };

  for (let after: MessagePosition | null = null; ; await nextTurn()) {
    const letters = await briefDeadLetters(reader, filter, after, lettersPerRead);
    yield letters;
    if (letters.length < lettersPerRead) return;
    after = letters.at(-1)!;
  }
}
