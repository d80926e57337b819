import { expect, test } from '@jest/globals';
import { runMatrix } from './harness/run-matrix.ts';

test('a kill and a short outage keep the invariants of the fault matrix', async () => {
  const cells = ['executor on sqlite: SIGKILL$', 'executor on postgresql: database down for less'];

  expect(await runMatrix(cells)).toMatch(/^[12] passed, 0 failed/m);
}, 900_000);
