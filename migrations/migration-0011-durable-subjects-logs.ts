import * as mysql from './0011-durable-subjects-logs/mysql.ts';
import * as postgresql from './0011-durable-subjects-logs/postgresql.ts';
import * as sqlite from './0011-durable-subjects-logs/sqlite.ts';
import { JobMigration } from './job-migration.ts';

/** Adds the columns for subjects, job logs and copies of jobs, and the index of subjects. */
export class Migration20261130000010_durable_subjects_logs extends JobMigration {
  override up(): Promise<void> {
    return this.alterFor({ postgresql: postgresql.addColumns, mysql: mysql.addColumns, sqlite: sqlite.addColumns });
  }

  override down(): Promise<void> {
    return this.alterFor({ postgresql: postgresql.dropColumns, mysql: mysql.dropColumns, sqlite: sqlite.dropColumns });
  }
}
