import { createRequire } from 'node:module';
import type { Socket } from 'node:net';
import type { MysqlFlavor } from '../../../../scripts/mysql-server.ts';
import type { TestOrm } from '../../../support/orm.ts';
import type { Database, StatementListener } from '../contracts.ts';

export function mysqlDatabase(flavor: MysqlFlavor, exemptions: Database['exemptions'] = {}): Database {
  return {
    name: flavor,
    hasSingleWriter: false,
    exemptions: {
      'many step values cannot be stored': 'the tables use utf8mb4, which has every character',
      ...exemptions,
    },
    // `read_only` is a global variable.
    ownServerFaults: ['database read-only for many leases'],
    create: async options => (await import('./mysql-instance.ts')).MysqlInstance.create(flavor, options),
    open: async (clientUrl, options) => {
      const { MikroORM } = (await import(`@mikro-orm/${flavor}`)) as { MikroORM: { init(options: object): unknown } };
      return (await MikroORM.init({ ...options, clientUrl })) as TestOrm;
    },
    watch,
  };
}

/** A statement or a login of mysql2. */
interface Command {
  readonly sql?: string;
  onResult?: (error: unknown, ...results: unknown[]) => void;
}

interface Connection {
  readonly stream: Socket;
  /** The command whose reply is being read. */
  readonly _command?: Command | null;
  addCommand: (this: Connection, command: Command) => Command;
}

function watch(listener: StatementListener): void {
  const mysql = createRequire(import.meta.url)('mysql2') as { Connection: { prototype: object } };
  // Pooled connections share only this base class with the others.
  const prototype = Object.getPrototypeOf(mysql.Connection.prototype) as Connection;
  const { addCommand } = prototype;

  prototype.addCommand = function (command) {
    const { sql, onResult } = command;
    listener.uses(this.stream, () => Boolean(this._command));
    if (sql === undefined) (command as NodeJS.EventEmitter).once('error', () => listener.failed());
    if (onResult !== undefined) {
      command.onResult = (error, ...results) => {
        if (error) listener.failed();
        onResult.call(command, error, ...results);
      };
    }

    addCommand.call(this, command);
    if (sql !== undefined) listener.sent(sql);
    return command;
  };
}
