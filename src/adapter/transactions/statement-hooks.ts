import type { EntityManager } from '@mikro-orm/core';
import { AsyncVariable } from '../../core/loops/async-context.ts';
import { interceptStatements, type SendStatement } from '../patches/intercept-orm.ts';
import { startingWith } from '../sql/statement-patterns.ts';
import { turnToWrite } from './state/savepoint-turns.ts';
import { recordOf } from './state/transaction-record.ts';

export interface Statement {
  readonly sql: string;
  readonly isRead: boolean;
  readonly transaction: object | undefined;
}

type Hook = (statement: Statement, send: SendStatement) => Promise<unknown>;

const currentHook = new AsyncVariable<{ readonly driver: object; readonly hook: Hook } | undefined>();
const read = startingWith(/(select|show|explain)\b/);

/** Passes the statements that `work` sends through the ORM of `em` to `hook`, instead of to an enclosing call's. */
export function withStatementHook<T>(em: EntityManager, hook: Hook, work: () => T): T {
  watchStatements(em);
  return currentHook.run({ driver: em.getDriver(), hook }, work);
}

export function withoutStatementHook<T>(work: () => T): T {
  return currentHook.run(undefined, work);
}

/** From now on, writes wait for the savepoints of other branches. Statements cost nothing extra until the first call. */
export function watchStatements(em: EntityManager): void {
  const driver = em.getDriver();

  interceptStatements(em, (query, transaction, send) => {
    const sql = typeof query === 'string' ? query : '';
    const inTurn: SendStatement = within => {
      const record = within && recordOf(within);
      const isAtRisk = record?.shared.turns.length && !read.test(sql);

      return (isAtRisk ? turnToWrite(record)?.then(() => send(within)) : undefined) ?? send(within);
    };
    const current = currentHook.get();

    return current?.driver === driver
      ? current.hook({ sql, isRead: read.test(sql), transaction }, inTurn)
      : inTurn(transaction);
  });
}
