import { execFile } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { promisify } from 'node:util';
import { installKafkaBroker } from '../../../scripts/install-kafka.ts';
import { commandWith } from '../../project/docs/support/procedures.ts';
import type { KafkaCluster } from './kafka-server.ts';

const run = promisify(execFile);
let classPath: Promise<string> | undefined;

/** Runs the command of docs/backups.md that resets a group's offsets. */
export async function resetOffsets(cluster: KafkaCluster, group: string, time: Date): Promise<void> {
  const [, ...flags] = commandWith('docs/backups.md', 'kafka-consumer-groups.sh')
    .replace('host:9092', cluster.brokers[0]!)
    .replace('billing', group)
    .replace('2026-03-14T09:00:00.000Z', time.toISOString())
    .replace('--dry-run', '--execute')
    .split(' ');
  // The class that kafka-consumer-groups.sh runs.
  const command = 'org.apache.kafka.tools.consumer.group.ConsumerGroupCommand';
  const java = ['-XX:TieredStopAtLevel=1', '-cp', await (classPath ??= installKafkaTools())];

  const { stdout } = await run('java', [...java, command, ...flags]);
  // The command also exits with 0 if it refuses, such as for a group that has members.
  if (/^Error/m.test(stdout)) throw new Error(stdout);
}

/** Downloads the jar of Kafka's command line, and returns a class path that also has the broker's jars. */
async function installKafkaTools(): Promise<string> {
  const brokerJars = installKafkaBroker();
  const brokerFolder = path.dirname(brokerJars);
  const version = path.basename(brokerFolder).replace('kafka-', '');
  const folder = `${brokerFolder}-tools`;
  const jar = path.join(folder, `kafka-tools-${version}.jar`);

  if (!fs.existsSync(jar)) {
    const properties = [`-Dartifact=org.apache.kafka:kafka-tools:${version}`, `-DoutputDirectory=${folder}`];
    await run('mvn', ['--batch-mode', '--quiet', 'dependency:copy', ...properties]);
  }

  return [jar, brokerJars].join(path.delimiter);
}
