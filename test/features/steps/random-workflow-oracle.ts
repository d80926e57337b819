import { RequestContext } from '@mikro-orm/core';
import { PermanentError, StepFailedError, type StepOptions } from '../../../src/index.ts';
import type { Controls, Steps } from './random-workflow-run.ts';
import type { Em } from './support.ts';
import { planned } from './workflow-model.ts';

export class Cancelled extends Error {}

interface PlainJob extends Steps, Controls {
  /** The value of each completed step, by name. */
  readonly completed: ReadonlyMap<string, number>;
}

/**
 * The step methods in plain MikroORM: each callback is a request of its own, and branches run one after the other.
 * A signal is a queue. After a cancel, nothing begins and nothing is flushed.
 *
 * @param idle called where a job would be suspended
 */
export function plainJob(em: Em, idle: () => Promise<void>): PlainJob {
  const queues = { x: [] as number[], y: [] as number[] };
  const completed = new Map<string, number>();
  let isCancelled = false;

  const unlessCancelled = async <T>(work: () => Promise<T>) => {
    if (isCancelled) throw new Cancelled();
    const [outcome] = await Promise.allSettled([work()]);
    if (isCancelled) throw new Cancelled();
    if (outcome.status === 'rejected') throw outcome.reason;

    return outcome.value;
  };
  const request = <T>(work: () => Promise<T>) => unlessCancelled(() => RequestContext.create(em, work));
  const transactional = <T>(work: (em: Em) => Promise<T>) => request(() => em.transactional(work));
  const flushed = (work: () => Promise<number>) => {
    return request(() => unlessCancelled(work).then(value => em.flush().then(() => value)));
  };
  const step = async (name: string, options: StepOptions | undefined, work: () => Promise<number>) => {
    return completed.set(name, await withAttempts(name, options, work)).get(name)!;
  };

  return {
    em,
    completed,
    signal: async (name, value) => queues[name].push(value),
    cancel: async () => (isCancelled = true),
    transactional,
    step: (name, work, options) => step(name, options, () => flushed(work)),
    transactionalStep: (name, work, options) => step(name, options, () => transactional(work)),
    sleep: () => unlessCancelled(idle),
    waitForSignal: name =>
      unlessCancelled(async () => {
        if (queues[name].length === 0) await idle();
        return queues[name].length === 0 ? null : { value: queues[name].shift() };
      }),
    async iterate(_, cursor, page) {
      for (;;) {
        const next = await transactional(transaction => page(transaction, cursor));
        if (next === null) return cursor;
        cursor = next;
      }
    },
    async parallel(branches) {
      const values: number[] = [];
      let failure: StepFailedError | undefined;
      for (const branch of branches) {
        try {
          values.push(await branch());
        } catch (error) {
          if (!(error instanceof StepFailedError)) throw error;
          failure ??= error;
        }
      }
      if (failure) throw failure;

      return values;
    },
  };
}

async function withAttempts<T>(name: string, options: StepOptions | undefined, work: () => Promise<T>): Promise<T> {
  for (let used = 1; ; used++) {
    try {
      return await work();
    } catch (error) {
      if (!(error instanceof Error) || error.message !== planned) throw error;
      if (used === options!.maxAttempts || error instanceof PermanentError) {
        throw new StepFailedError(name, used, error);
      }
    }
  }
}
