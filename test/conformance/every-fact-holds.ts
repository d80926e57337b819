import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { factGroups, facts } from '../../src/conformance/index.ts';
import type { Ability } from '../../src/conformance/harness.ts';
import type { OpenHarness } from './mikro-orm-harness.ts';

/**
 * One test for each fact of the kit, on a database of the suite's own.
 *
 * @param inability what the store has no use for: the facts that need it are left out, and no others
 */
export function everyFactHolds(open: () => OpenHarness | Promise<OpenHarness>, inability?: Ability): void {
  let harness: OpenHarness;
  beforeAll(async () => void (harness = await open()));
  afterAll(() => harness.drop());

  for (const { subject, facts } of factGroups) {
    describe(subject, () => {
      for (const { title, run, needs } of facts) {
        if (!needs.some(need => need === inability)) test(title, () => run(harness));
      }
    });
  }

  test('no other conformance test is skipped', () => {
    const missing = facts.flatMap(({ needs }) => needs).filter(need => !harness.abilities.includes(need));

    expect([...new Set(missing)]).toEqual(inability === undefined ? [] : [inability]);
  });
}
