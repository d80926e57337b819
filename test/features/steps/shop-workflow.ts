import { beforeEach } from '@jest/globals';
import { defineWorkflow, type JobOf } from '../../../src/index.ts';
import type { CreateOptions, Driver } from '../../support/orm.ts';
import { Cart, resetShop, shopRows, shopSchemas } from './shop-model.ts';
import { forEachDatabase, type Em, type StepWorld } from './support.ts';

export const workflow = defineWorkflow<null>()({
  name: 'workflow',
  steps: ['a', 'b', 'c', 'pages', 'nap'],
  maxAttempts: 3,
  retry: { base: '1s', jitter: 0 },
});

export type Workflow = JobOf<typeof workflow, Em>;

export function forEachShop(
  define: (world: StepWorld) => void,
  options: CreateOptions = {},
  isWanted?: (driver: Driver) => boolean,
) {
  const withShop = (world: StepWorld) => {
    beforeEach(() => resetShop(world.orm.em.fork()));
    define(world);
  };
  forEachDatabase(withShop, options, shopSchemas, isWanted);
}

/** Runs the job `j` with all its retries. `written` has the new and changed rows, and `gone` what they replace. */
export async function run(world: StepWorld, handler: (job: Workflow) => unknown) {
  const before = await shopRows(world.orm.em.fork());
  const errors: Error[] = [];
  await world.jobs.submit(workflow.create(null, { id: 'j' }));

  while ((await world.stateOf('j')) === 'queued') {
    const drained = await world.drain(world.jobs.handler(workflow, async job => void (await handler(job))));
    errors.push(...drained.errors.map(({ error }) => error as Error));
    world.clock.advance(3_600_000);
  }

  const after = await shopRows(world.orm.em.fork());
  const [written, gone] = [after.filter(row => !before.includes(row)), before.filter(row => !after.includes(row))];
  return { state: await world.stateOf('j'), errors, written, gone, warnings: world.log.troubles };
}

export function cartOf(em: Em, id = 1): Promise<Cart> {
  return em.findOneOrFail(Cart, id, { populate: ['lines', 'tags', 'customer'] });
}
