import { execFile, spawnSync } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { promisify } from 'node:util';
import { freePort } from '../../../scripts/postgres-server.ts';
import { folderWith, ServerProcess } from './server-process.ts';

/** A RabbitMQ on a free port, with its data in a temporary folder. */
export class RabbitmqServer {
  readonly url: string;
  readonly #folder: string;
  readonly #env: NodeJS.ProcessEnv;
  readonly #process: ServerProcess;

  private constructor(folder: string, [port, nodePort, mapperPort]: readonly number[], programs: string) {
    this.url = `amqp://guest:guest@127.0.0.1:${port}`;
    this.#folder = folder;
    this.#env = {
      ...process.env,
      PATH: [programs, process.env.PATH].join(path.delimiter),
      HOME: folder,
      RABBITMQ_NODENAME: 'test@localhost',
      RABBITMQ_NODE_IP_ADDRESS: '127.0.0.1',
      RABBITMQ_NODE_PORT: String(port),
      RABBITMQ_DIST_PORT: String(nodePort),
      ERL_EPMD_ADDRESS: '127.0.0.1',
      ERL_EPMD_PORT: String(mapperPort),
      // It may be ended while it still knows of the server.
      ERL_EPMD_RELAXED_COMMAND_CHECK: '1',
      RABBITMQ_MNESIA_BASE: path.join(folder, 'data'),
      RABBITMQ_LOG_BASE: folder,
      RABBITMQ_LOGS: '-',
      RABBITMQ_ENABLED_PLUGINS_FILE: path.join(folder, 'plugins'),
      RABBITMQ_PID_FILE: path.join(folder, 'pid'),
    };
    this.#process = new ServerProcess({
      program: 'rabbitmq-server',
      env: this.#env,
      ready: 'Server startup complete',
    });
  }

  /** Where the programs are; null: this machine has none, and no micromamba to get them. */
  static find(): string | null {
    return folderWith('rabbitmq-server', '/usr/lib/rabbitmq/bin');
  }

  /** @param config lines of `rabbitmq.conf` */
  static async start(programs: string, config: readonly string[] = []): Promise<RabbitmqServer> {
    const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'mikro-orm-jobs-rabbitmq-'));
    const server = new RabbitmqServer(folder, [await freePort(), await freePort(), await freePort()], programs);
    if (config.length > 0) {
      server.#env.RABBITMQ_CONFIG_FILE = path.join(folder, 'rabbitmq.conf');
      fs.writeFileSync(server.#env.RABBITMQ_CONFIG_FILE, `${config.join('\n')}\n`);
    }
    await server.start();

    return server;
  }

  start(): Promise<void> {
    return this.#process.start();
  }

  /** Runs `rabbitmqctl`, and resolves with its output. */
  async control(...args: readonly string[]): Promise<string> {
    return (await promisify(execFile)('rabbitmqctl', ['-q', ...args], { env: this.#env, cwd: this.#folder })).stdout;
  }

  /** As if the power failed. */
  crash(): Promise<void> {
    return this.#process.crash();
  }

  async stop(): Promise<void> {
    await this.crash();
    // It is started by the server, and outlives it.
    spawnSync('epmd', ['-kill'], { env: this.#env });
    fs.rmSync(this.#folder, { recursive: true, force: true });
  }
}
