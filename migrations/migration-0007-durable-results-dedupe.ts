import * as postgresql from './0007-durable-results-dedupe/postgresql.ts';
import * as sqlite from './0007-durable-results-dedupe/sqlite.ts';
import { JobMigration } from './job-migration.ts';

/** Adds the job columns for results, deduplication and `onFailure` jobs. */
export class Migration20261130000006_durable_results_dedupe extends JobMigration {
  override up(): void {
    this.addFor({ postgresql: postgresql.addColumns, sqlite: sqlite.addColumns });
  }

  override down(): void {
    this.addFor({ postgresql: postgresql.dropColumns, sqlite: sqlite.dropColumns });
  }
}
