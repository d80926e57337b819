import { RequestContext } from '@mikro-orm/core';
import { PermanentError, StepFailedError, type StepOptions } from '../../src/index.ts';
import type { Steps } from './random-workflow-run.ts';
import type { Em } from './support.ts';
import { planned } from './workflow-model.ts';

/** The step methods in plain MikroORM: each callback is a request of its own, and branches run one after the other. */
export function plainSteps(em: Em): Steps {
  const request = <T>(work: () => Promise<T>) => RequestContext.create(em, work);
  const transactional = <T>(work: (em: Em) => Promise<T>) => request(() => em.transactional(work));
  const flushed = (work: () => Promise<number>) => request(() => work().then(value => em.flush().then(() => value)));

  return {
    em,
    transactional,
    step: (name, work, options) => withAttempts(name, options, () => flushed(work)),
    transactionalStep: (name, work, options) => withAttempts(name, options, () => transactional(work)),
    async sleep() {},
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
