/*
 * The commands of both services. Read shop.ts and warehouse.ts first.
 */
import { once } from 'node:events';
import { Jobs } from '../../src/index.ts';
import { nats } from '../../src/transports/nats/index.ts';
import { openDatabase } from './database.ts';
import { placeOrder, startShop } from './shop.ts';
import { startWarehouse } from './warehouse.ts';

const usage = `Usage: npm run example -- two-databases <command>
  tables    <PostgreSQL URL>
  shop      <PostgreSQL URL> <NATS URLs, separated by commas>
  warehouse <PostgreSQL URL> <NATS URLs, separated by commas>
  order     <the shop's PostgreSQL URL> <number of orders>`;

const [command, url, argument = ''] = process.argv.slice(2);
const isService = (command === 'shop' || command === 'warehouse') && argument !== '';
const isOrder = command === 'order' && /^\d+$/.test(argument);
if (url === undefined || !(isService || isOrder || command === 'tables')) {
  console.error(usage);
  process.exit(2);
}

const orm = await openDatabase(url);
const jobs = new Jobs({ orm });

if (isService) {
  const signalled = Promise.race([once(process, 'SIGINT'), once(process, 'SIGTERM')]);
  const broker = nats({ connection: { servers: argument.split(',') } });
  const stop = await (command === 'shop' ? startShop : startWarehouse)(jobs, broker);
  console.log(`${command} started`);
  await signalled;
  await stop();
} else if (isOrder) {
  for (let count = 0; count < Number(argument); count++) await placeOrder(orm.em.fork(), jobs);
} else {
  await orm.schema.execute(await orm.schema.getCreateSchemaSQL()); // in production, use migrations
}

await orm.close();
