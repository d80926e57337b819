// Savepoints form one stack on a connection, and a rollback undoes all that was written since its savepoint, whoever wrote
// it. So while a nested transaction is open, the other branches of the transaction wait for it to end.
import { SavepointConflictError } from '../../../core/basics/errors.ts';
import { AsyncVariable } from '../../../core/loops/async-context.ts';
import { nextTurn, settlesWithin } from '../../../core/loops/waiting.ts';
import { pendingCalls } from './pending-calls.ts';
import type { Turn, TransactionRecord } from './transaction-record.ts';

/** Another branch goes ahead after this, inside the savepoint, because that may be waiting for it. */
const writePatienceMs = 5000;
/** Siblings often take turns with slow calls, and rarely wait for each other. */
const siblingPatienceMs = 30_000;
/** A commit fails after this, because the nested transaction may be waiting for it. */
const commitPatienceMs = 60_000;

const currentTurn = new AsyncVariable<Turn>();

interface TurnOptions {
  /** Runs first, while other branches can still write. */
  readonly prepare?: () => Promise<void> | undefined;
  /** A listener hardly awaits the code that has called it, so that code is as patient with it as a commit is. */
  readonly isOfListener?: boolean;
}

/** Runs `work`, which opens a savepoint, when no other branch has one open. */
export async function inTurn<T>(
  record: TransactionRecord,
  work: (parent: TransactionRecord, turn: Turn) => Promise<T>,
  { prepare, isOfListener = false }: TurnOptions = {},
): Promise<T> {
  const { turns } = record.shared;
  let other = foreignTurn(record);
  for (; other !== undefined && !other.hasForeignSavepoint; other = foreignTurn(record)) {
    if (await isStuck(other, siblingPatienceMs)) other.hasForeignSavepoint = true;
  }
  if (other !== undefined) other.hasForeignWrite = true;

  const { promise: ended, resolve } = Promise.withResolvers<void>();
  const enclosing = other ?? turnOfCaller(record) ?? turnAround(record);
  const patienceMs = isOfListener ? commitPatienceMs : writePatienceMs;
  const turn: Turn = { root: record.root, parent: enclosing, ended, patienceMs, phase: 'preparing' };
  const parent = other?.record ?? placeOf(record);
  turns.push(turn);
  try {
    // Lets the statements that are on their way reach the connection, and the previous sibling's `catch` run.
    await nextTurn();
    await currentTurn.run(turn, () => prepare?.());
    // A call of the library can have several statements, of which the savepoint must not take some.
    turn.phase = 'draining';
    await pendingCalls(record.transaction);
    turn.phase = 'open';
    await nextTurn();

    return await currentTurn.run(turn, () => work(parent, turn));
  } catch (error) {
    if (turn.hasForeignWrite) parent.shared.hasLostWrite = true;
    turn.phase = 'failed';
    throw error;
  } finally {
    turns.splice(turns.indexOf(turn), 1);
    resolve();
  }
}

/** Runs a write during which no other branch opens a savepoint. @throws SavepointConflictError if one stays open */
export async function exclusively(record: TransactionRecord, write: () => Promise<void>): Promise<void> {
  await innerTurnEnded(record);
  await inTurn(record, write);
}

/** @throws SavepointConflictError if the savepoint that another branch has open doesn't end */
export async function innerTurnEnded(record: TransactionRecord): Promise<void> {
  const other = foreignTurn(record);
  if (other !== undefined && !(await settlesWithin(other.ended, commitPatienceMs))) throw stillRunningError();
}

/** Resolves when no savepoint of another branch can undo a write in `record`. Undefined if none can now. */
export function turnToWrite(record: TransactionRecord): Promise<void> | undefined {
  return turnAfter(record, ['open']);
}

/** The same for a call such as `jobs.stage()`, which a savepoint would otherwise have to wait for. */
export function turnToCall(record: TransactionRecord): Promise<void> | undefined {
  return turnAfter(record, ['draining', 'open']);
}

function turnAfter(record: TransactionRecord, phases: ReadonlyArray<Turn['phase']>): Promise<void> | undefined {
  const other = record.shared.turns.length > 0 ? foreignTurn(record, phases) : undefined;
  if (other === undefined || other.hasForeignWrite) {
    return undefined;
  }

  return isStuck(other, 0).then(goesAhead => {
    if (goesAhead) other.hasForeignWrite = true;
    return turnAfter(record, phases);
  });
}

/** Waits for a turn. Before its savepoint has begun and after its release, it runs no callback that could be waiting. */
async function isStuck(other: Turn, atLeastMs: number): Promise<boolean> {
  const hasEnded = await settlesWithin(other.ended, Math.max(other.patienceMs, atLeastMs));
  return !hasEnded && other.phase === 'open' && other.record !== undefined;
}

/** The transaction or savepoint to which the calling code belongs, although it may use an outer one's EntityManager. */
export function placeOf(record: TransactionRecord): TransactionRecord {
  for (let turn = turnOfCaller(record); turn !== undefined; turn = turn.parent) {
    if (turn.phase === 'open' && turn.record?.isOpen && isWithin(turn.record, record)) return turn.record;
  }

  return unreleased(record);
}

/** Work that outlives a savepoint's release belongs to its parent. */
export function unreleased(record: TransactionRecord): TransactionRecord {
  return record.turn?.phase === 'released' ? unreleased(record.parent!) : record;
}

/** Makes the end of a transaction's callback wait for a nested `transactional()`, which it may not have awaited. */
export function trackNested<T>(record: TransactionRecord, nested: Promise<T>, isSavepoint: boolean): Promise<T> {
  const running = (record.running ??= new Map());
  running.set(nested, isSavepoint);

  return nested.finally(() => running.delete(nested));
}

/** @throws SavepointConflictError if a nested transaction goes on, so that only a part of it would commit */
export function nestedEnded({ running }: TransactionRecord): Promise<void> | undefined {
  return running?.size ? allEnded(() => [...running.keys()]) : undefined;
}

/** Like `nestedEnded`, but after the last flush, which a callback without a savepoint of its own would have needed. */
export function savepointsEnded(record: TransactionRecord): Promise<void> | undefined {
  const { running, shared } = record;
  if (!running?.size) {
    return undefined;
  }
  if (shared.isJoined && running.values().some(isSavepoint => !isSavepoint)) {
    return Promise.reject(stillRunningError());
  }

  return allEnded(() => [...running].flatMap(([nested, isSavepoint]) => (isSavepoint ? [nested] : [])));
}

/** @throws SavepointConflictError */
export async function allEnded(running: () => ReadonlyArray<Promise<unknown>>): Promise<void> {
  const waiting = async () => {
    // A branch may begin its next nested transaction when one ends.
    while (running().length > 0) await Promise.allSettled(running()).then(() => nextTurn());
  };

  if (!(await settlesWithin(waiting(), commitPatienceMs))) throw stillRunningError();
}

/** Whether the calling code runs in a savepoint that is open inside `record`. */
export function isInSavepointOf(record: TransactionRecord): boolean {
  return placeOf(record) !== unreleased(record);
}

/** The innermost turn, unless the calling code is part of it. */
function foreignTurn(record: TransactionRecord, phases?: ReadonlyArray<Turn['phase']>): Turn | undefined {
  // A savepoint inside an abandoned handler's never ends.
  const innermost = record.shared.turns.findLast(turn => {
    return (phases?.includes(turn.phase) ?? true) && turn.record?.parent?.isOpen !== false;
  });
  if (innermost === undefined || !record.root.isOpen) {
    return undefined;
  }

  // A callback of an event emitter or a stream can have a savepoint's EntityManager without its async context.
  const isOwn = isWithin(turnOfCaller(record), innermost) || isWithin(turnAround(record), innermost);
  return isOwn ? undefined : innermost;
}

function turnOfCaller(record: TransactionRecord): Turn | undefined {
  const turn = currentTurn.get();
  return turn?.root === record.root ? turn : undefined;
}

function turnAround(record: TransactionRecord | undefined): Turn | undefined {
  return record && (record.turn ?? turnAround(record.parent));
}

function isWithin<T extends { readonly parent: T | undefined }>(inner: T | undefined, outer: T): boolean {
  return inner !== undefined && (inner === outer || isWithin(inner.parent, outer));
}

function stillRunningError(): SavepointConflictError {
  return new SavepointConflictError('a nested transaction', 'running');
}
