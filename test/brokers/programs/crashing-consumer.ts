import { jobEntities, Jobs } from '../../../src/index.ts';
import { rabbitmq } from '../../../src/transports/rabbitmq/index.ts';
import { openOrm } from '../../support/orm.ts';

// Dies right after `consume()`, as a deployment does whose port is taken.
const [url, dbName, queue, order] = process.argv.slice(2) as [string, string, string, string];
const orm = await openOrm('sqlite', jobEntities, { dbName });
const options = { queue, ...(order === 'none' && { key: () => null }) };

await rabbitmq({ url }).consume(new Jobs({ orm }), options, () => new Promise<void>(() => {}));
process.kill(process.pid, 'SIGKILL');
