import { RequestContext, TransactionContext, type EntityManager, type UnitOfWork } from '@mikro-orm/core';
import { AsyncVariable } from '../../../core/loops/async-context.ts';

interface Flush {
  readonly unitOfWork: UnitOfWork;
  readonly outer: Flush | undefined;
  /** A hook that enters another context, as with `@CreateRequestContext()`, leaves the flush on purpose. */
  readonly context: object | undefined;
  /** Set while the flush runs. */
  em?: EntityManager | undefined;
}

const currentFlush = new AsyncVariable<Flush>();

/** Lets the hooks of a flush find it. MikroORM puts the transaction of a plain fork's flush into no context. */
export async function followFlush(unitOfWork: UnitOfWork, run: () => Promise<void>): Promise<void> {
  const outer = currentFlush.get();
  const flush: Flush = { unitOfWork, outer: outer?.em && outer, context: currentContext() };
  try {
    await currentFlush.run(flush, run);
  } finally {
    flush.em = undefined;
  }
}

/** MikroORM 7 hides the EntityManager of a unit of work, so it is taken from the `beforeFlush` event. */
export function flushBegins(em: EntityManager): void {
  const flush = currentFlush.get();
  if (flush?.unitOfWork === em.getUnitOfWork(false)) flush.em = em;
}

/** The EntityManagers whose running flushes have led to the calling code. */
export function flushesOfCaller(): EntityManager[] {
  const found: EntityManager[] = [];
  for (let flush = currentFlush.get(); flush !== undefined; flush = flush.outer) {
    if (flush.em !== undefined && flush.context === currentContext()) found.push(flush.em);
  }

  return found;
}

/** Whether a flush of `em` has led to the calling code, which therefore can't flush it. */
export function isInFlushOf(em: EntityManager): boolean {
  for (let flush = currentFlush.get(); flush !== undefined; flush = flush.outer) {
    if (flush.em === em) return true;
  }

  return false;
}

function currentContext(): object | undefined {
  return TransactionContext.currentTransactionContext() ?? RequestContext.currentRequestContext();
}
