import { defineJob, jobEntities, Jobs } from '../../../../src/index.ts';
import { closeOrm, openOrm, type Driver } from '../../../support/orm.ts';

// Repeatedly opens an ORM, submits a job and closes the ORM immediately. Any leaked handle would keep this process
// alive.
const [driver, dbName] = process.argv.slice(2) as [Driver, string];
const step = defineJob<object>()({ name: 'step' });
const troubles: string[] = [];
const said = ({ event }: { readonly event: string }) => void troubles.push(event);

for (let round = 0; round < 30; round++) {
  const orm = await openOrm(driver, jobEntities, { dbName });
  const jobs = new Jobs({ orm, logger: { info: () => {}, warn: said, error: said } });
  // The notification for a second submit shortly after the first is delayed until after the close.
  for (let count = 0; count <= round % 3; count++) await jobs.submit(step.create({}));
  await closeOrm(orm);
}

process.on('exit', () => console.log(`ended with ${JSON.stringify(troubles)}`));
