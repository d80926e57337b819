import { afterEach, expect, test } from '@jest/globals';
import type { PrunesLimitKeys } from '../../../src/core/contracts/limits.ts';
import { forEachDatabase, StepWorld } from '../steps/support.ts';
import { required } from './coverage.ts';
import { Sequence } from './sequence.ts';

// The default seeds are chosen so that together they reach all that is `required`. `SEQUENCES=500` runs 500 seeds instead,
// starting at `FIRST_SEED` or 1. `OPERATIONS` sets their length, and `-t 'seed 8$'` selects one.
const defaultSeeds = [40, 154, 234, 304, 417, 439, 460];
const defaultOperations = 120;
const { SEQUENCES, FIRST_SEED = 1, OPERATIONS = defaultOperations } = process.env;
const seeds = SEQUENCES
  ? Array.from({ length: Number(SEQUENCES) }, (_, index) => Number(FIRST_SEED) + index)
  : defaultSeeds;

test.each(seeds)('the invariants hold in memory with seed %i', async seed => {
  await runInMemory(seed, Number(OPERATIONS));
});

forEachDatabase(world => {
  afterEach(async () => void (await world.orm.em.fork().execute('delete from durable_recurring_job')));

  test.each(seeds)('the invariants hold, and jobs change as in the memory store, with seed %i', async seed => {
    const expected = await runInMemory(seed, Number(OPERATIONS));
    const sequence = new Sequence(world, seed);

    await sequence.run(Number(OPERATIONS));

    // All operations after the first difference differ too.
    const end = sequence.log.findIndex((line, index) => line !== expected.log[index]) + 1;
    expect(sequence.log.slice(0, end)).toEqual(expected.log.slice(0, end));
    expect(world.log.entries.filter(({ event }) => String(event).endsWith('_failed'))).toEqual([]);

    await (world.jobs.store as unknown as PrunesLimitKeys).pruneLimitKeys('', 1000);
    for (const table of ['attempt', 'dependency', 'step', 'key']) {
      expect(await world.orm.em.fork().execute(`select * from durable_job_${table}`)).toHaveLength(0);
    }
  });
});

test('the sequences reach every pair of features', async () => {
  const reached: string[] = [];
  for (const seed of defaultSeeds) reached.push(...(await runInMemory(seed, defaultOperations)).reached);

  expect(required.filter(name => !reached.includes(name))).toEqual([]);
});

const runsInMemory = new Map<string, Sequence>();

async function runInMemory(seed: number, operations: number): Promise<Sequence> {
  const earlier = runsInMemory.get(`${seed} ${operations}`);
  if (earlier !== undefined) return earlier;

  const world = new StepWorld(null);
  world.open();
  const sequence = new Sequence(world, seed);
  await sequence.run(operations);
  // Only these run more than twice, and a long run must not keep thousands.
  if (defaultSeeds.includes(seed)) runsInMemory.set(`${seed} ${operations}`, sequence);

  return sequence;
}
