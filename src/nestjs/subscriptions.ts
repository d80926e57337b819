import { isDeepStrictEqual } from 'node:util';
import type { EntityManager } from '@mikro-orm/core';
import { InvalidOptionError } from '../core/basics/errors.ts';
import type { Logger } from '../core/basics/logger.ts';
import type { Message } from '../core/messages/message.ts';
import { consumesInGroups, type HandleMessage } from '../transports/message-handler.ts';
import {
  messageBatchHandler,
  messageHandler,
  routeMessages,
  type BatchCallback,
  type MessageHandler,
} from '../unit-of-work/message-handlers.ts';
import { consumerNameOf, type ConfiguredMethod } from './configured-consumers.ts';
import type { ConsumerMethodMetadata } from './decorators.ts';
import { tenantSafeBatching } from './tenant-safe-batching.ts';

type Method = ConfiguredMethod & { readonly kafkaGroup?: string | undefined };

/** The arguments of one `consume()` call of the broker. */
export interface Subscription {
  /** Names its methods in errors and logs. */
  readonly name: string;
  readonly options: ConsumerMethodMetadata['options'];
  readonly handle: HandleMessage<EntityManager>;
}

/**
 * Turns the `@ConsumeMessage` methods of each queue into one routed consumer. Routers that are switched off are checked
 * too, so that a mistake shows in an environment without a broker.
 *
 * @throws InvalidOptionError
 */
export function subscriptionsOf(
  discovered: readonly Method[],
  broker: object | undefined,
  logger: Logger,
): Subscription[] {
  const isKafka = consumesInGroups in Object(broker);
  const methods = isKafka ? discovered.map(each => ({ ...each, kafkaGroup: each.metadata.options.group })) : discovered;

  return groupedByQueue(methods).flatMap(group => {
    // A method without a definition may have been replaced by another one, and switched off.
    const isPlain = group.every(({ metadata }) => metadata.definition === undefined);
    const members = isPlain ? group.filter(({ isEnabled }) => isEnabled) : group;
    const subscription = members.length === 0 ? [] : routed(members, logger);

    return members[0]?.isEnabled ? subscription : [];
  });
}

function groupedByQueue(methods: readonly Method[]): Method[][] {
  const groups: Method[][] = [];
  for (const method of methods) {
    const group = groups.find(([first]) => isSameQueue(first!, method));
    if (group === undefined) groups.push([method]);
    else group.push(method);
  }

  return groups;
}

/** A custom broker may name its queues with other options. */
function isSameQueue(a: Method, b: Method): boolean {
  return queueOf(a) === queueOf(b) && (queueOf(a) !== undefined || differingOption(a, b) === undefined);
}

function queueOf(method: Method): string | undefined {
  const { queue, stream, durable } = method.metadata.options;
  return queue ?? (durable === undefined ? method.kafkaGroup : `${stream}/${durable}`);
}

function routed(group: readonly Method[], logger: Logger): Subscription {
  refuseRepeated(group);
  group.forEach(method => refuseOtherOptions(group[0]!, method));

  const fallback = group.find(({ metadata }) => metadata.definition === undefined);
  const handlers = group.filter(method => method !== fallback).map(method => typedHandler(method, logger));

  return {
    name: namesOf(group),
    options: group[0]!.metadata.options,
    handle: routeMessages(handlers, fallback && { otherwise: plainHandler(fallback, logger) }),
  };
}

function refuseRepeated(group: readonly Method[]): void {
  const byType = new Map<string, Method>();
  for (const method of group) {
    const { definition } = method.metadata;
    const type = definition === undefined ? 'without a definition' : `for ${definition.name}@${definition.version}`;
    const other = byType.get(type);
    if (other !== undefined) {
      const own = method.kafkaGroup === undefined ? 'queue' : 'group';
      const advice = `Both ${other.name} and ${method.name} have it. To run both, give each its own ${own}.`;
      throw new InvalidOptionError('@ConsumeMessage', `decorate only one method ${type} per queue`, queueOf(method), {
        advice,
      });
    }
    byType.set(type, method);
  }
}

function refuseOtherOptions(first: Method, method: Method): void {
  const option = differingOption(first, method);
  if (option === undefined) return;

  const rule = `have the same options on all methods of a ${first.kafkaGroup === undefined ? 'queue' : 'group'}`;
  const constant = option === 'topics' ? 'one constant with all topics' : 'one constant';
  throw new InvalidOptionError('@ConsumeMessage', rule, queueOf(first), {
    advice: `\`${option}\` differs between ${first.name} and ${method.name}. Pass ${constant} to both.`,
  });
}

function differingOption({ metadata: a }: Method, { metadata: b }: Method): string | undefined {
  return Object.keys({ ...a.options, ...b.options }).find(
    option => !isDeepStrictEqual(Reflect.get(a.options, option), Reflect.get(b.options, option)),
  );
}

function namesOf(group: readonly Method[]): string {
  return group.map(({ name }) => name).join(', ');
}

function typedHandler(method: Method, logger: Logger): MessageHandler {
  const definition = method.metadata.definition!;
  const batch = batchOf(method, logger);

  return batch === undefined
    ? messageHandler(definition, handleOf(method))
    : messageBatchHandler(definition, batch, batchCallbackOf(method));
}

function plainHandler(method: Method, logger: Logger): HandleMessage<EntityManager> {
  const batch = batchOf(method, logger);
  return batch === undefined ? handleOf(method) : messageBatchHandler(batch, batchCallbackOf(method));
}

function batchOf(method: Method, logger: Logger): Method['metadata']['batch'] {
  return tenantSafeBatching(method, { consumer: consumerNameOf(method.metadata.options) }, logger);
}

function batchCallbackOf({ call }: Method): BatchCallback<EntityManager, Message> {
  return (unit, messages) => call(messages[0]!, unit, messages) as Promise<void>;
}

function handleOf({ call }: Method): HandleMessage<EntityManager> {
  return (unit, message) => call(message, unit, message) as Promise<void>;
}
