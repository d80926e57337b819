import { expect, test } from '@jest/globals';
import { setImmediate } from 'node:timers/promises';
import { observeSwitches } from '../../src/core/loops/observe-switches.ts';

test('each change is attributed to the side that made it, however they interleave', async () => {
  const changes: string[] = [];
  const seen = { inside: [] as string[], outside: [] as string[] };
  const change = async (side: string) => {
    for (let round = 0; round < 20; round++) {
      changes.push(side);
      await (round % 3 === side.length % 3 ? setImmediate() : Promise.resolve());
    }
  };
  const attribute = (wasInside: boolean) => seen[wasInside ? 'inside' : 'outside'].push(...changes.splice(0));

  await Promise.all([
    observeSwitches(
      () => change('in'),
      () => true,
      attribute,
    ),
    change('out'),
  ]);
  attribute(false);

  expect(seen).toEqual({ inside: Array(20).fill('in'), outside: Array(20).fill('out') });
});
