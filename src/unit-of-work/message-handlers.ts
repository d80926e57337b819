import type { EntityManager } from '@mikro-orm/core';
import { InvalidOptionError, isJobsError, shown } from '../core/basics/errors.ts';
import { PermanentError } from '../core/basics/handler-errors.ts';
import { checkKnown } from '../core/basics/known-options.ts';
import {
  checkMessageDefinition,
  isMessageDefinition,
  type AnyMessageDefinition,
  type MessageDefinition,
  type TypedMessage,
} from '../core/messages/define-message.ts';
import type { Message } from '../core/messages/message.ts';
import { asReceived } from '../core/messages/publication.ts';
import type { Unit } from './unit.ts';

/**
 * Creates the handler of a message definition, for `unitOfWork.consume()`, a broker's `consume()` or `routeMessages()`.
 * A message with invalid content is dead-lettered without calling `run`. One with another name or version fails, and is
 * retried.
 *
 * @throws InvalidOptionError
 */
export function messageHandler<Output, Em extends EntityManager = EntityManager>(
  definition: MessageDefinition<never, Output>,
  run: (unit: Unit<Em>, message: TypedMessage<Output>) => Promise<void> | void,
): MessageHandler<Em> {
  checkMessageDefinition(definition);
  checkFunction('handler', run);

  const handler = callbackOf<Em>((unit, message) => {
    if (message.name !== definition.name) throw unknownNameError(message);
    if (message.version !== definition.version) throw unknownVersionError(message, [definition.version]);

    return run(unit, parsed(definition, message));
  });

  return Object.assign(handler, { definition });
}

/**
 * Combines handlers into one callback, which selects by name and version. A message without a handler fails and is
 * retried, because a newer process may know it.
 *
 * @throws InvalidOptionError, also for two handlers with the same name and version
 */
export function routeMessages<Em extends EntityManager = EntityManager>(
  handlers: ReadonlyArray<MessageHandler<Em>>,
  options: RouteOptions<Em> = {},
): MessageCallback<Em> {
  const { otherwise } = checkKnown(options, ['otherwise']);
  if (otherwise !== undefined) checkFunction('otherwise', otherwise);
  if (!Array.isArray(handlers) || (handlers.length === 0 && otherwise === undefined)) {
    throw new InvalidOptionError('handlers', 'be an array with at least one handler', handlers);
  }
  const byName = indexed<Em>(handlers);

  return callbackOf((unit, message) => {
    const versions = byName.get(message.name);
    const handle = versions === undefined ? otherwise : versions.get(message.version);
    if (handle === undefined) {
      throw versions === undefined ? unknownNameError(message) : unknownVersionError(message, [...versions.keys()]);
    }

    return handle(unit, message);
  });
}

/** The handler of one message definition, created by `messageHandler()`. */
export interface MessageHandler<Em = EntityManager> extends MessageCallback<Em> {
  readonly definition: AnyMessageDefinition;
}

/** `unitOfWork.consume()` and a broker's `consume()` supply `message`. A function that wraps this one must pass it on. */
type MessageCallback<Em> = (unit: Unit<Em>, message?: Message) => Promise<void>;

interface RouteOptions<Em> {
  /**
   * Receives the messages whose name has no handler; returning acknowledges them. It doesn't receive an unknown version
   * of a known name.
   * @default they fail, and are retried
   */
  readonly otherwise?: (unit: Unit<Em>, message: Message) => Promise<void> | void;
}

const needsMessage = Symbol.for('mikro-orm-jobs.needsMessage');

/** Binds a handler or router to its message. Other callbacks don't get it, because they may have an optional parameter. */
export function withMessage<Em>(work: MessageCallback<Em>, message: Message): (unit: Unit<Em>) => Promise<void> {
  return needsMessage in work ? unit => work(unit, message) : work;
}

function callbackOf<Em>(run: (unit: Unit<Em>, message: Message) => Promise<void> | void): MessageCallback<Em> {
  const callback: MessageCallback<Em> = async (unit, message) => {
    if (typeof message !== 'object' || message === null) {
      throw new InvalidOptionError('message', 'be passed to a message handler: `handler(unit, message)`', message);
    }
    await run(unit, asReceived(message));
  };

  // An error about a misplaced handler would otherwise print the source of `callback`.
  return Object.assign(callback, { [needsMessage]: true, toString: () => 'a message handler for `consume()`' });
}

/** Keeps the properties that a consumer's `read` has added, such as a tenant. */
function parsed<Output>(definition: MessageDefinition<never, Output>, message: Message): TypedMessage<Output> {
  const { id, name, version, content } = message;
  try {
    return Object.freeze({ ...message, id, name, version, content, payload: definition.parse(content) });
  } catch (error) {
    throw isJobsError(error) && error.code === 'PAYLOAD_INVALID'
      ? new PermanentError(error.message, { cause: error })
      : error;
  }
}

function indexed<Em>(handlers: ReadonlyArray<MessageHandler<Em>>): Map<string, Map<string, MessageHandler<Em>>> {
  const byName = new Map<string, Map<string, MessageHandler<Em>>>();

  for (const handler of handlers) {
    if (typeof handler !== 'function' || !isMessageDefinition(handler.definition)) {
      throw new InvalidOptionError('handlers', 'contain only handlers created by `messageHandler()`', handler);
    }
    const { name, version } = handler.definition;
    const versions = byName.get(name) ?? new Map<string, MessageHandler<Em>>();
    if (versions.has(version)) {
      throw new InvalidOptionError('handlers', 'contain only one handler per name and version', `${name}@${version}`);
    }
    byName.set(name, versions.set(version, handler));
  }

  return byName;
}

function checkFunction(option: string, value: unknown): void {
  if (typeof value !== 'function') throw new InvalidOptionError(option, 'be a function', value);
}

function unknownNameError({ name, version }: Message): Error {
  return new Error(
    `No handler for the message ${shown(`${name}@${version}`)}. Add one, or accept other names with the \`otherwise\` ` +
      'option of `routeMessages()` or a `@ConsumeMessage` method without a definition.',
  );
}

function unknownVersionError({ name, version }: Message, known: readonly string[]): Error {
  return new Error(
    `No handler for the message ${shown(`${name}@${version}`)}: this consumer handles only version ` +
      `${known.map(shown).join(', ')}. Deploy a handler for the message's version.`,
  );
}
