import { mysqlDatabase } from '../harness/mysql-database.ts';

export const database = mysqlDatabase('mariadb');
