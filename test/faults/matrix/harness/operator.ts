import { Migrator } from '@mikro-orm/migrations';
import { jobMigrations } from '../../../../migrations/index.ts';
import type { Connected } from '../../../../src/cli/orm/connect.ts';
import { run } from '../../../../src/cli/run.ts';
import { databaseOf } from '../../../../src/entities/database-of.ts';
import { createDashboard } from '../../../../src/dashboard/index.ts';
import { jobEntities, Jobs, type Clock } from '../../../../src/index.ts';
import type { TestOrm } from '../../../support/orm.ts';
import type { Database } from '../contracts.ts';

export type View = 'health()' | 'status' | 'dashboard';

const logger = { info: () => {}, warn: () => {}, error: () => {} };

/** A process of the application that runs no role: it adds items, and looks at health(), `status` and the dashboard. */
export class Operator {
  readonly orm: TestOrm;
  readonly jobs: Jobs;
  readonly #clock: Clock;

  static async connect(database: Database, address: string, clock: Clock): Promise<Operator> {
    const orm = await database.open(address, {
      entities: [...jobEntities],
      extensions: [Migrator],
      migrations: { migrationsList: jobMigrations, snapshot: false, silent: true },
      pool: { min: 0, max: 2 },
    });

    return new Operator(orm, clock);
  }

  private constructor(orm: TestOrm, clock: Clock) {
    this.orm = orm;
    this.#clock = clock;
    // A notification would reach the workers at a moment that depends on the machine. They poll instead.
    this.jobs = new Jobs({ orm, clock, logger, notifications: false, preparedStatements: false }) as Jobs;
  }

  /** The views that report that all is well. */
  async contentViews(): Promise<View[]> {
    const isContent: Record<View, boolean> = {
      'health()': (await this.jobs.health({ timeout: '2m' })).status === 'ok',
      status: (await this.#status()) === 0,
      dashboard: await this.#isDashboardContent(),
    };

    return (Object.keys(isContent) as View[]).filter(view => isContent[view]);
  }

  #status(): Promise<number> {
    const output = { write: () => {}, columns: null, hasColors: false, isClosed: () => false };
    const terminal = {
      input: null,
      out: output,
      err: output,
      ask: null,
      actor: 'operator',
      host: 'localhost',
      now: () => this.#clock.now() / 1000,
      wait: async () => {},
      untilInterrupted: () => new AbortController().signal,
    };
    const database = { name: 'matrix', host: null, isLocal: true };
    const dialect = databaseOf(this.orm.em.getPlatform());
    const connected = { jobs: this.jobs, orm: this.orm, database, dialect, close: async () => {} } as Connected;

    return run(['status'], terminal, async () => connected);
  }

  async #isDashboardContent(): Promise<boolean> {
    const dashboard = createDashboard({ jobs: this.jobs, clock: this.#clock, logger });
    const access = { actor: 'operator', may: 'read', scopes: 'all' } as const;
    const response = await dashboard.fetch(new Request('http://localhost/jobs'), access);

    return response.ok && !(await response.text()).includes('class="concerns');
  }
}
