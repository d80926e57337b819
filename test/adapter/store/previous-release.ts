// Runs with an earlier release: cancels and purges the job `owner`, and runs its members.
import type * as Library from '../../../src/index.ts';
import { closeOrm, openOrm, type Driver } from '../../support/orm.ts';

const [library, driver, dbName] = process.argv.slice(2) as [string, Driver, string];
const { defineJob, jobEntities, Jobs } = (await import(library)) as typeof Library;

const orm = await openOrm(driver, jobEntities, { dbName });
const jobs = new Jobs({ orm, notifications: false });
const member = defineJob<unknown>()({ name: 'report.build', version: '2' });
const executor = jobs.executor({ handlers: [jobs.handler(member, () => {})] });

await executor.start();
await jobs.wait('member', { timeout: '40s' });
await executor.stop();
await jobs.cancel('owner');
await jobs.store.purge([{ scope: '', id: 'owner' }], ['cancelled']);
await closeOrm(orm);
