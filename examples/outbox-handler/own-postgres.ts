import { fork } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import path from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { PostgresServer } from '../../scripts/postgres-server.ts';

export interface Server {
  readonly url: string;
  stop(): Promise<void>;
}

/**
 * Starts a local PostgreSQL server with its data in `folder`. A separate process supervises it and stops it when this
 * one exits, so `kill -9` leaves no server behind.
 */
export async function startOwnPostgres(folder: string): Promise<Server> {
  const keeper = fork(import.meta.filename, [folder], {
    detached: true,
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
  });
  const ended = once(keeper, 'exit');
  const [url] = (await Promise.race([once(keeper, 'message'), ended])) as unknown[];
  if (typeof url !== 'string') throw new Error('PostgreSQL did not start');

  return {
    url,
    stop: async () => {
      keeper.disconnect();
      await ended;
    },
  };
}

if (process.argv[1] === import.meta.filename) {
  await keep(process.argv[2]!).catch((error: unknown) => {
    console.error(error);
    process.exit(1);
  });
}

async function keep(folder: string): Promise<void> {
  const parentGone = process.connected ? once(process, 'disconnect') : Promise.resolve();
  initialise(folder);
  await predecessorGone(folder);
  if (!process.connected) process.exit();

  const server = await PostgresServer.start(folder);
  if (process.connected) process.send!(server.url);
  await parentGone;
  await server.stop();
  process.exit();
}

/** Initializes under a temporary name and then renames, so that a kill never leaves an incomplete data folder. */
function initialise(folder: string): void {
  if (fs.existsSync(folder)) return;

  const draft = `${folder}-${process.pid}`;
  PostgresServer.initialise(draft);
  if (fs.existsSync(folder)) fs.rmSync(draft, { recursive: true });
  else fs.renameSync(draft, folder);
}

/** The supervisor of a killed run may still be shutting down its server. */
async function predecessorGone(folder: string): Promise<void> {
  for (let tries = 0; tries < 100 && fs.existsSync(path.join(folder, 'postmaster.pid')); tries++) await wait(100);
}
