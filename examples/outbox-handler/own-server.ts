import { fork } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import path from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { MysqlServer, type MysqlFlavor } from '../../scripts/mysql-server.ts';
import { PostgresServer } from '../../scripts/postgres-server.ts';
import { log } from './log.ts';

const titles = { postgres: 'PostgreSQL', mysql: 'MySQL', mariadb: 'MariaDB' };
type Kind = keyof typeof titles;

export interface Server {
  readonly url: string;
  stop(): Promise<void>;
}

/** Exits with a message if neither server is installed. */
export function installedMysql(): MysqlFlavor {
  const flavor = (['mysql', 'mariadb'] as const).find(each => MysqlServer.isInstalled(each));
  if (flavor !== undefined) return flavor;

  console.error(
    "Neither MySQL nor MariaDB was found. Install one (`apt-get install mariadb-server`); it needn't run.\n" +
      'Or name a running server: --mysql mysql://user:password@host/an_empty_database',
  );
  process.exit(1);
}

/**
 * Starts a local server with its data below `parent`. A separate process supervises it and stops it when this
 * one exits, so `kill -9` leaves no server behind.
 */
export async function startOwnServer(kind: Kind, parent: string): Promise<Server> {
  log(`starting ${titles[kind]} …`);
  const keeper = fork(import.meta.filename, [kind, path.join(parent, kind)], {
    detached: true,
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
  });
  const ended = once(keeper, 'exit');
  const [url] = (await Promise.race([once(keeper, 'message'), ended])) as unknown[];
  if (typeof url !== 'string') throw new Error(`${titles[kind]} did not start`);

  return {
    url,
    stop: async () => {
      keeper.disconnect();
      await ended;
    },
  };
}

if (process.argv[1] === import.meta.filename) {
  await keep(process.argv[2] as Kind, process.argv[3]!).catch((error: unknown) => {
    console.error(error);
    process.exit(1);
  });
}

async function keep(kind: Kind, folder: string): Promise<void> {
  const parentGone = process.connected ? once(process, 'disconnect') : Promise.resolve();
  initialise(kind, folder);
  await predecessorGone(path.join(folder, kind === 'postgres' ? 'postmaster.pid' : 'pid'));
  if (!process.connected) process.exit();

  const server = await (kind === 'postgres' ? PostgresServer.start(folder) : MysqlServer.start(kind, folder));
  // MikroORM creates the database `shop`.
  if (process.connected) process.send!(kind === 'postgres' ? server.url : `${server.url}/shop`);
  await parentGone;
  await server.stop();
  process.exit();
}

/** Initializes under a temporary name and then renames, so that a kill never leaves an incomplete data folder. */
function initialise(kind: Kind, folder: string): void {
  if (fs.existsSync(folder)) return;

  const draft = `${folder}-${process.pid}`;
  if (kind === 'postgres') PostgresServer.initialise(draft);
  else MysqlServer.initialise(kind, draft);
  if (fs.existsSync(folder)) fs.rmSync(draft, { recursive: true });
  else fs.renameSync(draft, folder);
}

/** The supervisor of a killed run may still be shutting down its server. */
async function predecessorGone(pidFile: string): Promise<void> {
  for (let tries = 0; tries < 100 && fs.existsSync(pidFile); tries++) await wait(100);
}
