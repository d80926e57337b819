import { execFile } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { promisify } from 'node:util';
import { installKafkaBroker, installKafkaClient } from '../../../scripts/install-kafka.ts';
import { freePorts, ServerProcess } from '../../brokers/support/server-process.ts';

type Settings = Readonly<Record<string, string | number | boolean>>;

export interface KafkaNodeAddress {
  readonly id: number;
  /** Of the plaintext listener. */
  readonly port: number;
  /** The node's own temporary folder. */
  readonly folder: string;
}

export interface KafkaClusterOptions {
  readonly nodes?: number;
  /** @default `KAFKA_VERSION`, or else the newest that is tested */
  readonly version?: string;
  /** Broker properties, which override the defaults. */
  readonly settings?: (node: KafkaNodeAddress, defaults: Settings) => Settings;
  /** More arguments of `kafka-storage format`, such as `--add-scram`. */
  readonly formatArguments?: readonly string[];
  readonly javaArguments?: readonly string[];
}

/** A short-lived broker starts faster without the optimizing compiler. */
const javaArguments = ['-Xmx512m', '-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-XX:-UsePerfData'];

/** Apache Kafka in KRaft mode on free ports, with its data in a temporary folder. Each node is broker and controller. */
export class KafkaCluster {
  readonly nodes: ReadonlyArray<KafkaNodeAddress & { readonly process: ServerProcess }>;
  readonly #folder: string;

  private constructor(nodes: KafkaCluster['nodes'], folder: string) {
    this.nodes = nodes;
    this.#folder = folder;
  }

  /** Also installs the broker and Confluent's client if they are missing. */
  static async start(options: KafkaClusterOptions = {}): Promise<KafkaCluster> {
    const { nodes: count = 1, version, settings, formatArguments = [] } = options;
    installKafkaClient();
    const java = [...javaArguments, ...(options.javaArguments ?? []), '-cp', installKafkaBroker(version)];
    const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'mikro-orm-jobs-kafka-'));
    const ports = await freePorts(2 * count);
    const controllerPorts = ports.splice(count);

    const nodes = await Promise.all(
      ports.map(async (port, id) => {
        const node = { id, port, folder: path.join(folder, String(id)) };
        const defaults = defaultsOf(node, controllerPorts);
        const lines = Object.entries({ ...defaults, ...settings?.(node, defaults) }).map(pair => pair.join('='));
        const file = path.join(folder, `${id}.properties`);
        fs.writeFileSync(file, lines.join('\n'));
        const format = ['format', '--cluster-id', clusterIdOf(folder), '--config', file, ...formatArguments];
        await promisify(execFile)('java', [...java, 'kafka.tools.StorageTool', ...format]);

        const args = [...java, 'kafka.Kafka', file];
        return { ...node, process: new ServerProcess({ program: 'java', args, ready: 'Kafka Server started' }) };
      }),
    );
    await Promise.all(nodes.map(node => node.process.start()));

    return new KafkaCluster(nodes, folder);
  }

  get brokers(): string[] {
    return this.nodes.map(({ port }) => `127.0.0.1:${port}`);
  }

  /** For `kafka({ connection })`. */
  get connection(): { 'bootstrap.servers': string } {
    return { 'bootstrap.servers': this.brokers.join() };
  }

  async stop(): Promise<void> {
    await Promise.all(this.nodes.map(node => node.process.crash()));
    fs.rmSync(this.#folder, { recursive: true, force: true });
  }
}

/** A cluster id is 16 bytes in base64. */
function clusterIdOf(folder: string): string {
  return Buffer.from(folder.slice(-16)).toString('base64url');
}

function defaultsOf({ id, port, folder }: KafkaNodeAddress, controllerPorts: readonly number[]): Settings {
  const count = controllerPorts.length;

  return {
    'process.roles': 'broker,controller',
    'node.id': id,
    'log.dirs': folder,
    'controller.quorum.voters': controllerPorts.map((each, index) => `${index}@127.0.0.1:${each}`).join(),
    'controller.listener.names': 'CONTROLLER',
    listeners: `PLAINTEXT://127.0.0.1:${port},CONTROLLER://127.0.0.1:${controllerPorts[id]}`,
    'advertised.listeners': `PLAINTEXT://127.0.0.1:${port}`,
    'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT',
    'auto.create.topics.enable': false,
    'default.replication.factor': count,
    'min.insync.replicas': Math.min(count, 2),
    'offsets.topic.replication.factor': count,
    'offsets.topic.num.partitions': 2,
    'transaction.state.log.replication.factor': count,
    'transaction.state.log.min.isr': 1,
    'transaction.state.log.num.partitions': 1,
    'group.initial.rebalance.delay.ms': 0,
    'log.cleaner.dedupe.buffer.size': 2 ** 22,
  };
}
