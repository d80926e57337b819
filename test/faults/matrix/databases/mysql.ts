import { mysqlDatabase } from '../harness/mysql-database.ts';

export const database = mysqlDatabase('mysql', {
  'statement_timeout below one batch': "MySQL's max_execution_time limits only SELECT",
});
