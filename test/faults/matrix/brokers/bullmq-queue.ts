import { Queue } from 'bullmq';
import { Redis } from 'ioredis';
import type { BullmqMessage } from '../../../../src/transports/bullmq/index.ts';
import { RedisServer } from '../../../brokers/support/redis-server.ts';
import type { Receiver, Restore } from '../contracts.ts';
import { BrokerProxy } from './proxy.ts';
import { requestReplyWire } from './wire.ts';

/** A BullMQ queue. Each cell has its own Redis, which starts in milliseconds, because `maxmemory` applies to the whole server. */
export class BullmqQueue implements Receiver {
  readonly name = 'matrix';
  readonly proxy: BrokerProxy;
  readonly #server: RedisServer;
  readonly #redis: Redis;
  readonly #queue: Queue<BullmqMessage>;

  static async create(): Promise<BullmqQueue> {
    const queue = new BullmqQueue(await RedisServer.start(RedisServer.find()!));
    await queue.#redis.config('SET', 'appendonly', 'no');
    await queue.proxy.listen();

    return queue;
  }

  private constructor(server: RedisServer) {
    this.proxy = new BrokerProxy(server.port, link => requestReplyWire(link, data => endOfValue(data, 0)));
    this.#server = server;
    this.#redis = new Redis({ host: '127.0.0.1', port: server.port });
    this.#queue = new Queue(this.name, { connection: { host: '127.0.0.1', port: server.port } });
  }

  async received(): Promise<string[]> {
    const jobs = await this.#queue.getJobs('waiting', 0, -1, true);
    return jobs.map(({ data }) => data.id);
  }

  async applyFlowControl(): Promise<Restore> {
    await this.#redis.config('SET', 'maxmemory', 1);
    return async () => void (await this.#redis.config('SET', 'maxmemory', 0));
  }

  async drop(): Promise<void> {
    await this.proxy.stop();
    await this.#queue.close();
    this.#redis.disconnect();
    await this.#server.stop();
  }
}

/** Where the RESP value that begins at `start` ends; `Infinity` if that isn't known yet. */
function endOfValue(data: Buffer, start: number): number {
  const lineEnd = start < data.length ? data.indexOf('\r\n', start) : -1;
  if (lineEnd < 0) return Infinity;

  const type = data.toString('latin1', start, start + 1);
  const size = Number(data.toString('latin1', start + 1, lineEnd));
  let end = lineEnd + 2;
  if ('$=!'.includes(type)) return size < 0 ? end : end + size + 2;

  const children = '*~>'.includes(type) ? size : type === '%' ? 2 * size : 0;
  for (let child = 0; child < children; child++) end = endOfValue(data, end);
  return end;
}
