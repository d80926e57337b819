// Runs a workflow in the application of bank.ts, in each way in which it can run, and reports the rows that it leaves.
import { MikroORM, type EntityManager } from '@mikro-orm/core';
import { LibSqlDriver } from '@mikro-orm/libsql';
import { getMikroORMToken, MikroOrmModule } from '@mikro-orm/nestjs';
import { PostgreSqlDriver } from '@mikro-orm/postgresql';
import { Injectable, Module, type INestApplicationContext, type Provider, type Scope } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { defineWorkflow, jobEntities, Jobs, type JobOf, type LogFields } from 'mikro-orm-jobs';
import { HandleJob, handlersOf, JobsModule } from 'mikro-orm-jobs/nestjs';
import { testJobs } from 'mikro-orm-jobs/testing';
import { accountSchema, Audit, Bank, counterSchema, entities, SoftDeletes } from './bank.js';

export const databases = {
  SQLite: { driver: LibSqlDriver, dbName: ':memory:' },
  PostgreSQL: { driver: PostgreSqlDriver, clientUrl: process.env.DATABASE_URL! },
};

/** With `retries`, the attempt fails once after each plain step, and once at the end of each transaction. */
export const ways = ['executor', 'executor, retries', 'drain, replay', 'drain in em', 'drain in em, replay'] as const;
export type Way = (typeof ways)[number];

export interface Program {
  /** What each step, page and final transaction does. It gets `a` six times, and `b` and `c` once. */
  readonly write?: (bank: Bank, name: string) => Promise<unknown>;
  /** In a drain, the handler calls this itself. */
  readonly middleware?: <T>(job: { readonly em: EntityManager }, next: () => Promise<T>) => Promise<T>;
  /** Runs in the handler, around all steps. */
  readonly around?: (bank: Bank, steps: () => Promise<void>) => Promise<void>;
}

/** The options of `MikroOrmModule`, and additional providers. */
interface AppOptions {
  readonly providers?: readonly Provider[];
  readonly scope?: Scope;
  readonly [option: string]: unknown;
}

export interface Outcome {
  readonly error: string | null;
  readonly rows: string;
  readonly warnings: readonly string[];
  /** How often the handler was called. */
  readonly calls: number;
}

const credit = defineWorkflow<null>()({ name: 'credit', steps: ['plain', 'transactional', 'pages'], maxAttempts: 3 });

let current: Program & { readonly way: Way; readonly failed: Set<string>; calls: number };

@Injectable()
class Workflows {
  constructor(private readonly bank: Bank) {}

  @HandleJob(credit)
  async credit(job: JobOf<typeof credit>): Promise<void> {
    const { way, middleware, around = (_, steps) => steps() } = current;
    const handle = () => around(this.bank, () => this.steps(job));

    current.calls++;
    this.bank.cache.clear(); // as in another process
    await (middleware && way.startsWith('drain') ? middleware(job, handle) : handle());
  }

  private async steps(job: JobOf<typeof credit>): Promise<void> {
    const write = async (name: string) => void (await (current.write?.(this.bank, name) ?? this.bank.credit(name)));

    await job.step('plain', () => write('a'));
    failOnce('plain');
    await job.transactionalStep('transactional', () => write('a').then(() => failOnce('transactional')));
    await job.iterate('pages', 1, async (_, page) => {
      await write('a');
      failOnce(`page ${page}`);
      return page < 2 ? page + 1 : null;
    });
    await job.parallel([
      () => job.step('plain:a', () => write('a')),
      () => job.step('plain:b', () => write('b')),
      () => job.transactionalStep('transactional:c', () => write('c')),
    ]);
    await job.transactional(() => write('a').then(() => failOnce('final')));
  }
}

function failOnce(place: string): void {
  if (!current.way.endsWith('retries') || current.failed.has(place)) return;

  current.failed.add(place);
  throw new Error(`interrupted at ${place}`);
}

export class WorkflowApp {
  orm!: MikroORM;
  #statistics!: MikroORM;
  #app!: INestApplicationContext;
  #accountTables: readonly string[] = [];
  readonly #warnings = new Set<string>();

  async open(database: keyof typeof databases, { providers = [], ...options }: AppOptions): Promise<void> {
    const log = ({ event }: LogFields) => void (event === 'attempt_settled' || this.#warnings.add(event));
    const main = { entities: [...entities, ...jobEntities], subscribers: [new SoftDeletes(), new Audit()] };
    const statistics = { entities: [counterSchema], contextName: 'statistics', scope: options.scope };

    @Module({
      imports: [
        MikroOrmModule.forRoot({ ...(databases[database] as object), ...main, ...options }),
        MikroOrmModule.forRoot({ ...databases.SQLite, ...statistics }),
        MikroOrmModule.forFeature([accountSchema]),
        JobsModule.forRoot({ start: false, logger: { info: () => {}, warn: log, error: log } }),
      ],
      providers: [Bank, Workflows, ...providers],
    })
    class AppModule {}

    this.#app = await NestFactory.createApplicationContext(AppModule, { logger: ['error'], abortOnError: false });
    this.orm = this.#app.get(MikroORM);
    this.#statistics = this.#app.get(getMikroORMToken('statistics'));

    if (database === 'PostgreSQL') {
      await execute(this.orm.em, 'drop schema if exists public, acme cascade; create schema public');
    }
    for (const { schema } of [this.orm, this.#statistics]) await schema.execute(await schema.getCreateSchemaSQL());
    await execute(this.orm.em, `insert into users values ('ann')`);
    if (database === 'PostgreSQL') {
      await execute(this.orm.em, 'create schema acme; create table acme.accounts (like accounts)');
    }
    this.#accountTables = database === 'PostgreSQL' ? ['accounts', 'acme.accounts'] : ['accounts'];
  }

  close(): Promise<void> {
    return this.#app.close();
  }

  async run(program: Program, way: Way): Promise<Outcome> {
    current = { ...program, way, failed: new Set(), calls: 0 };
    await this.#reset();
    const jobs = this.#app.get(Jobs);
    const handlers = handlersOf(this.#app);
    const { id } = (await jobs.submit(credit.create(null))).job;
    const replay = way.endsWith('replay');

    if (way.startsWith('executor')) {
      do {
        await jobs
          .executor({ handlers, lease: false, middleware: program.middleware ? [program.middleware] : [] })
          .runUntilIdle();
        await jobs.runNow(id);
      } while ((await jobs.get(id))!.state === 'queued');
    } else if (way.startsWith('drain in em')) {
      await this.orm.em.fork().transactional(em => testJobs(jobs).drain({ em, handlers, replay }));
    } else {
      await testJobs(jobs).drain({ handlers, replay });
    }

    const { state, lastError } = (await jobs.get(id))!;
    await jobs.cancel(id);

    return {
      error: state === 'succeeded' ? null : `${state}: ${lastError?.split('\n')[0]}`,
      rows: await this.#rows(),
      warnings: [...this.#warnings],
      calls: current.calls,
    };
  }

  async #reset(): Promise<void> {
    const accounts = ['main', 'acme']
      .flatMap(tenant => ['a', 'b', 'c'].map(name => `'${tenant}', '${name}'`))
      .map((values, index) => `(${index + 1}, ${values}, 0, 0)`);

    this.#warnings.clear();
    for (const table of ['changes', ...this.#accountTables]) await execute(this.orm.em, `delete from ${table}`);
    for (const table of this.#accountTables) {
      await execute(this.orm.em, `insert into ${table} values ${accounts.join()}`);
    }
    await execute(this.#statistics.em, 'delete from counters');
    await execute(this.#statistics.em, `insert into counters values ('a', 0), ('b', 0), ('c', 0)`);
  }

  /** Lists what has changed, such as `accounts of main: 6 1 1; changes by ann: 8`. */
  async #rows(): Promise<string> {
    const queries = [
      ...this.#accountTables.map(
        table => `select '${table} of ' || tenant as label, balance as n from ${table} order by id`,
      ),
      `select 'closings' as label, closings as n from accounts order by id`,
      `select 'changes by ' || author_id as label, count(*) as n from changes group by author_id`,
    ];
    const results = await Promise.all([
      ...queries.map(query => execute(this.orm.em, query)),
      execute(this.#statistics.em, `select 'counters' as label, value as n from counters order by id`),
    ]);
    const lines = new Map<string, string>();
    for (const { label, n } of results.flat()) {
      if (n > 0) lines.set(label, `${lines.get(label) ?? `${label}:`} ${n}`);
    }

    return [...lines.values()].join('; ');
  }
}

export function execute(em: EntityManager, sql: string): Promise<Array<{ label: string; n: number }>> {
  return em.getConnection('write').execute(sql) as Promise<never[]>;
}
