// Runs an application of this folder with a release. Each line of stdin is a numbered call, and is answered on stdout.
import { createInterface } from 'node:readline';
import type * as Library from '../../src/index.ts';
import { Log } from '../executor/support/log.ts';
import { openOrm, type Driver } from '../support/orm.ts';
import { trailSchema } from '../support/trail.entity.ts';

const [appFile, url, driver, dbName] = process.argv.slice(2) as [string, string, Driver, string];
const library = (await import(url)) as typeof Library;
const { appOf } = await import(`./${appFile}`);

const orm = await openOrm(driver, [...library.jobEntities, trailSchema], { dbName });
const app = appOf(library, new library.Jobs({ orm, logger: new Log(), notifications: false }), orm);

for await (const line of createInterface(process.stdin.ref())) {
  const [call, method, ...args] = JSON.parse(line) as [number, string, ...unknown[]];
  const result: unknown = await app[method](...args);
  console.log(JSON.stringify({ call, result: result ?? null }));
}
