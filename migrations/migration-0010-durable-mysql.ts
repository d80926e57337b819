import * as mysql from './0010-durable-mysql/mysql.ts';
import { JobMigration } from './job-migration.ts';

/** Creates all tables on MySQL and MariaDB, where the earlier migrations do nothing. Does nothing on other databases. */
export class Migration20261130000009_durable_mysql extends JobMigration {
  override up(): void {
    this.addFor({ mysql: mysql.createTables });
  }

  override down(): void {
    this.addFor({ mysql: mysql.dropTables });
  }
}
