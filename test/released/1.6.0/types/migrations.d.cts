import { MigrationObject } from "@mikro-orm/core";
import { Migration } from "@mikro-orm/migrations";
import { lockJobTables } from "./types-e93dab67.cjs";
type Dialect = "postgresql" | "mysql" | "sqlite";
type Statements = Partial<Record<Dialect, (schema?: string) => string[]>>;
declare abstract class JobMigration extends Migration {
    #private;
    constructor(...args: ConstructorParameters<typeof Migration>);
    protected addFor(statements: Statements): void;
}
export declare class Migration20261130000000_durable_jobs extends JobMigration {
    up(): void;
    down(): void;
}
export declare class Migration20261130000001_durable_dependencies_queues_recurring extends JobMigration {
    up(): void;
    down(): void;
}
export declare class Migration20261130000002_durable_idempotency extends JobMigration {
    up(): void;
    down(): void;
}
export declare class Migration20261130000003_durable_relay extends JobMigration {
    up(): void;
    down(): void;
}
export declare class Migration20261130000004_durable_keep extends JobMigration {
    up(): void;
    down(): void;
}
export declare class Migration20261130000005_durable_audit extends JobMigration {
    up(): void;
    down(): void;
}
export declare class Migration20261130000006_durable_results_dedupe extends JobMigration {
    up(): void;
    down(): void;
}
export declare class Migration20261130000007_durable_limits extends JobMigration {
    up(): void;
    down(): void;
}
export declare class Migration20261130000008_durable_steps extends JobMigration {
    up(): void;
    down(): void;
}
export declare class Migration20261130000009_durable_mysql extends JobMigration {
    up(): void;
    down(): void;
}
export declare class Migration20261130000010_durable_subjects_logs extends JobMigration {
    up(): Promise<void>;
    down(): Promise<void>;
}
export declare class Migration20261130000011_durable_inbox_content extends JobMigration {
    up(): void;
    down(): void;
}
export declare const jobMigrations: MigrationObject[];
export { lockJobTables };
