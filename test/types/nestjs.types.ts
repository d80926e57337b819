import type { EntityManager } from '@mikro-orm/postgresql';
import type { TestingModule } from '@nestjs/testing';
import { defineMessage, Jobs, type Message, type Unit, type UnitOfWorkOptions } from '../../src/index.ts';
import { ConsumeMessage, JobsModule, type ConsumeMessageOptions } from '../../src/nestjs/index.ts';
import type { KafkaRecord } from '../../src/transports/kafka/index.ts';
import type { CoreEntityManager } from './hosts.ts';
import { expectType } from './same-type.ts';

declare const testing: TestingModule;
declare const injected: Jobs;
declare const message: Message;
declare const handle: (unit: Unit<EntityManager>) => Promise<void>;

void testing.get<Jobs<EntityManager>>(Jobs).unitOfWork.consume(message, 'shop', unit => handle(unit));
// @ts-expect-error without a type argument, the unit has the EntityManager of @mikro-orm/core
void injected.unitOfWork.consume(message, 'shop', unit => handle(unit));

// @ts-expect-error a unit always has its caller's tenant
JobsModule.forRoot({ unitOfWork: { requestContext: true } });
JobsModule.forRoot({
  unitOfWork: {
    requestContext(request, next) {
      expectType<CoreEntityManager>()(request.em);
      expectType<Message | null>()(request.message);
      return next();
    },
  },
});
JobsModule.forRootAsync({
  useFactory: async () => ({
    unitOfWork: {
      requestContext(request, next) {
        expectType<Message | null>()(request.message);
        return next();
      },
    },
  }),
});

// Options that were written for a driver's EntityManager.
declare const unitOfWork: UnitOfWorkOptions<EntityManager>;
JobsModule.forRoot({ unitOfWork });

// A custom broker has its own `filter` and `config`.
interface ClientConfig {
  sessionTimeout: number;
}
interface WithConfig extends ConsumeMessageOptions {
  config: ClientConfig;
}
interface WithFilter extends Omit<ConsumeMessageOptions, 'filter'> {
  filter: ClientConfig | RegExp | string[];
}
declare const custom: WithConfig | WithFilter;
const placed = defineMessage<{ id: number }>()({ name: 'placed', key: null });
const withStrings = { queue: 'orders', filter: 'orders.>', config: 'fast' };

ConsumeMessage(custom);
ConsumeMessage(withStrings);
ConsumeMessage({ queue: 'orders', filter: async (subject: string, size: number) => subject.length < size });
ConsumeMessage({ queue: 'orders', filter: withStrings as unknown });
ConsumeMessage(placed, withStrings);
ConsumeMessage({ ...withStrings, batch: {} });
ConsumeMessage(placed, { queue: 'orders', filter: { region: 'eu' }, batch: {} });

// Kafka's `filter` keeps its parameter's contextual type, and both options stay readable.
declare const isOurs: (record: KafkaRecord) => boolean;
const ofKafka: ConsumeMessageOptions = { group: 'billing', filter: record => isOurs(record), config: { debug: 'all' } };

ConsumeMessage(ofKafka);
ConsumeMessage({ group: 'billing', filter: isOurs });
ConsumeMessage(placed, { group: 'billing', filter: record => isOurs(record) });
expectType<boolean | undefined>()(ofKafka.filter?.(message as never));
export const config: Record<string, unknown> = { ...ofKafka.config, debug: ofKafka.config?.debug };
// @ts-expect-error a misspelt option
ConsumeMessage({ group: 'billing', filters: isOurs });
