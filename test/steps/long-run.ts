// Checks generated handlers on each database of DRIVERS. `npm test -- --suite programs` runs it for both majors.
//   [--count 1250] [--from 0] [--exhaustive]
import { parseArgs } from 'node:util';
import { jobEntities } from '../../src/index.ts';
import { createOrm, drivers, dropOrm, mikroOrmMajor } from '../support/orm.ts';
import { HandlerChecker } from './random-handlers.ts';
import { shopSchemas } from './shop-model.ts';

const { values } = parseArgs({
  options: {
    count: { type: 'string', default: '1250' },
    from: { type: 'string', default: '0' },
    exhaustive: { type: 'boolean', default: false },
  },
});
// MikroORM 6 compares itself with the versions in our package.json.
process.env.MIKRO_ORM_ALLOW_VERSION_MISMATCH = '1';
const count = Number(values.count);

// Each database and major gets other seeds.
let seed = Number(values.from) + (mikroOrmMajor === 6 ? 1_000_000 : 0);
for (const driver of drivers) {
  const orm = await createOrm(driver, [...jobEntities, ...shopSchemas]);
  const checker = new HandlerChecker(orm);
  const totals = { same: 0, failed: 0, invalid: 0, reported: 0, different: 0 };

  for (const end = seed + count; seed < end; seed++) {
    const result = await checker
      .check(seed, values.exhaustive)
      .catch((error: Error) => console.error(`${error.message}\n`));
    if (result === 'failed') console.error(`Seed ${seed} fails only as a job: ${checker.lastTrouble}\n`);
    totals[result ?? 'different']++;
  }

  await dropOrm(orm);
  console.log(`MikroORM ${mikroOrmMajor} on ${driver}:`, totals);
  if (totals.different > 0) process.exitCode = 1;
}
