// Submits two changes of one dedupe key, and kills itself between their commit and their merge.
import type { Database } from '../contracts.ts';
import { definitionsOf } from '../roles/executor.ts';
import * as library from './library.ts';

const [databaseName, address, now] = process.argv.slice(2) as [string, string, string];
const { database } = (await import(`../databases/${databaseName}.ts`)) as { database: Database };
const orm = await database.open(address, { entities: [...library.jobEntities] });
const jobs = new library.Jobs({ orm, clock: { now: () => Number(now) * 1000 }, notifications: false });
const { work } = definitionsOf(library);

// The event is emitted after the commit.
jobs.events.subscribe(({ event }) => void (event === 'job_staged' && process.kill(process.pid, 'SIGKILL')));
await jobs.submit([1, 2].map(seconds => work.create({ flaw: null, seconds }, { dedupe: { key: 'a', replace: true } })));
