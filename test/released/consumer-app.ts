// A consumer that any release can run. Each message appends its id and the replica's name to the trail of its key.
import type * as Library from '../faults/matrix/worker/library.ts';
import type { TestOrm } from '../support/orm.ts';
import { append } from '../support/trail.entity.ts';

/** How to reach a queue, as JSON. */
export interface Address {
  readonly transport: 'rabbitmq' | 'nats' | 'kafka';
  readonly connecting: object;
  readonly source: object;
}

export type App = ReturnType<typeof appOf>;

export function appOf(library: typeof Library, jobs: Library.Jobs<TestOrm['em']>) {
  const logger = { info: () => {}, warn: () => {}, error: () => {} };
  let consumer: { stop(): Promise<void> } | undefined;
  let isRepaired = false;

  return {
    /** Until `repair()`, a message named `refused` throws a `PermanentError`, and one named `broken` another error. */
    start: async (replica: string, { transport, connecting, source }: Address, options: object = {}) => {
      const broker = library[transport]({ ...connecting, logger } as never);
      consumer = await broker.consume(jobs, { ...source, ...options } as never, async ({ em }, message) => {
        if (!isRepaired && message.name === 'refused') throw new library.PermanentError('a bad deployment');
        if (!isRepaired && message.name === 'broken') throw new Error('a bad deployment');

        await append(em, message.content, `${message.id}@${replica}`);
      });
    },
    repair: async () => void (isRepaired = true),
    replay: (id: string, name: string) => jobs.inbox.replay(id, name),
    stop: async () => consumer?.stop(),
  };
}
