import * as postgresql from './0008-durable-limits/postgresql.ts';
import * as sqlite from './0008-durable-limits/sqlite.ts';
import { JobMigration } from './job-migration.ts';

/** Adds the columns, indexes and table for limits per key. */
export class Migration20261130000007_durable_limits extends JobMigration {
  override up(): void {
    this.addFor({ postgresql: postgresql.addLimits, sqlite: sqlite.addLimits });
  }

  override down(): void {
    this.addFor({ postgresql: postgresql.dropLimits, sqlite: sqlite.dropLimits });
  }
}
