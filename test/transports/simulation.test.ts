import { expect, test } from '@jest/globals';
import { runSeed } from './simulation/scenario.ts';
import { World } from './simulation/world.ts';

test('the consumer keeps every rule with the first 200 seeds', async () => {
  for (let seed = 0; seed < 200; seed++) await expect(runSeed(seed)).resolves.toBeUndefined();
});

test.each([0, 1, 2])('seed %d has the same history each time', async seed => {
  const histories: Array<readonly string[]> = [];
  for (const each of [seed, seed + 1, seed]) await runSeed(each, history => histories.push(history));

  expect(histories[2]).toEqual(histories[0]);
  expect(histories[1]).not.toEqual(histories[0]);
});

test('a broken rule is reported with the history of its message', async () => {
  const run = new World().run(async world => {
    world.send();
    world.send({ defect: 'snoozing' });
    await world.until('all work ends', () => world.broker.unfinished(), 1000);
  });

  await expect(run).rejects.toThrow(/^<m1> breaks the rule: all work ends.*A0 handles <m1>: snoozing/s);
  await expect(run).rejects.not.toThrow('<m0>');
});
