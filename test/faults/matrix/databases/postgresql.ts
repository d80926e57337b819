import type { Socket } from 'node:net';
import pg from 'pg';
import type { Database, StatementListener } from '../contracts.ts';

export const database: Database = {
  name: 'postgresql',
  hasSingleWriter: false,
  exemptions: {},
  create: async options => (await import('../harness/postgresql-instance.ts')).PostgresqlInstance.create(options),
  open: async (clientUrl, options) => (await import('@mikro-orm/postgresql')).MikroORM.init({ ...options, clientUrl }),
  watch,
};

function watch(listener: StatementListener): void {
  const query = Reflect.get(pg.Client.prototype, 'query') as (...args: unknown[]) => unknown;
  const connect = Reflect.get(pg.Client.prototype, 'connect') as (...args: unknown[]) => unknown;

  Reflect.set(
    pg.Client.prototype,
    'query',
    function (this: pg.Client, first: string | pg.QueryConfig, ...rest: unknown[]) {
      const result = query.call(this, first, ...rest);
      listener.sent(typeof first === 'string' ? first : first.text);
      return result;
    },
  );
  Reflect.set(pg.Client.prototype, 'connect', function (this: pg.Client, ...args: unknown[]) {
    const { connection } = this;
    listener.uses(connection.stream as Socket, () => Reflect.get(this, 'readyForQuery') !== true);
    // A connection that ends after an error is the same failure, not a second one.
    let hasFailed = false;
    connection.on('errorMessage', () => {
      hasFailed = true;
      listener.failed();
    });
    connection.on('end', () => hasFailed || listener.failed());
    return connect.apply(this, args);
  });
}
