import type { EntityManager } from '@mikro-orm/core';
import { settlesWithin } from '../core/loops/waiting.ts';
import type { Jobs } from '../jobs.ts';
import type { RunningConsumer } from '../transports/consumer.ts';
import type { HandleMessage } from '../transports/message-handler.ts';
import type { DiscoveredMethod } from './discover-methods.ts';
import type { ConsumerMethodMetadata } from './method-metadata.ts';
import type { Startable } from './retrying-start.ts';

type Consume = (jobs: Jobs, options: object, handle: HandleMessage<EntityManager>) => Promise<RunningConsumer>;

/**
 * How long `stop()` waits: as long as an executor (worker) of `JobsModule` waits for its job handlers by default
 * (`drainTimeout` of 20 s plus `abortGrace` of 5 s). A message still being handled after that is redelivered.
 */
const stopTimeoutMs = 25_000;

/** Passes messages from the broker to a `@ConsumeMessage` method. */
export class MessageConsumer implements Startable {
  readonly #start: () => Promise<RunningConsumer>;
  #running: Promise<RunningConsumer | null> = Promise.resolve(null);

  constructor(jobs: Jobs, consume: Consume, { metadata, call }: DiscoveredMethod<ConsumerMethodMetadata>) {
    this.#start = () =>
      consume(jobs, metadata.options, async (unit, message) => void (await call(message, unit, message)));
  }

  async start(): Promise<void> {
    const running = this.#start();
    this.#running = running.catch(() => null);
    await running;
  }

  async stop(): Promise<void> {
    await settlesWithin(
      this.#running.then(running => running?.stop()),
      stopTimeoutMs,
    );
  }
}
