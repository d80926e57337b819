import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { freePort } from '../../../scripts/postgres-server.ts';
import { folderWith, ServerProcess } from './server-process.ts';

/** A Redis on a free port that persists every write before confirming it. */
export class RedisServer extends ServerProcess {
  readonly port: number;
  readonly #folder: string;

  private constructor(programs: string, port: number, folder: string) {
    super({
      program: path.join(programs, 'redis-server'),
      args: [
        '--bind',
        '127.0.0.1',
        '--port',
        String(port),
        '--dir',
        folder,
        '--appendonly',
        'yes',
        '--appendfsync',
        'always',
      ],
      ready: 'Ready to accept connections',
    });
    this.port = port;
    this.#folder = folder;
  }

  /** The location of the program; null if it isn't installed and micromamba isn't available. */
  static find(): string | null {
    return folderWith('redis-server');
  }

  static async start(programs: string): Promise<RedisServer> {
    const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'mikro-orm-jobs-redis-'));
    const server = new RedisServer(programs, await freePort(), folder);
    await server.start();

    return server;
  }

  async stop(): Promise<void> {
    await this.crash();
    fs.rmSync(this.#folder, { recursive: true, force: true });
  }
}
