// Runs the shipped migrations of the library version that it is bundled with.
import { hostOn } from '../../../migrations/host.ts';
import { closeOrm, type Driver } from '../../../support/orm.ts';
import { jobMigrations } from '../../../../migrations/index.ts';

const [driver, dbName] = process.argv.slice(2) as [Driver, string];

void hostOn(driver, dbName, { migrationsList: jobMigrations }).then(async orm => {
  console.log(`ran ${(await orm.migrator.up()).length} migrations`);
  await closeOrm(orm);
});
