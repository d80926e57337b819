import { TransactionContext, type EntityManager } from '@mikro-orm/core';
import { AsyncVariable } from '../../core/loops/async-context.ts';
import { ormConnectionOf, sqlOf } from '../drivers/mikro-orm.ts';
import { interceptStatements, type SendStatement, type StatementHook } from '../patches/intercept-orm.ts';
import { libraryTable, startingWith } from '../sql/statement-patterns.ts';
import { rollBackIfStuck } from './self-deadlock.ts';
import { turnToWrite } from './state/savepoint-turns.ts';
import { recordOf, type Boundary, type DriverTransaction } from './state/transaction-record.ts';

export interface Statement {
  readonly isRead: boolean;
  /** Whether it changes rows of the application. */
  readonly isChange: boolean;
  readonly transaction: object | undefined;
}

interface Caller {
  readonly boundary: Boundary;
  readonly hook?: (statement: Statement, send: SendStatement) => Promise<unknown>;
}

const currentCaller = new AsyncVariable<Caller & { readonly driver: object }>();
const query = startingWith(/(select|show|explain|with)\b/);
const change = startingWith(/(insert|update|delete|merge|replace|call)\b/);
const changeInQuery = /[()]\s*(insert|update|delete|merge)\s/i;
const lock = /\s(for (no key )?update|for (key )?share|lock in share mode)\b/i;

/** Attributes the statements that `work` sends through the ORM of `em` to `caller`, instead of to an enclosing one. */
export function sendingAs<T>(em: EntityManager, caller: Caller, work: () => T): T {
  watchStatements(em);
  return currentCaller.run({ ...caller, driver: em.getDriver() }, work);
}

/** The transaction of a job, step or unit of work from which the calling code was started. */
export function boundaryOfCaller(em: EntityManager): Boundary | undefined {
  const [caller, context] = [currentCaller.get(), TransactionContext.getEntityManager(em.name)];
  const isOwn = context?.getDriver() === em.getDriver();
  const transaction = isOwn ? context.getTransactionContext<DriverTransaction>() : undefined;

  return (
    (transaction && recordOf(transaction).boundary) ?? (caller?.driver === em.getDriver() ? caller.boundary : undefined)
  );
}

/** From now on, writes wait for the savepoints of other branches. Statements cost nothing extra until the first call. */
export function watchStatements(em: EntityManager): void {
  interceptStatements(em, () => hookOf(em.fork({ disableContextResolution: true })));
}

function hookOf(em: EntityManager): StatementHook {
  return (text, transaction, send) => {
    const sql = sqlOf(text);
    const current = currentCaller.get();
    const hook = current?.driver === em.getDriver() ? current.hook : undefined;
    const isQuery = query.test(sql);
    const isRead = isQuery && !changeInQuery.test(sql);
    const isChange = (isQuery ? !isRead : change.test(sql)) && !libraryTable.test(sql);
    const locksRows = isChange || (isRead && lock.test(sql) && !libraryTable.test(sql));

    const inTurn: SendStatement = within => {
      const record = within && recordOf(within);
      const sent = (record && !isRead ? turnToWrite(record)?.then(() => send(within)) : undefined) ?? send(within);
      const boundary = locksRows ? boundaryOfCaller(em) : undefined;
      if (boundary?.contexts === undefined) return sent;

      const isInside = record?.root === boundary.record.root;
      boundary.contexts.holdsLocks ||= isInside && hook !== undefined;
      return boundary.contexts.holdsLocks && !isInside ? rollBackIfStuck(ormConnectionOf(em), boundary, sent) : sent;
    };

    const run = () => hook?.({ isRead, isChange, transaction }, inTurn) ?? inTurn(transaction);
    const pending = transaction && recordOf(transaction).shared.pendingMessages;

    return pending?.write !== undefined && pending.mustPrecede(sql)
      ? pending.write(transaction!, 'early').then(run)
      : run();
  };
}
