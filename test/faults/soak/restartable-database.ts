import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { MysqlServer } from '../../../scripts/mysql-server.ts';
import { PostgresServer } from '../../../scripts/postgres-server.ts';
import { urlVariables } from '../../support/mysql.ts';
import type { Driver } from '../../support/orm.ts';
import { pause } from './pause.ts';

const uptimeMs = 55_000;

/** A database server of our own that is stopped or crashes about once a minute, and comes back with its data. */
export class RestartableDatabase {
  restarts = 0;
  readonly #folder: string;
  readonly #server: PostgresServer | MysqlServer;

  private constructor(folder: string, server: PostgresServer | MysqlServer) {
    this.#folder = folder;
    this.#server = server;
  }

  /** Also sets the environment variable by which this process and its children find the server. */
  static async start(driver: Exclude<Driver, 'sqlite'>): Promise<RestartableDatabase> {
    const folder = fs.mkdtempSync(path.join(os.tmpdir(), `mikro-orm-jobs-${driver}-`));
    if (driver === 'postgresql') PostgresServer.initialise(folder);
    else MysqlServer.initialise(driver, folder);

    const server = await (driver === 'postgresql' ? PostgresServer.start(folder) : MysqlServer.start(driver, folder));
    process.env[{ postgresql: 'TEST_PG_URL', ...urlVariables }[driver]] = server.url;

    return new RestartableDatabase(folder, server);
  }

  async restartUntil(over: AbortSignal): Promise<void> {
    for (;;) {
      await pause(uptimeMs, over);
      if (over.aborted) return;
      await (this.restarts % 2 === 0 ? this.#server.stop() : this.#server.crash());
      await delay(500);
      await this.#server.start();
      this.restarts++;
    }
  }

  async stop(): Promise<void> {
    await this.#server.stop();
    fs.rmSync(this.#folder, { recursive: true, force: true });
  }
}
