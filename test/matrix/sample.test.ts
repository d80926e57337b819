import { expect, test } from '@jest/globals';
import { runMatrix } from './harness/run-matrix.ts';

test('one cell of each row of the fault matrix, spread over all columns, keeps the invariants', async () => {
  expect(await runMatrix(['--sample'])).toMatch(/^\d\d+ passed, 0 failed/m);
}, 1_800_000);
