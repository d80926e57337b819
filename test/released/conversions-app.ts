import type * as Library from '../../src/index.ts';

export type App = ReturnType<typeof appOf>;

/** A workflow of version 1. Arguments and results are JSON. */
export function appOf({ defineWorkflow }: typeof Library, jobs: Library.Jobs) {
  const order = defineWorkflow<{ order: string }>()({ name: 'order', steps: ['charge'], signals: { go: true } });
  let calls = 0;

  return {
    submit: async () => void (await jobs.submit(order.create({ order: 'a' }, { id: 'a' }))),
    signal: () => jobs.signal(order, 'a', 'go'),
    cancel: () => jobs.cancel('a'),
    /** @returns how often the handler has been called */
    run: async () => {
      await jobs.executor({ handlers: [jobs.handler(order, () => void calls++)] }).runUntilIdle();
      return calls;
    },
  };
}
