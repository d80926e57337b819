import { InvalidOptionError, shown } from '../core/basics/errors.ts';
import { isObject } from '../core/basics/known-options.ts';
import type { BrokerOptions, ConsumerMethodMetadata } from './decorators.ts';
import type { DiscoveredMethod } from './discover-methods.ts';

type Method = DiscoveredMethod<ConsumerMethodMetadata>;
type Options = ConsumerMethodMetadata['options'];

/** An undefined value, such as a missing setting of `ConfigService`, leaves the decorator's option. */
type ConsumerSettings = {
  readonly [Option in Exclude<keyof BrokerOptions, 'contextName'>]?: BrokerOptions[Option] | undefined;
};

/** The module's `consumers` option. */
export type ConfiguredConsumers = Readonly<Record<string, ConsumerSettings | boolean | undefined>>;

export interface ConfiguredMethod extends Method {
  readonly isEnabled: boolean;
}

/** The options that say where a consumer reads from. Kafka's `topics` belong to its `group`. */
const sourceOptions = ['queue', 'stream', 'durable', 'group'] as const;

/** @throws InvalidOptionError */
export function checkedConsumers(consumers: ConfiguredConsumers): ConfiguredConsumers {
  if (!isPlainObject(consumers)) {
    throw new InvalidOptionError('consumers', 'be an object with an entry per consumer name', consumers);
  }
  for (const [name, entry] of Object.entries(consumers)) {
    if (entry !== undefined && typeof entry !== 'boolean' && !isPlainObject(entry)) {
      throw new InvalidOptionError(`consumers.${name}`, "be an object with the consumer's options, or `false`", entry);
    }
  }

  return consumers;
}

/** Refuses a `Map`, an array or an unawaited promise, whose content would be ignored. Jest has its own `Object`. */
function isPlainObject(value: unknown): boolean {
  return Object.prototype.toString.call(value) === '[object Object]';
}

/** The name under which the inbox records a consumer's messages. */
export function consumerNameOf({ consumer, queue, durable, group }: Options): string | undefined {
  return consumer ?? queue ?? durable ?? group;
}

/**
 * Applies each entry of `consumers` to the `@ConsumeMessage` methods with that consumer name.
 *
 * @throws InvalidOptionError
 */
export function configuredMethods(methods: readonly Method[], consumers: ConfiguredConsumers): ConfiguredMethod[] {
  const entries = new Map(Object.entries(consumers));
  for (const [name, entry] of entries) {
    const named = methods.filter(({ metadata }) => consumerNameOf(metadata.options) === name);
    if (named.length === 0) throw unknownConsumerError(name, methods);
    if (isObject(entry)) refuseMergedSources(name, entry, named);
  }

  return methods.map(method => {
    const name = consumerNameOf(method.metadata.options);
    const entry = name === undefined ? undefined : entries.get(name);
    if (!isObject(entry)) return { ...method, isEnabled: entry !== false };

    // The name doesn't follow a configured queue or group, because the inbox would lose the consumer's receipts.
    const settings = Object.fromEntries(Object.entries(entry).filter(([, value]) => value !== undefined));
    const options = { ...method.metadata.options, consumer: name!, ...settings };
    return { ...method, metadata: { ...method.metadata, options }, isEnabled: true };
  });
}

function unknownConsumerError(name: string, methods: readonly Method[]): InvalidOptionError {
  const names = new Set(methods.flatMap(({ metadata }) => consumerNameOf(metadata.options) ?? []));
  const known =
    names.size === 0 ? 'none is known' : `the known names are ${[...names].map(each => shown(each)).join(', ')}`;

  return new InvalidOptionError('consumers', 'name only consumers that have a `@ConsumeMessage` method', name, {
    advice:
      `A name is the decorator's \`consumer\`, or else its \`queue\`, \`durable\` or \`group\`; ${known}. ` +
      "Also check that the method's class is a provider, and that its `contextName` is the module's.",
  });
}

/** Consumers of several queues may share a name. One configured queue for all would leave the others unread. */
function refuseMergedSources(name: string, entry: ConsumerSettings, [first, ...others]: readonly Method[]): void {
  for (const option of sourceOptions.filter(option => entry[option] !== undefined)) {
    const other = others.find(({ metadata }) => metadata.options[option] !== first!.metadata.options[option]);
    if (other === undefined) continue;

    throw new InvalidOptionError(`consumers.${name}.${option}`, 'belong to one consumer', entry[option], {
      advice: `${first!.name} and ${other.name} have this name, but not the same \`${option}\`. Give each its own \`consumer\`.`,
    });
  }
}
