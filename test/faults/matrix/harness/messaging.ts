import type { EntityManager } from '@mikro-orm/core';
import type { HandleMessage, RunningConsumer } from '../../../../src/transports/rabbitmq/index.ts';
import type { App, BrokerOutage, Fault, QueueClient, Restore, Service } from '../contracts.ts';
import type { Cell } from './cell.ts';

/** The default `maxMessageLag`, in seconds. */
export const maxMessageLag = 300;
/**
 * A consumer waits for its callbacks until their lease is lost, then 30 s for the database. It then closes its connection, and
 * returns its claims.
 */
export const consumerStopLimit = 60 + 30 + 7 + 3;

export const acknowledgedCommits =
  'a message is acknowledged after its commit, so only synchronous replication keeps its effect';

/** The rows in which SQLite's write lock or its own statements decide the outcome. */
export function dependsOnDatabase({ name }: Fault): boolean {
  return /^database|^SIG|^blocked|^a few items were edited/.test(name);
}

/** Begins an outage of the cell's broker. */
export async function breakBroker(cell: Cell, outage: BrokerOutage): Promise<{ cause: RegExp; restore: Restore }> {
  const receiver = cell.receiver!;
  const cause = cell.role.broker!.causes[outage]!;

  switch (outage) {
    case 'flow control':
      return { cause, restore: await receiver.applyFlowControl!() };
    case 'queue deleted':
      return { cause, restore: await receiver.delete!() };
    case 'down':
    case 'silent':
    case 'slow':
      return { cause, restore: receiver.proxy.begin(outage) };
  }
}

type Part = Omit<Service, 'stopOnSignals'>;

export function consumerOn(
  { jobs }: App,
  client: QueueClient,
  handle: HandleMessage<EntityManager>,
  options?: object,
): Part {
  let consumer: RunningConsumer | undefined;

  return {
    start: async () => void (consumer = await client.consume(jobs, handle, options)),
    stop: async () => consumer?.stop(),
  };
}

/** An application with its own listener, which stops all parts and then ends the process. */
export function together(parts: readonly Part[]): Service {
  const stop = async () => void (await Promise.all(parts.map(part => part.stop())));

  return {
    start: async () => {
      for (const part of parts) await part.start();
    },
    stop,
    stopOnSignals: () => process.on('SIGTERM', () => void stop().then(() => process.exit(143))),
  };
}

/** The number in an item's id. Items are numbered in the order in which they were added. */
export function numberOf(id: string): number {
  return Number(id.split('-')[1]);
}

/** Of these ids, those that come before an earlier item with the same key has come for the first time. */
export function overtakers(ids: readonly string[], keyOf: (id: string) => string | null): string[] {
  const firsts = [...new Set(ids)].filter(id => keyOf(id) !== null);

  return firsts.filter((id, index) => {
    return firsts.slice(index).some(later => keyOf(later) === keyOf(id) && numberOf(later) < numberOf(id));
  });
}
