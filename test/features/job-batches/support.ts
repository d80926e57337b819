import { afterEach, beforeEach } from '@jest/globals';
import type { EntityManager } from '@mikro-orm/postgresql';
import { defineJob, type BatchedJob, type Executor, type Jobs } from '../../../src/index.ts';
import { Note } from '../../executor/support/note.entity.ts';
import { World } from '../../executor/support/world.ts';
import { forEachDriver, type Driver } from '../../support/orm.ts';

type Options = Parameters<Jobs<EntityManager>['executor']>[0];
export type Batch = ReadonlyArray<BatchedJob<{ n: number }>>;

export const book = defineJob<{ n: number }>()({ name: 'book', maxAttempts: 1 });
export const numbers = (count: number) => Array.from({ length: count }, (_, n) => n);
export const has = (batch: Batch, n: number) => batch.some(job => job.payload.n === n);
export const forever = () => new Promise<never>(() => {});

/** An application whose jobs each insert a row with a new id, so that a repeated effect shows. */
export class Shop {
  world!: World;
  sizes: number[] = [];
  readonly executors: Executor[] = [];

  get jobs(): Jobs<EntityManager> {
    return this.world.jobs;
  }

  readonly write = async (em: EntityManager, batch: Batch): Promise<void> => {
    this.sizes.push(batch.length);
    batch.forEach(job => em.create(Note, { id: crypto.randomUUID(), text: String(job.payload.n) }));
    await em.flush();
  };

  async submit(count: number, optionsOf: (n: number) => object = () => ({})): Promise<void> {
    await this.jobs.submit(numbers(count).map(n => book.create({ n }, { id: `${n}`, ...optionsOf(n) })));
  }

  executor(handler: Parameters<typeof this.jobs.handler<typeof book>>[1], options: Partial<Options> = {}): Executor {
    const handlers = [this.jobs.handler(book, handler), ...(options.handlers ?? [])];
    this.executors.push(this.jobs.executor({ drainTimeout: 0, abortGrace: 0, ...options, handlers }));

    return this.executors.at(-1)!;
  }

  async effects(em = this.world.orm.em.fork()): Promise<number[]> {
    return (await em.find(Note, {})).map(({ text }) => Number(text)).sort((a, b) => a - b);
  }

  /** Each job's state, attempts and failures. */
  async states(count: number): Promise<string[]> {
    const jobs = await Promise.all(numbers(count).map(n => this.world.job(`${n}`)));
    return jobs.map(job => `${job.state} ${job.attemptCount} ${job.failureCount}`);
  }
}

export function forEachShop(declare: (shop: Shop, driver: Driver) => void, { file = false } = {}): void {
  forEachDriver(driver => {
    const shop = new Shop();
    beforeEach(async () => void Object.assign(shop, { world: await World.open(driver, { file }), sizes: [] }));
    afterEach(async () => {
      await Promise.all(shop.executors.splice(0).map(executor => executor.stop()));
      await shop.world.close();
    });

    declare(shop, driver);
  });
}
