import { afterAll, beforeAll } from '@jest/globals';
import { openShop, type Shop } from '../../nestjs/shop.ts';
import { until } from '../../support/until.ts';
import { KafkaPeer } from './kafka-peer.ts';
import { KafkaCluster } from './kafka-server.ts';

export interface ShopWithKafka {
  readonly shop: Shop;
  cluster: KafkaCluster;
  peer: KafkaPeer;
  /** The `orderId` of each job, oldest first. */
  staged(): Promise<string[]>;
  untilNoLag(group: string, topic: string): Promise<void>;
}

/** Starts a broker beside the shop of the NestJS tests. */
export function openShopWithKafka(): ShopWithKafka {
  const setting = {
    shop: openShop(),
    async staged() {
      const rows = await setting.shop.orm.em.fork().execute('select payload from durable_job order by rowid');
      return rows.map(({ payload }) => (JSON.parse(payload as string) as { orderId: string }).orderId);
    },
    untilNoLag: (group, topic) => until(async () => (await setting.peer.lag(group, topic)) === 0),
  } as ShopWithKafka;

  beforeAll(async () => {
    setting.cluster = await KafkaCluster.start();
    setting.peer = await KafkaPeer.connect(setting.cluster.brokers);
  });
  afterAll(async () => {
    await setting.peer.close();
    await setting.cluster.stop();
  });

  return setting;
}
