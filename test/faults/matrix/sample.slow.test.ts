import { expect, test } from '@jest/globals';
import { drivers } from '../../support/orm.ts';
import { runMatrix } from './harness/run-matrix.ts';

/** These cells are the costliest of the sample. `npm test -- --suite matrix --sample` includes them. */
const costliest = [
  'consumer of RabbitMQ.*: (one item kills the process|database read-only for many leases|database silent during a stop)',
  'relay to webhooks.*: broker applies flow control',
  '.* on sqlite: (many|a few) ',
];

test('a sample of the fault matrix, spread over its rows and columns, keeps the invariants', async () => {
  expect(await runMatrix(['--sample', `^(?!${costliest.join('|')})`])).toMatch(/^\d\d+ passed, 0 failed/m);
}, 1_800_000);

test('a pruner that is killed spares the jobs that other features need', async () => {
  expect(await runMatrix(['pruner beside other features .*: SIGKILL$'])).toMatch(/^[1-4] passed, 0 failed/m);
}, 300_000);

test('entity workflows keep the invariants under a kill and an outage', async () => {
  const cells = ['entity workflows on (sqlite: SIGKILL$|postgresql: database down for less)'];

  expect(await runMatrix(cells)).toMatch(/^[12] passed, 0 failed/m);
}, 900_000);

if (drivers.includes('postgresql')) {
  test('late jobs never run and get one failure job each, under a kill and lost commits', async () => {
    expect(await runMatrix(['^late jobs on postgresql'])).toMatch(/^2 passed, 0 failed/m);
  }, 300_000);

  test('a method that joins the transaction takes effect once when the reply to its COMMIT is lost', async () => {
    expect(await runMatrix(['^joined contexts on postgresql: lost COMMIT'])).toMatch(/^1 passed, 0 failed/m);
  }, 300_000);

  test('cancelled workflows get one cancel job each under a kill', async () => {
    expect(await runMatrix(['^cancel jobs on postgresql: SIGKILL$'])).toMatch(/^1 passed, 0 failed/m);
  }, 300_000);

  test('jobs that share a transaction take effect once when the reply to its COMMIT is lost', async () => {
    expect(await runMatrix(['executor with batches on postgresql: lost COMMIT'])).toMatch(/^1 passed, 0 failed/m);
  }, 300_000);

  test('watchers see the end of each job after the database was silent', async () => {
    expect(await runMatrix(['watchers on postgresql: database silent for less'])).toMatch(/^1 passed, 0 failed/m);
  }, 300_000);
}
