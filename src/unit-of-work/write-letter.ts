import { letterTokens, storedKey } from '../adapter/sql/inbox-content.ts';
import { changeContent, insertContent, parkWaiting, readStored, waitingToken } from '../adapter/sql/replays.ts';
import type { Run } from '../adapter/sql/statement.ts';
import type { Tables } from '../adapter/sql/tables.ts';
import type { Micros } from '../core/basics/clock.ts';
import { laneOf } from '../core/messages/dead-letter-document.ts';
import type { DeadLetter, StoreReason } from './broker-call.ts';
import { placeIn, withPlace } from './dead-letter-format.ts';
import { insertIntoOrder } from './dead-letter-order.ts';

interface LetterWrite {
  readonly consumer: string;
  readonly letter: DeadLetter;
  readonly reason: StoreReason | 'revised';
  readonly document: string;
  /** The time in its receipt. */
  readonly receivedAt: Micros;
  readonly now: Micros;
}

/** Inserts or replaces the content of a message. Call it with the receipt locked. */
export async function writeLetter(run: Run, tables: Tables, write: LetterWrite): Promise<'stored' | 'moved'> {
  const { consumer, letter, reason, receivedAt, now } = write;
  const { message, key, position } = letter;
  // The receipt has the time of an earlier delivery, but only to the millisecond.
  const arrivedAt = Math.min(letter.arrivedAt, receivedAt + 1000);
  const sentAt = position !== undefined ? letter.sentAt : letter.isRedelivery ? undefined : arrivedAt;
  const [known] = await run(readStored(tables, consumer, message.id));
  const place = (known && placeIn(known.head)) ?? { lane: laneOf(letter.source, letter.partition), position, sentAt };
  const values = {
    source: storedKey(letter.source),
    ordering_key: key === null ? null : storedKey(key),
    ordered: letter.isOrdered,
    document: withPlace(write.document, place),
  };
  const wanted = { ...place, ordinal: place.position ?? arrivedAt, receivedAt };
  const sortIn = (isLast: boolean) => {
    const isPartition = letter.partition !== undefined;
    const [row, hasGivenUp] = [{ ...values, consumer }, reason === 'given_up'];
    return insertIntoOrder(run, tables, { row, letter: wanted, isPartition, now, isLast, hasGivenUp });
  };

  if (known === undefined) {
    const isSorted = values.ordered && letter.ordinal === undefined;
    const isLast = reason !== 'found_dead' || mayBeInTurn(letter);
    const { ordinal, previousId } = isSorted ? await sortIn(isLast) : { ordinal: letter.ordinal ?? wanted.ordinal };
    await run(insertContent(tables, { message_id: message.id, consumer, ...values, ordinal, ...stateFor(write) }));
    if (reason === 'waiting' && previousId !== undefined) await run(parkWaiting(tables, consumer, previousId));
    return 'stored';
  }
  if (known.state === 'running' && reason !== 'revised') return 'stored';

  // It keeps its place in the order, unless a corrected `key` has put it into another.
  const hasNewKey = values.ordered && !(known.ordered && known.ordering_key === values.ordering_key);
  const moved = hasNewKey && { ordinal: (await sortIn(false)).ordinal };
  // A redelivery cancels no requested replay, and doesn't know why the message was dead-lettered.
  const hasHadTurn = known.token === waitingToken && (reason === 'failed' || reason === 'given_up');
  const keepsState = (known.state === 'queued' && !hasHadTurn) || reason === 'revised' || reason === 'found_dead';
  await run(changeContent(tables, consumer, message.id, { ...values, ...moved, ...(!keepsState && stateFor(write)) }));

  return known.state === 'queued' && known.source !== values.source ? 'moved' : 'stored';
}

function stateFor({ letter, reason, now }: LetterWrite) {
  if (reason === 'waiting') return { state: 'queued', token: waitingToken, due_at: now } as const;

  // A letter without a key is overtaken, so it must hold none that a corrected `read` or `key` gives it later.
  const holds = letter.isOrdered && (reason === 'found_dead' ? mayBeInTurn(letter) : reason !== 'given_up');
  return { state: 'stored', token: holds ? letterTokens.holds : null, due_at: null } as const;
}

/** Whether the process that dead-lettered it may have died before storing it. A copy that was published again is overtaken. */
function mayBeInTurn({ isRedelivery, partition }: DeadLetter): boolean {
  return isRedelivery || partition !== undefined;
}
