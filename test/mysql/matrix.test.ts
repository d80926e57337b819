import { expect, test } from '@jest/globals';
import { runMatrix } from '../faults/matrix/harness/run-matrix.ts';
import { drivers, isMysql } from '../support/orm.ts';

/** Faults that strike inside a transaction of several statements. None of these cells needs a broker. */
const sample = {
  mysql: ['^executor on mysql: lost COMMIT replies', '^claims of limited jobs on mysql: SIGKILL$'],
  mariadb: ['^executor on mariadb: database crash', '^steps on mariadb: SIGKILL$'],
};

test.each(drivers.filter(isMysql))(
  'a sample of the fault matrix keeps the invariants on %s',
  async flavor => {
    expect(await runMatrix(sample[flavor])).toMatch(/^2 passed, 0 failed/m);
  },
  900_000,
);
