import * as postgresql from './0009-durable-steps/postgresql.ts';
import * as sqlite from './0009-durable-steps/sqlite.ts';
import { JobMigration } from './job-migration.ts';

/** Adds the table for steps, signals and batches. */
export class Migration20261130000008_durable_steps extends JobMigration {
  override up(): void {
    this.addFor({ postgresql: postgresql.addSteps, sqlite: sqlite.addSteps });
  }

  override down(): void {
    this.addFor({ postgresql: postgresql.dropSteps, sqlite: sqlite.dropSteps });
  }
}
