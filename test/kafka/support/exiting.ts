import { jobEntities } from '../../../src/index.ts';
import { eventually } from '../../faults/processes/support/wait.ts';
import { spawnNode, type Child } from '../../support/child.ts';
import { createOrm, dbNameOf, dropOrm } from '../../support/orm.ts';
import type { Options } from '../programs/relaying-consumer.ts';
import { KafkaProxy } from './kafka-proxy.ts';
import type { Setting } from './service.ts';

export interface App {
  readonly child: Child;
  readonly proxy: KafkaProxy;
  /** Sends SIGTERM. Rejects unless the process ends within Kubernetes' default grace period. */
  terminate(): Promise<number | null>;
}

/** Runs `relaying-consumer.ts` behind a proxy, and calls `work` once every group has handled a record. */
export async function withApp<T>(setting: Setting, options: Partial<Options>, work: (app: App) => Promise<T>) {
  const [service, orm] = await Promise.all([setting.service(), createOrm('postgresql', jobEntities)]);
  const proxy = await KafkaProxy.start(setting.cluster.nodes[0]!.port);
  const all = { dbName: dbNameOf(orm), connection: proxy.connection, topic: service.name, groups: 1, ...options };
  await service.send(['k/0']);
  const child = spawnNode('test/kafka/programs/relaying-consumer.ts', [JSON.stringify(all)]);
  const terminate = async () => {
    child.process.kill('SIGTERM');
    await eventually(() => child.process.exitCode !== null || child.process.signalCode !== null, 30_000);
    return (await child.exited).code;
  };

  try {
    await child.line('started');
    for (let n = 0; n < all.groups; n++) await eventually(() => child.stdout().includes(`group ${n} runs`));
    return await work({ child, proxy, terminate });
  } finally {
    await child.kill();
    await Promise.all([proxy.stop(), dropOrm(orm)]);
  }
}
