import { execFile, spawnSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { promisify } from 'node:util';
import { folderWith, freePorts, ServerProcess } from './server-process.ts';

interface NodeSettings {
  readonly name: string;
  /** The nodes of a cluster share the port of epmd and the Erlang cookie. */
  readonly mapperPort: number;
  readonly cookie: string;
  /** Lines of `rabbitmq.conf`. */
  readonly config: readonly string[];
}

/** A RabbitMQ on a free port, with its data in a temporary folder. */
export class RabbitmqServer {
  readonly url: string;
  /** The Erlang node name. */
  readonly name: string;
  readonly #folder: string;
  readonly #env: NodeJS.ProcessEnv;
  readonly #process: ServerProcess;

  private constructor(programs: string, [port, nodePort]: readonly number[], settings: NodeSettings) {
    const { name, mapperPort, cookie, config } = settings;
    const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'mikro-orm-jobs-rabbitmq-'));
    fs.writeFileSync(path.join(folder, '.erlang.cookie'), cookie, { mode: 0o400 });
    fs.writeFileSync(path.join(folder, 'rabbitmq.conf'), `${config.join('\n')}\n`);

    this.name = name;
    this.url = `amqp://guest:guest@127.0.0.1:${port}`;
    this.#folder = folder;
    this.#env = {
      ...process.env,
      PATH: [programs, process.env.PATH].join(path.delimiter),
      HOME: folder,
      RABBITMQ_NODENAME: name,
      ...(config.length > 0 && { RABBITMQ_CONFIG_FILE: path.join(folder, 'rabbitmq.conf') }),
      RABBITMQ_NODE_IP_ADDRESS: '127.0.0.1',
      RABBITMQ_NODE_PORT: String(port),
      RABBITMQ_DIST_PORT: String(nodePort),
      // By default the port for other nodes is open on every interface.
      RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: `-kernel inet_dist_use_interface {127,0,0,1} ${process.env.RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS ?? ''}`,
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

  /** The location of the programs; null if they aren't installed and micromamba isn't available. */
  static find(): string | null {
    const debian = '/usr/lib/rabbitmq/bin';
    const folder = folderWith('rabbitmq-server', debian);

    // Debian's script in `/usr/sbin` switches to the user `rabbitmq`, who can't read the temporary folder.
    return folder === '/usr/sbin' && fs.existsSync(debian) ? debian : folder;
  }

  /** @param config lines of `rabbitmq.conf` */
  static async start(programs: string, config: readonly string[] = []): Promise<RabbitmqServer> {
    const [mapperPort, ...ports] = await freePorts(3);
    const settings = { name: 'test@localhost', mapperPort: mapperPort!, cookie: randomUUID(), config };
    const server = new RabbitmqServer(programs, ports, settings);
    await server.start();

    return server;
  }

  /** The three nodes of a cluster, not yet started. The first has to run before the others start and join it. */
  static async clusterNodes(programs: string): Promise<RabbitmqServer[]> {
    const [mapperPort, ...ports] = await freePorts(7);
    const cookie = randomUUID();

    return ['a@localhost', 'b@localhost', 'c@localhost'].map((name, index) => {
      const peers = [...new Set(['a@localhost', name])];
      const config = [
        'cluster_formation.peer_discovery_backend = classic_config',
        ...peers.map((peer, place) => `cluster_formation.classic_config.nodes.${place + 1} = ${peer}`),
      ];
      return new RabbitmqServer(programs, ports.slice(2 * index), { name, mapperPort: mapperPort!, cookie, config });
    });
  }

  start(): Promise<void> {
    return this.#process.start();
  }

  /** Runs `rabbitmqctl`, and resolves with its output. */
  async control(...args: readonly string[]): Promise<string> {
    return (await promisify(execFile)('rabbitmqctl', ['-q', ...args], { env: this.#env, cwd: this.#folder })).stdout;
  }

  /** Kills the server, as in a power failure. */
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
