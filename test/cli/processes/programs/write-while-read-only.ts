// Opens the database like a read-only command, tries to write, and prints the error.
import { connect } from '../../../../src/cli/orm/connect.ts';

const logger = { info: () => {}, warn: () => {}, error: () => {} };
const { jobs, orm, close } = await connect({ isReadOnly: true, logger });
await jobs.admin.counts();

const connection = orm.em.fork().getConnection();
const refused = await connection.execute(`delete from durable_job`).then(
  () => 'written',
  (error: Error) => error.message,
);
console.log(/read-?only/i.test(refused) ? 'refused' : refused);
await close();
