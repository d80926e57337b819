import { afterAll, beforeAll, beforeEach } from '@jest/globals';
import { raw } from '@mikro-orm/core';
import { defineJob, defineWorkflow, Jobs, type JobsOptions, type LogFields } from '../../src/index.ts';
import { createOrm, dropOrm, mikroOrmMajor, type CreateOptions, type Driver, type TestOrm } from '../support/orm.ts';
import { entities, Payment, type Em } from './world.ts';

const decorators = (await import(mikroOrmMajor === 6 ? '@mikro-orm/core' : '@mikro-orm/decorators/legacy')) as Record<
  'Transactional' | 'CreateRequestContext' | 'EnsureRequestContext',
  (options?: object) => MethodDecorator
>;

/** Without parameters, it matches the rows of all tenants. */
const tenantFilter = { cond: (args?: { id: string }) => args ?? {}, args: false, entity: ['Payment'], default: true };
const plannedError = new Error('planned');

export const fail = (): Promise<never> => Promise.reject(plannedError);
export const ignorePlanned = (error: Error) => (error === plannedError ? undefined : Promise.reject(error));

/** An application whose services use the global EntityManager. The tenants `x` and `y` have one payment each. */
export class Application {
  orm!: TestOrm;
  readonly logged: LogFields[] = [];

  get em(): Em {
    return this.orm.em;
  }

  get events(): unknown[] {
    return this.logged.map(({ event }) => event);
  }

  jobs(options: Partial<JobsOptions<Em>> = {}): Jobs<Em> {
    const log = (fields: LogFields) => void this.logged.push(fields);
    return new Jobs<Em>({ orm: this.orm, logger: { info() {}, warn: log, error: log }, ...options });
  }

  sql<Row extends object>(statement: string): Promise<Row[]> {
    return this.em.getConnection().execute(statement) as Promise<Row[]>;
  }

  async reset(): Promise<void> {
    for (const table of ['payment', 'durable_inbox_message', 'durable_outbox_message', 'durable_job']) {
      await this.sql(`delete from ${table}`);
    }
    await this.sql("insert into payment (id, amount) values ('x', 0), ('y', 0)");
    this.logged.length = 0;
  }

  /** Such as `x1 y0`. */
  async amounts(table = 'payment'): Promise<string> {
    const rows = await this.sql<Payment>(`select id, amount from ${table} order by id`);
    return rows.map(({ id, amount }) => id + amount).join(' ');
  }

  /** Calls `work` as a decorated method of a service. */
  decorated<T>(name: keyof typeof decorators, work: () => Promise<T>, options?: object): Promise<T> {
    const descriptor = { value: async () => work() };
    decorators[name](options)({}, 'method', descriptor);

    return descriptor.value.call({ em: this.em });
  }

  readonly select = (id: string): void => this.em.setFilterParams('tenant', { id });

  readonly addFilter = (id: string): void => {
    const filter = { name: 'added', cond: { id }, entity: ['Payment'] };
    (this.em as { addFilter(...args: unknown[]): void }).addFilter(
      ...(mikroOrmMajor === 6 ? Object.values(filter) : [filter]),
    );
  };

  /** Charges every payment that the current context can see. */
  readonly chargeFee = async (): Promise<void> => {
    await this.em.nativeUpdate(Payment, {}, { amount: raw('amount + 1') });
  };
}

export function useApplication(driver: Driver, options: CreateOptions = {}): Application {
  const app = new Application();
  beforeAll(async () => {
    app.orm = await createOrm(driver, entities, { filters: { tenant: tenantFilter as never }, ...options });
  });
  beforeEach(() => app.reset());
  afterAll(() => dropOrm(app.orm));

  return app;
}

export const plainJob = defineJob()({ name: 'plain', retry: false });
export const workflow = defineWorkflow()({ name: 'workflow', steps: ['step'], retry: false });
