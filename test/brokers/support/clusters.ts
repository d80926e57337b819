import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { jetstreamManager, type JetStreamManager } from '@nats-io/jetstream';
import { connect as connectToNats, nanos } from '@nats-io/transport-node';
import { connect, type Channel } from 'amqplib';
import { eventually } from '../../faults/processes/support/wait.ts';
import { LoadBalancer } from './load-balancer.ts';
import { RabbitmqServer } from './rabbitmq-server.ts';
import { freePorts, ServerProcess } from './server-process.ts';

export interface ClusterNode {
  start(): Promise<void>;
  crash(): Promise<void>;
}

/** Three nodes on loopback, each with a replica of the queue or stream `warehouse`. */
export interface Cluster {
  /** The address for `brokerAt()`. */
  readonly url: string;
  /** Waits until all three replicas are online, and returns their leader. */
  leader(): Promise<ClusterNode>;
  /** How many messages wait for a consumer. */
  backlog(): Promise<number>;
  stop(): Promise<void>;
}

const name = 'warehouse';
const patienceMs = 120_000;

/** A quorum queue behind a load balancer, because amqplib takes one address. */
export async function startRabbitmqCluster(programs: string): Promise<Cluster> {
  const nodes = await RabbitmqServer.clusterNodes(programs);
  const balancer = await LoadBalancer.start(nodes.map(({ url }) => url));
  const url = `amqp://guest:guest@127.0.0.1:${balancer.port}`;
  const onChannel = async <T>(work: (channel: Channel) => Promise<T>) => {
    const connection = (await connect(url)).on('error', () => {});
    try {
      return await work((await connection.createChannel()).on('error', () => {}));
    } finally {
      await connection.close();
    }
  };
  const cluster: Cluster = {
    url,
    leader: () =>
      retried(async () => {
        const listed = await nodes[0]!.control('list_queues', 'leader', 'online', '--formatter', 'json');
        const [{ leader, online }] = JSON.parse(listed) as [{ leader: string; online: string[] }];
        return online.length === 3 ? nodes.find(node => node.name === leader) : null;
      }),
    backlog: () => retried(() => onChannel(async channel => (await channel.checkQueue(name)).messageCount)),
    async stop() {
      // The nodes share epmd, which the first stop() ends.
      await Promise.all(nodes.map(node => node.crash()));
      await Promise.all([balancer, ...nodes].map(part => part.stop()));
    },
  };

  return stoppedOnFailure(cluster, async () => {
    for (const node of nodes) await node.start();
    await onChannel(channel => channel.assertQueue(name, { durable: true, arguments: { 'x-queue-type': 'quorum' } }));
  });
}

/** A stream and a durable consumer with three replicas each. Clients get the addresses of all nodes. */
export async function startNatsCluster(programs: string): Promise<Cluster> {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'mikro-orm-jobs-nats-'));
  const addresses = (await freePorts(6)).map(port => `nats://127.0.0.1:${port}`);
  const [servers, routes] = [addresses.slice(0, 3), addresses.slice(3)];
  const nodes = servers.map((server, index) => {
    const args = [
      ['--addr', '127.0.0.1', '--port', new URL(server).port, '--server_name', `node-${index}`],
      ['--jetstream', '--store_dir', path.join(folder, String(index))],
      ['--cluster_name', 'test', '--cluster', routes[index]!, '--routes', routes.join(',')],
    ].flat();
    return new ServerProcess({ program: path.join(programs, 'nats-server'), args, ready: 'Server is ready' });
  });
  const managing = <T>(work: (manager: JetStreamManager) => Promise<T>) =>
    retried(async () => {
      const connection = await connectToNats({ servers, reconnect: false });
      try {
        return await work(await jetstreamManager(connection, { timeout: 2000 }));
      } finally {
        await connection.close();
      }
    });
  let turn = 0;
  const cluster: Cluster = {
    url: servers.join(','),
    // The stream and its consumer elect their leaders separately, so they take turns.
    async leader() {
      const chosen = turn++ % 2;
      return managing(async ({ streams, consumers }) => {
        const groups = [(await streams.info(name)).cluster, (await consumers.info(name, name)).cluster];
        const isOnline = groups.every(group => group?.replicas?.filter(({ current }) => current).length === 2);
        return isOnline ? nodes.find((_, index) => groups[chosen]!.leader === `node-${index}`) : null;
      });
    },
    backlog: () =>
      managing(async ({ consumers }) => {
        const info = await consumers.info(name, name);
        return info.num_pending + info.num_ack_pending;
      }),
    async stop() {
      await Promise.all(nodes.map(node => node.crash()));
      fs.rmSync(folder, { recursive: true, force: true });
    },
  };

  return stoppedOnFailure(cluster, async () => {
    await Promise.all(nodes.map(node => node.start()));
    await managing(({ streams }) => streams.add({ name, subjects: [name], num_replicas: 3 }));
    await managing(({ consumers }) =>
      consumers.add(name, { durable_name: name, ack_policy: 'explicit', ack_wait: nanos(2000) }),
    );
  });
}

/** A cluster fails requests while it elects a leader. */
async function retried<T>(request: () => Promise<T>): Promise<NonNullable<T>> {
  let cause: unknown;
  try {
    return await eventually(() => request().catch((error: unknown) => void (cause = error)), patienceMs);
  } catch {
    throw new Error('The cluster did not become ready.', { cause });
  }
}

async function stoppedOnFailure(cluster: Cluster, start: () => Promise<void>): Promise<Cluster> {
  try {
    await start();
    return cluster;
  } catch (error) {
    await cluster.stop();
    throw error;
  }
}
