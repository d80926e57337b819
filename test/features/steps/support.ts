import { afterAll, afterEach, beforeAll, beforeEach } from '@jest/globals';
import type { EntitySchema } from '@mikro-orm/core';
import type { RegisteredHandler } from '../../../src/core/attempts/handler.ts';
import type { StepStore } from '../../../src/core/contracts/step-store.ts';
import type { EventName } from '../../../src/core/events/events.ts';
import {
  jobEntities,
  Jobs,
  type Executor,
  type ExecutorOptions,
  type JobsEvent,
  type JobState,
} from '../../../src/index.ts';
import { MemoryJobs } from '../../../src/memory/memory-jobs.ts';
import { testJobs, type DrainResult } from '../../../src/testing/index.ts';
import { Log } from '../../executor/support/log.ts';
import { Note, noteSchema } from '../../executor/support/note.entity.ts';
import { ManualClock } from '../../support/builders.ts';
import { describeInMemory } from '../../support/describe-with.ts';
import { createOrm, dropOrm, forEachDriver, type CreateOptions, type Driver, type TestOrm } from '../../support/orm.ts';
import { until } from '../../support/until.ts';

export type Em = TestOrm['em'];

/** A queue with a manual clock, on the memory store or on a database that also has the entity `Note`. */
export class StepWorld {
  /** Null for the memory store. */
  readonly driver: Driver | null;
  /** Absent for the memory store. */
  orm!: TestOrm;
  jobs!: Jobs<Em>;
  clock!: ManualClock;
  log!: Log;
  events: JobsEvent[] = [];
  readonly #executors: Executor[] = [];

  constructor(driver: Driver | null) {
    this.driver = driver;
  }

  get steps(): StepStore {
    return this.jobs.store.steps;
  }

  open(): void {
    const options = { clock: (this.clock = new ManualClock()), logger: (this.log = new Log()) };
    this.jobs =
      this.driver === null
        ? (new MemoryJobs(options) as unknown as Jobs<Em>)
        : new Jobs({ orm: this.orm, notifications: false, ...options });
    this.events = [];
    this.jobs.events.subscribe(event => void this.events.push(event));
  }

  /** Runs due jobs one at a time until none is due, at the time of `clock`. It emits no events of attempts. */
  async drain(...handlers: Array<RegisteredHandler<Em>>): Promise<DrainResult> {
    const kit = testJobs(this.jobs);
    kit.clock.restore();

    return kit.drain({ handlers });
  }

  /** Starts an executor, which is stopped after the test. It polls once a day, so only notifications wake it. */
  async start(handlers: Array<RegisteredHandler<Em>>, options: Partial<ExecutorOptions<Em>> = {}): Promise<Executor> {
    const executor = this.jobs.executor({ handlers, lease: false, pollInterval: '1d', ...options });
    this.#executors.push(executor);
    await executor.start();

    return executor;
  }

  async stop(): Promise<void> {
    await Promise.all(this.#executors.splice(0).map(executor => executor.stop()));
  }

  async stateOf(id: string): Promise<JobState | undefined> {
    return (await this.jobs.get(id))?.state;
  }

  /** The stored steps as `name state`, oldest first. */
  async history(id: string): Promise<string[]> {
    return (await this.steps.history({ scope: '', id })).map(({ name, state }) => `${name} ${state}`);
  }

  eventsOf<Name extends EventName>(name: Name): Array<JobsEvent<Name>> {
    return this.events.filter(({ event }) => event === name) as unknown as Array<JobsEvent<Name>>;
  }

  /** Waits until an executor has settled this attempt of the job. */
  async settled(id: string, attempt = 1): Promise<JobsEvent<'attempt_settled'>> {
    const find = () => this.eventsOf('attempt_settled').find(event => event.id === id && event.attempt === attempt);
    await until(() => find() !== undefined);

    return find()!;
  }

  /** The ids of the committed notes, sorted. */
  async notes(): Promise<string[]> {
    return (await this.orm.em.fork().find(Note, {})).map(({ id }) => id).sort();
  }
}

/** Defines the tests once for the memory store and once for each database. Each test gets an empty queue. */
export function forEachStore(define: (world: StepWorld) => void): void {
  inMemory(define);
  forEachDatabase(define);
}

export function inMemory(define: (world: StepWorld) => void): void {
  describeInMemory(() => defineOn(new StepWorld(null), define));
}

export function forEachDatabase(
  define: (world: StepWorld) => void,
  options: CreateOptions = {},
  entities: EntitySchema[] = [],
  isWanted: (driver: Driver) => boolean = () => true,
): void {
  forEachDriver(driver => {
    if (!isWanted(driver)) return;

    const world = new StepWorld(driver);
    beforeAll(
      async () => void (world.orm = await createOrm(driver, [...jobEntities, noteSchema, ...entities], options)),
    );
    beforeEach(() => deleteAll(world.orm));
    afterAll(() => dropOrm(world.orm));

    defineOn(world, define);
  });
}

function defineOn(world: StepWorld, define: (world: StepWorld) => void): void {
  beforeEach(() => world.open());
  afterEach(() => world.stop());

  define(world);
}

async function deleteAll(orm: TestOrm): Promise<void> {
  const em = orm.em.fork();
  for (const table of ['job_step', 'job_dependency', 'job_attempt', 'job', 'job_key', 'job_queue', 'executor']) {
    await em.execute(`delete from durable_${table}`);
  }
  await em.execute('delete from note');
}
