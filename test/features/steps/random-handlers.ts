import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import type { EntityClass } from '@mikro-orm/core';
import { testBench } from '../../../src/core/contracts/test-bench.ts';
import { HandlerList } from '../../../src/executor/attempts/handler-list.ts';
import { defineJob, Jobs, type JobOf } from '../../../src/index.ts';
import { runAttempts } from '../../../src/testing/run-attempt.ts';
import type { TestOrm } from '../../support/orm.ts';
import { Random } from '../../support/property.ts';
import { randomProgram } from './random-program.ts';
import {
  Cart,
  Customer,
  differenceOf,
  Line,
  Remark,
  resetShop,
  shopRows,
  Tag,
  withoutNotices,
  type Row,
} from './shop-model.ts';
import type { Em } from './support.ts';

const definition = defineJob<null>()({
  name: 'generated',
  steps: ['a', 'b'],
  maxAttempts: 4,
  retry: { base: 1, jitter: 0 },
});

type Job = JobOf<typeof definition, Em>;

class Interruption extends Error {}

/** One step, page, sleep or final transaction, and what happens at the boundary before it. */
interface Unit {
  readonly kind: 'step' | 'transactionalStep' | 'page' | 'sleep' | 'transactional';
  readonly name: `${'a' | 'b'}:${number}`;
  readonly seed: number;
  /** The table to whose amounts a second writer adds. */
  readonly deposit: string | null;
  /** `rollback` fails after the unit's operations, and the others before them. */
  readonly interruption: 'failure' | 'crash' | 'rollback';
}

/** What a handler loads outside its steps. Those entities are shared, so the second writer leaves their tables alone. */
const preludes: Array<{ type: EntityClass<Row>; populate: string[]; tables: string[] } | null> = [
  null,
  null,
  { type: Line, populate: [], tables: ['line'] },
  { type: Remark, populate: [], tables: ['remark'] },
  { type: Tag, populate: [], tables: ['tag'] },
  { type: Customer, populate: [], tables: ['customer'] },
  { type: Cart, populate: [], tables: ['cart'] },
  { type: Cart, populate: ['lines', 'customer'], tables: ['cart', 'line', 'customer'] },
];

type Preload = (typeof preloads)[number];

const preloads = [[1], [2], [1, 2]].flatMap(ids => {
  return [[], ['tags'], ['customer.carts', 'coupon', 'lines', 'tags.carts']].flatMap(populate =>
    ['joined', 'select-in'].map(strategy => ({ ids, options: { populate, strategy } })),
  );
});

/** The rows that MikroORM can drop depending on what is loaded, each with the warning that has to report it. */
const reportedRows = [
  [/^. cart_tags /, /^unflushed_work (Cart tags|Tag carts)$/],
  [/^. notice(_copy)? /, /^unflushed_work Notice(Copy)?$/],
] as const;

/** A generated handler on the shop, which must leave the same rows however it is interrupted. */
class Handler {
  readonly prelude;
  readonly units: Unit[];
  readonly log = new Map<number, string[]>();

  constructor(seed: number) {
    const random = new Random(seed);
    const prelude = (this.prelude = random.oneOf(preludes));
    const tables = ['cart', 'cart', 'line', 'customer', 'coupon', 'tag'].filter(
      each => !prelude?.tables.includes(each),
    );
    // To the collections that the handler has populated, a page is a second writer too.
    const page = prelude?.populate.length ? 'step' : 'page';
    const kinds = random.array<Unit['kind']>(2, 4, () => {
      return random.oneOf(['step', 'step', 'transactionalStep', 'transactionalStep', page, page, 'sleep']);
    });
    if (random.chance(0.6)) kinds.push('transactional');

    this.units = kinds.map((kind, index) => ({
      kind,
      name: `${random.oneOf(['a', 'b'] as const)}:${index}`,
      seed: random.integer(0, 2 ** 30),
      deposit: random.chance(0.5) ? random.oneOf(tables) : null,
      // A plain step runs at least once, so what it has flushed before it fails is written twice.
      interruption: random.oneOf(['failure', 'crash', kind === 'step' || kind === 'sleep' ? 'crash' : 'rollback']),
    }));
  }

  async load(em: Em): Promise<void> {
    if (this.prelude) {
      await em.findOne<Row>(this.prelude.type, { id: 1 }, { populate: this.prelude.populate } as object);
    }
  }

  async deposit(em: Em, index: number): Promise<void> {
    const { deposit } = this.units[index]!;
    if (deposit !== null) await em.execute(`update ${deposit} set amount = amount + 1000`);
  }

  work(em: Em, index: number): Promise<undefined> {
    const { work, log } = randomProgram(this.units[index]!.seed, false, {
      firstId: 100 * (index + 1),
      lengths: [1, 1, 2, 3],
    });
    this.log.set(index, log);

    return work(em);
  }

  toString(): string {
    const units = this.units.map(({ kind, name, deposit }, index) => {
      return `${deposit ? `(deposit in ${deposit}) ` : ''}${kind} ${name} ${this.log.get(index)?.join(' ') ?? ''}`;
    });

    return [`load ${this.prelude?.type.name} [${this.prelude?.populate.join()}]`, ...units].join('\n');
  }
}

/** Checks generated handlers on one database. */
export class HandlerChecker {
  readonly #orm: TestOrm;
  readonly #jobs: Jobs<Em>;
  /** The warnings and errors of the handler's runs. */
  #troubles: string[] = [];
  #now = 1.8e15;

  constructor(orm: TestOrm) {
    this.#orm = orm;
    const clock = { now: () => this.#now };
    this.#jobs = new Jobs({
      orm,
      clock,
      notifications: false,
      logger: { info() {}, warn: fields => void this.#troubles.push(troubleOf(fields)), error() {} },
    });
  }

  get lastTrouble(): string | undefined {
    return this.#troubles.at(-1);
  }

  /**
   * Runs a handler straight through, and interrupted at every boundary.
   *
   * @param isExhaustive whether it also runs without the library, and once for each boundary, interrupted only there
   * @returns `failed` if a job ended with an error; `invalid` if the program fails without the library too;
   *   `reported` if each row that differs is one that MikroORM drops, and the library has warned of that
   * @throws if a job succeeded with other rows
   */
  async check(seed: number, isExhaustive: boolean): Promise<'same' | 'failed' | 'invalid' | 'reported'> {
    const handler = new Handler(seed);
    const all = [...handler.units.keys()];
    let straight: string[] | undefined;
    this.#troubles = [];

    for (const boundaries of [[], all, ...(isExhaustive ? all.map(each => [each]) : [])]) {
      const rows = await this.#asJob(handler, new Set(boundaries));
      if (rows === null) return (await this.#isInvalid(handler)) ? 'invalid' : 'failed';

      const difference = differenceOf((straight ??= rows), rows);
      if (difference.length > 0) {
        return this.#refuse(handler, `Seed ${seed}, interrupted at [${boundaries.join()}]`, difference);
      }
    }

    const plain = isExhaustive ? await this.#withoutLibrary(handler).catch(() => []) : straight!;
    const difference = differenceOf(withoutNotices(plain), withoutNotices(straight!));
    return difference.length > 0 ? this.#refuse(handler, `Seed ${seed}, against plain MikroORM`, difference) : 'same';
  }

  #refuse(handler: Handler, title: string, difference: string[]): 'reported' {
    const isReported = (row: string) =>
      reportedRows.some(([rows, warning]) => rows.test(row) && this.#troubles.some(each => warning.test(each)));
    const message = [title, handler.toString(), ...new Set(this.#troubles), ...difference].join('\n');
    assert(difference.every(isReported), message);

    return 'reported';
  }

  async #isInvalid(handler: Handler): Promise<boolean> {
    const rowsOf = (preload?: Preload) => this.#withoutLibrary(handler, preload).then(withoutNotices, () => null);
    const bare = await rowsOf();
    for (const preload of preloads) {
      const populated = await rowsOf(preload);
      if (bare === null || populated === null || differenceOf(bare, populated).length > 0) return true;
    }

    return false;
  }

  /** Runs each unit in `em.transactional()` of a new fork, as if each had an attempt of its own. */
  async #withoutLibrary(handler: Handler, preload?: Preload): Promise<string[]> {
    await resetShop(this.#orm.em.fork());
    for (const [index, { kind }] of handler.units.entries()) {
      const em = this.#orm.em.fork({ useContext: true });
      await handler.deposit(em, index);
      if (kind !== 'page') await handler.load(em);
      if (preload) await em.find(Cart, preload.ids, preload.options as object);
      if (kind === 'step') await handler.work(em, index).then(() => em.flush());
      else if (kind !== 'sleep') await em.transactional(transaction => handler.work(transaction, index));
    }

    return shopRows(this.#orm.em.fork());
  }

  /** @returns null if the job failed */
  async #asJob(handler: Handler, boundaries: Set<number>): Promise<string[] | null> {
    await resetShop(this.#orm.em.fork());
    const deposited = new Set<number>();
    const handlers = new HandlerList<unknown>([
      this.#jobs.handler(definition, job => this.#attempt(job, handler, boundaries, deposited)),
    ]);
    const { store, [testBench]: bench } = this.#jobs;
    const stores = { ...(await bench.place(undefined)), store: () => store };
    const id = randomUUID();
    await store.register({ id, name: 'checker', host: '', leaseUntil: null, metadata: {} });
    await this.#jobs.submit(definition.create(null, { id }));

    // `drain()` would spend most of the time on its maintenance.
    for (; ; this.#now += 60e6) {
      const attempt = await store.tryStart({ scope: '', id }, id);
      if (attempt === null) return null;

      const { ending, error } = (await runAttempts([attempt], handlers, bench, stores))[0]!;
      if (ending === 'succeeded') return shopRows(this.#orm.em.fork());
      if (error !== null && !(error.error instanceof Interruption)) this.#troubles.push(String(error.error));
    }
  }

  async #attempt(job: Job, handler: Handler, boundaries: Set<number>, deposited: Set<number>): Promise<void> {
    const { units } = handler;
    const work = async (em: Em, index: number) => {
      await handler.work(em, index);
      if (boundaries.delete(index)) throw new Interruption();
    };

    await handler.load(job.em);
    for (const [index, { kind, name, interruption }] of units.entries()) {
      if (kind === 'page' && units[index - 1]?.kind === 'page') continue;

      if (!deposited.has(index)) await handler.deposit(this.#orm.em.fork(), index);
      deposited.add(index);
      if (interruption !== 'rollback' && boundaries.delete(index)) {
        if (interruption === 'crash') await this.#recover();
        throw new Interruption();
      }

      if (kind === 'step') await job.step(name, () => work(job.em, index));
      if (kind === 'transactionalStep') await job.transactionalStep(name, em => work(em, index));
      if (kind === 'sleep') await job.sleep(name, '5s');
      if (kind === 'transactional') await job.transactional(em => work(em, index));
      if (kind === 'page') {
        await job.iterate(name, index, async (em, page) => {
          // No code runs between two pages, so this deposit is raw SQL in the later one.
          if (page > index) await handler.deposit(em, page);
          await work(em, page);
          return units[page + 1]?.kind === 'page' ? page + 1 : null;
        });
      }
    }
  }

  /** Takes the job from its attempt, as another executor does after a crash. The attempt can store nothing more. */
  async #recover(): Promise<void> {
    const { store } = this.#jobs;
    await store.recover(await store.running({ limit: 1 }), { requeue: 'declared', reason: 'lease_lapsed' });
  }
}

function troubleOf({ event, entity, collection }: Record<string, unknown>): string {
  return [event, entity ?? [], collection ?? []].flat().join(' ');
}
