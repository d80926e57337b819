// Checks generated programs on each database of DRIVERS. `npm test -- --suite programs` runs it for both majors.
//   [--count 625] [--from 0] [--seed 17]… [--exhaustive]
import { parseArgs } from 'node:util';
import { jobEntities } from '../../../src/index.ts';
import { createOrm, drivers, dropOrm, mikroOrmMajor } from '../../support/orm.ts';
import { WorkflowChecker } from './random-workflows.ts';
import { workflowSchemas, workflowSubscribers } from './workflow-model.ts';

const { values } = parseArgs({
  options: {
    count: { type: 'string', default: '625' },
    from: { type: 'string', default: '0' },
    seed: { type: 'string', multiple: true },
    exhaustive: { type: 'boolean', default: false },
  },
});
// MikroORM 6 compares itself with the versions in our package.json.
process.env.MIKRO_ORM_ALLOW_VERSION_MISMATCH = '1';

// Each database and major gets other seeds.
let nextSeed = Number(values.from) + (mikroOrmMajor === 6 ? 1_000_000 : 0);
for (const driver of drivers) {
  const orm = await createOrm(driver, [...jobEntities, ...workflowSchemas], { subscribers: workflowSubscribers });
  const checker = new WorkflowChecker(orm);
  const totals: Record<string, number> = { same: 0, different: 0 };

  for (const seed of values.seed?.map(Number) ?? Array.from({ length: Number(values.count) }, () => nextSeed++)) {
    const result = await checker.check(seed, values.exhaustive).catch((error: Error) => {
      console.error(`${error.message}\n`);
      process.exitCode = 1;
      return 'different';
    });
    if (result !== 'same' && result !== 'different') console.error(`Seed ${seed}: ${result}`);
    totals[result] = (totals[result] ?? 0) + 1;
  }

  await dropOrm(orm);
  console.log(`MikroORM ${mikroOrmMajor} on ${driver}:`);
  for (const [what, count] of Object.entries({ ...totals, ...checker.counts })) {
    console.log(`${String(count).padStart(7)}  ${what}`);
  }
}
