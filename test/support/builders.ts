import { afterAll, beforeAll, beforeEach } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { microsOf, type Clock, type Micros } from '../../src/core/basics/clock.ts';
import { defineJob } from '../../src/core/job/define-job.ts';
import type { AnyDefinition } from '../../src/core/job/definition.ts';
import type { Store } from '../../src/core/contracts/store.ts';
import type { ClaimRequest, ExecutorRegistration } from '../../src/core/contracts/job-store.ts';
import { withField, type Submission, type SubmissionOptions } from '../../src/core/job/submission.ts';
import { jobEntities } from '../../src/entities/index.ts';
import { Jobs } from '../../src/jobs.ts';
import { createOrm, dbNameOf, dropOrm, openOrm, type CreateOptions, type Driver, type TestOrm } from './orm.ts';

export const sendMail = defineJob<unknown>()({ name: 'mail.send' });
export const buildReport = defineJob<unknown>()({ name: 'report.build', version: '2' });

/** A clock that moves only when the test moves it. */
export class ManualClock implements Clock {
  readonly #start: Micros;
  #now: Micros;

  constructor(start = new Date('2030-01-01T00:00:00Z')) {
    this.#start = this.#now = microsOf(start);
  }

  now(): Micros {
    return this.#now;
  }

  advance(ms: number): void {
    this.#now += ms * 1000;
  }

  set(now: Micros): void {
    this.#now = now;
  }

  reset(): void {
    this.#now = this.#start;
  }
}

export type SubmissionGiven = SubmissionOptions & {
  readonly definition?: AnyDefinition;
  readonly payload?: unknown;
  readonly id?: string;
  readonly notBefore?: Date;
  /** The key that a release before 2.0 has stored, and that a copy of its job keeps. */
  readonly uniqueKey?: string;
};

/** A `mail.send` submission with a random id, unless overridden. */
export function aSubmission(given: SubmissionGiven = {}): Submission {
  const { definition = sendMail, payload = {}, id = randomUUID(), uniqueKey = null, ...options } = given;
  const submission = definition.create(payload, { id, ...options });

  return uniqueKey === null ? submission : withField(submission, 'uniqueKey', uniqueKey);
}

export function someSubmissions(count: number, given: SubmissionGiven = {}): Submission[] {
  return Array.from({ length: count }, () => aSubmission(given));
}

/** Executors that every test finds registered, active and without a lease: `executor-0` to `executor-15`. */
export const knownExecutors: readonly string[] = Array.from({ length: 16 }, (_, index) => `executor-${index}`);

/** A claim for ten `mail.send` jobs from any queue, unless overridden. */
export function aClaim(request: Partial<ClaimRequest> = {}): ClaimRequest {
  return { executorId: 'executor-1', definitions: [sendMail], queues: null, limit: 10, ...request };
}

export function anExecutor(registration: Partial<ExecutorRegistration> = {}): ExecutorRegistration {
  return { id: randomUUID(), name: 'billing', host: 'alpha', leaseUntil: null, metadata: {}, ...registration };
}

/** A `Jobs` instance on a database, with its ORM, store and clock. */
export interface TestJobs {
  readonly driver: Driver;
  readonly orm: TestOrm;
  readonly jobs: Jobs;
  readonly store: Store;
  readonly clock: ManualClock;
}

/** Creates `Jobs` on a fresh database with the known executors. Pass its `orm` to `dropOrm` afterwards. */
export async function createJobs(driver: Driver, options: CreateOptions = {}): Promise<TestJobs> {
  const on = jobsOn(driver, await createOrm(driver, jobEntities, options), new ManualClock());
  await registerExecutors(on.orm);

  return on;
}

/** Simulates another process: a separate ORM and connections on the same database, with the same clock. */
export async function openJobs(
  { driver, orm, clock }: TestJobs,
  options: Omit<CreateOptions, 'file'> = {},
): Promise<TestJobs> {
  return jobsOn(driver, await openOrm(driver, jobEntities, { dbName: dbNameOf(orm), ...options }), clock);
}

/** `Jobs` on a database shared by a describe block. Each test starts with no jobs and the known executors. */
export function useJobs(driver: Driver, options: CreateOptions = {}): TestJobs {
  let current: TestJobs;
  beforeAll(async () => void (current = await createJobs(driver, options)));
  beforeEach(async () => {
    current.clock.reset();
    await deleteJobs(current.orm);
    await registerExecutors(current.orm);
  });
  afterAll(() => dropOrm(current.orm));

  return whenMade(driver, () => current);
}

/** A lazy view of `Jobs` created in a hook: it can be referenced when tests are defined, and used when they run. */
export function whenMade(driver: Driver, made: () => TestJobs): TestJobs {
  return {
    driver,
    get orm() {
      return made().orm;
    },
    get jobs() {
      return made().jobs;
    },
    get store() {
      return made().store;
    },
    get clock() {
      return made().clock;
    },
  };
}

async function deleteJobs(orm: TestOrm): Promise<void> {
  for (const table of [
    'durable_job_step',
    'durable_job_dependency',
    'durable_job_attempt',
    'durable_job',
    'durable_executor',
  ]) {
    await orm.em.fork().execute(`delete from ${table}`);
  }
}

/** Registers the known executors, since only a registered, active executor can start jobs. */
async function registerExecutors(orm: TestOrm): Promise<void> {
  const rows = knownExecutors.map(id => `('${id}', 'billing', 'alpha', 'active', 1)`);

  await orm.em
    .fork()
    .execute(`insert into durable_executor (id, name, host, state, started_at) values ${rows.join(', ')}`);
}

function jobsOn(driver: Driver, orm: TestOrm, clock: ManualClock): TestJobs {
  const jobs = new Jobs({ orm, clock });

  return { driver, orm, jobs, store: jobs.store, clock };
}
