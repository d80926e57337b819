// The check's cells. They are named, so that its duration doesn't grow with the matrix, as the sample's does.
import { expect, test } from '@jest/globals';
import { drivers } from '../../support/orm.ts';
import { runMatrix } from './harness/run-matrix.ts';

const cells = [
  'scheduler on sqlite: SIGKILL',
  'failure jobs on sqlite: SIGKILL',
  'claims of limited jobs on sqlite: SIGSTOP',
  'pruner on sqlite: clock jumps 31 days ahead',
  'limited workflows on sqlite: deployment: a step is added',
  'executor with batches on postgresql: lost COMMIT replies',
  'steps on postgresql: connection silent at a COMMIT, whose answer is lost',
  'relay to NATS on postgresql: SIGKILL',
  'consumer of RabbitMQ classic on postgresql: one item throws',
].filter(title => drivers.some(driver => title.includes(` on ${driver}:`)));

if (cells.length > 0) {
  test('the main roles keep the invariants, each under another fault', async () => {
    const report = await runMatrix(cells.map(title => `^${title}$`));

    expect(report).toMatch(new RegExp(`^${cells.length} passed, 0 failed`, 'm'));
  }, 900_000);
}

if (drivers.includes('postgresql')) {
  test('a rolling restart of three replicas cuts off no handler, and blocks or reorders no key', async () => {
    const cells = ['replicas of (NATS with ordered jobs|RabbitMQ quorum (in order|without keys)) on postgresql'];

    expect(await runMatrix(cells)).toMatch(/^3 passed, 0 failed/m);
  }, 600_000);

  test('a kill loses no dead letter while it is stored, repeats or reorders no replay, and frees no held key', async () => {
    const cells = [
      '(storing dead letters of RabbitMQ quorum|replaying dead letters of NATS) on postgresql: SIGKILL$',
      'held keys of NATS on postgresql: while keys are held: SIGKILL',
    ];

    expect(await runMatrix(cells)).toMatch(/^3 passed, 0 failed/m);
  }, 300_000);
}
