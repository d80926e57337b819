import { AsyncLocalStorage } from 'node:async_hooks';
import type { BatchingOptions, Message } from '../../../../src/index.ts';
import type { TestOrm } from '../../../support/orm.ts';
import { kafka, nats, rabbitmqQuorum } from '../brokers/brokers.ts';
import type { App, QueueBroker, Role } from '../contracts.ts';
import { auditBatches, batching, handleBatch } from '../harness/batches.ts';
import { consumerOn, dependsOnDatabase, numberOf, together } from '../harness/messaging.ts';
import { consumerOf, type Content } from './consumer.ts';
import { role as executor } from './executor.ts';

const currentTenant = new AsyncLocalStorage<number>();
const leaseLost = /lost its lease on message|the lease of a message expired/;

/** The consumer's items, handled by `messageBatchHandler()`. */
export const roles = [withBatches(nats, {}), withTenants(rabbitmqQuorum), withTenants(kafka)];

function withBatches(broker: QueueBroker, options: BatchingOptions<Message>): Role {
  const single = consumerOf(broker);
  const { 'statement_timeout below one batch': _, ...exemptions } = single.exemptions!;
  const blamed = 'select message_id as id from durable_inbox_message where failure_count > 0';

  return {
    ...single,
    ...batching,
    name: `${single.name} with batches`,
    flaws: { ...single.flaws, throws: /a member is broken/ },
    signs: { ...single.signs!, leaseLost, blocked: leaseLost },
    // An idle consumer runs its first deliveries at once, so a bad one among them might be in no batch.
    itemsAhead: 8,
    // The members of a batch whose lease has expired run one at a time, for up to four seconds each.
    recoveryDelay: batching.capacity * 4,
    exemptions,
    exemptionOn: (database, fault) => {
      if (database.name !== 'sqlite' || fault.name === 'SIGSTOP' || !dependsOnDatabase(fault)) {
        return single.exemptionOn!(database, fault);
      }
      return broker === nats ? null : "the broker doesn't matter; it runs with NATS";
    },

    create: async app => {
      return together([
        await executor.create(app),
        consumerOn(app, await broker.connect(app), handlerOf(app, options)),
      ]);
    },
    audit: async cell => [...(await single.audit(cell)), ...(await auditBatches(cell, await cell.sql(blamed)))],
  };
}

/** Each effect records the tenant that `requestContext` has selected for its transaction. */
function withTenants(broker: QueueBroker): Role {
  const role = withBatches(broker, { groupBy: ({ id }) => String(tenantOf(id)) });

  return {
    ...role,
    unitOfWork: { requestContext: ({ message }, next) => currentTenant.run(tenantOf(message!.id), next) },
    audit: async cell => {
      const effects = await cell.sql<{ item: string; tenant: number }>('select item, tenant from effect');
      const misplaced = effects.filter(({ item, tenant }) => tenant !== tenantOf(item));

      return [...(await role.audit(cell)), ...misplaced.map(({ item, tenant }) => `${item} ran as tenant ${tenant}`)];
    },
  };
}

function handlerOf(app: App, options: BatchingOptions<Message>) {
  const work = app.library.defineMessage<Content>()({ name: 'work', key: ({ key }) => key });

  return app.library.messageBatchHandler(work, options, ({ em, signal }, messages) => {
    const members = messages.map(({ id, payload }) => ({
      id,
      attempt: 0,
      tenant: currentTenant.getStore(),
      ...payload,
    }));
    return handleBatch(app, em as TestOrm['em'], members, signal);
  });
}

function tenantOf(id: string): number {
  return numberOf(id) % 2;
}
