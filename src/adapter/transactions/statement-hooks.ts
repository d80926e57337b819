import { TransactionContext, type EntityManager } from '@mikro-orm/core';
import { AsyncVariable } from '../../core/loops/async-context.ts';
import { ormConnectionOf } from '../drivers/mikro-orm.ts';
import { interceptStatements, type SendStatement } from '../patches/intercept-orm.ts';
import { startingWith } from '../sql/statement-patterns.ts';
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
const read = startingWith(/(select|show|explain)\b/);
const change = startingWith(/(insert|update|delete|merge|replace|with|call)\b/);
const libraryTable = /["`]durable_/;

/** Attributes the statements that `work` sends through the ORM of `em` to `caller`, instead of to an enclosing one. */
export function sendingAs<T>(em: EntityManager, caller: Caller, work: () => T): T {
  watchStatements(em);
  return currentCaller.run({ ...caller, driver: em.getDriver() }, work);
}

/** From now on, writes wait for the savepoints of other branches. Statements cost nothing extra until the first call. */
export function watchStatements(em: EntityManager): void {
  const [driver, connection, { name }] = [em.getDriver(), ormConnectionOf(em), em];

  interceptStatements(em, (query, transaction, send) => {
    const sql = typeof query === 'string' ? query : '';
    const isRead = read.test(sql);
    if (isRead && currentCaller.get() === undefined) return send(transaction);

    const statement = { isRead, isChange: change.test(sql) && !libraryTable.test(sql), transaction };
    const current = currentCaller.get();
    const caller = current?.driver === driver ? current : undefined;
    const context = TransactionContext.getEntityManager(name);
    const own = context?.getDriver() === driver ? context.getTransactionContext<DriverTransaction>() : undefined;
    const boundary = caller?.boundary ?? (own && recordOf(own).boundary);

    const inTurn: SendStatement = within => {
      const record = within && recordOf(within);
      const sent = (record && !isRead ? turnToWrite(record)?.then(() => send(within)) : undefined) ?? send(within);
      const mayBlock = statement.isChange && boundary?.contexts?.hasWritten && record?.root !== boundary.record.root;

      return mayBlock ? rollBackIfStuck(connection, boundary, sent) : sent;
    };

    return caller?.hook?.(statement, inTurn) ?? inTurn(transaction);
  });
}
