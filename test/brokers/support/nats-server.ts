import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { freePort } from '../../../scripts/postgres-server.ts';
import { folderOf, ServerProcess } from './server-process.ts';

/** A NATS server with JetStream on a free port, with its data in a temporary folder. */
export class NatsServer extends ServerProcess {
  readonly url: string;
  readonly #folder: string;

  private constructor(programs: string, port: number, folder: string) {
    super({
      program: path.join(programs, 'nats-server'),
      args: ['--addr', '127.0.0.1', '--port', String(port), '--jetstream', '--store_dir', folder],
      ready: 'Server is ready',
    });
    this.url = `nats://127.0.0.1:${port}`;
    this.#folder = folder;
  }

  /** The path of the program; null if it isn't installed. */
  static find(): string | null {
    return folderOf('nats-server', '/usr/sbin');
  }

  static async start(programs: string): Promise<NatsServer> {
    const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'mikro-orm-jobs-nats-'));
    const server = new NatsServer(programs, await freePort(), folder);
    await server.start();

    return server;
  }

  async stop(): Promise<void> {
    await this.crash();
    fs.rmSync(this.#folder, { recursive: true, force: true });
  }
}
