import { randomUUID } from 'node:crypto';
import { beforeEach, describe, expect, test } from '@jest/globals';
import { BigIntType, DecimalType, EntitySchema, raw, Type } from '@mikro-orm/core';
import { latch } from '../../../executor/support/latch.ts';
import { errorOf, type Flow } from '../flow.ts';
import { forEachDatabase, type Em } from '../support.ts';

/** Like an encrypted column, it stores one value differently each time. */
class Salted extends Type<string, string> {
  override convertToDatabaseValue = (value: string) => `${randomUUID()}${value}`;
  override convertToJSValue = (value: string) => value.slice(36);
  override compareValues = (one: string, other: string) => one.slice(36) === other.slice(36);
  override getColumnType = () => 'varchar(255)';
}

class Prefixed extends Type<string, string> {
  override convertToDatabaseValue = (value: string) => `key-${value}`;
  override convertToJSValue = (value: string) => value.slice(4);
  override getColumnType = () => 'varchar(64)';
}

class Money {
  readonly #cents: number;
  constructor(cents: number) {
    this.#cents = cents;
  }
  get cents(): number {
    return this.#cents;
  }
}

class MoneyType extends Type<Money, number> {
  override convertToDatabaseValue = (value: Money) => value.cents;
  override convertToJSValue = (value: number) => new Money(value);
  override getColumnType = () => 'int';
}

class Period {
  dayCount!: number;
  startsAt!: Date;
}

class Bank {
  id!: number;
  opensAt?: string;
}

class Wallet {
  [property: string]: unknown;
  credit!: number;
}

let hookCalls = 0;
const schemas = [
  new EntitySchema<Period>({
    class: Period,
    embeddable: true,
    properties: { dayCount: { type: 'integer' }, startsAt: { type: 'datetime' } },
  }),
  new EntitySchema<Bank>({
    class: Bank,
    properties: { id: { type: 'integer', primary: true }, opensAt: { type: 'time', nullable: true } },
  }),
  new EntitySchema({
    class: Wallet,
    hooks: { onLoad: [() => void hookCalls++], onInit: [() => void hookCalls++] },
    properties: {
      id: { type: new Prefixed(), primary: true },
      serial: { type: new BigIntType(), primary: true, autoincrement: false },
      credit: { type: 'integer' },
      isOpen: { type: 'boolean' },
      rate: { type: new DecimalType('number'), precision: 8, scale: 2 },
      price: { type: 'decimal', precision: 8, scale: 2 },
      points: { type: new BigIntType() },
      seenAt: { type: 'datetime' },
      day: { type: 'date' },
      settings: { type: 'json' },
      labels: { type: 'string[]' },
      photo: { type: 'blob' },
      memo: { type: 'string', nullable: true },
      secret: { type: new Salted() },
      fee: { type: new MoneyType(), runtimeType: 'Money' },
      bank: { kind: 'm:1', entity: () => Bank },
      trial: { kind: 'embedded', entity: () => Period },
      term: { kind: 'embedded', entity: () => Period, object: true },
      pauses: { kind: 'embedded', entity: () => Period, array: true },
    },
  } as never),
];

function valuesOf(n: number) {
  const period = () => ({ dayCount: n, startsAt: new Date(n * 1e12) });
  return {
    credit: n,
    isOpen: n > 1,
    rate: n + 0.5,
    price: `${n}.50`,
    points: BigInt(n),
    seenAt: new Date(n * 1e12),
    day: `2030-01-0${n}`,
    settings: { zebra: n, a: [n] },
    labels: ['a b', `${n}`],
    photo: Buffer.from([n]),
    memo: n === 1 ? null : `${n}`,
    secret: `${n}`,
    fee: new Money(n),
    bank: n,
    trial: period(),
    term: period(),
    pauses: [period()],
  } as Record<string, unknown>;
}

const load = async (em: Em, options = {}) => (await em.findAll(Wallet, options))[0]!;
const deposit = async (em: Em) => void (await em.execute('update wallet set credit = 70'));

forEachDatabase(
  world => {
    beforeEach(async () => {
      const em = world.orm.em.fork();
      for (const table of ['wallet', 'bank']) await em.execute(`delete from ${table}`);
      await em.execute('insert into bank (id) values (1), (2), (3)');
      em.create(Wallet, { id: 'w', serial: 1n, ...valuesOf(1) } as never);
      await em.flush();
    });

    /** Runs a handler that has loaded the wallet, and returns its warnings. */
    async function run(handle: (job: Flow, wallet: Wallet) => Promise<unknown>) {
      expect(await errorOf(world, async job => handle(job, await load(job.em)))).toBeUndefined();
      return world.log.of('outdated_entity');
    }

    test.each<[string, (job: Flow, work: () => Promise<void>) => Promise<unknown>]>([
      ['a transactional step', (job, work) => job.transactionalStep('b', work)],
      ['a savepoint', (job, work) => job.transactionalStep('b', em => em.transactional(work))],
      ['a plain step', (job, work) => job.step('b', work)],
      ["a plain step's own flush", (job, work) => job.step('b', () => work().then(() => job.em.flush()))],
      ['the final transaction', (job, work) => job.transactional(work)],
    ])('an overwrite in %s is reported and written, with one connection and without load hooks', async (_, write) => {
      const warnings = await run(async (job, wallet) => {
        hookCalls = 0;
        await job.transactionalStep('a', deposit);
        await write(job, async () => void (wallet.credit += 5));
      });

      expect(warnings).toMatchObject([{ entity: 'Wallet', property: 'credit' }]);
      expect([hookCalls, (await load(world.orm.em.fork())).credit]).toEqual([0, 6]);
    });

    test("the application's own transaction is checked only where a read can't affect it", async () => {
      const warnings = await run(async (job, wallet) => {
        await deposit(job.em);
        await job.step('a', () => job.em.transactional(async () => void wallet.credit++));
      });

      expect(warnings).toHaveLength(world.driver === 'sqlite' || world.driver === 'postgresql' ? 1 : 0);
    });

    describe.each(Object.keys(valuesOf(1)))('an update of `%s`', name => {
      const assign = (em: Em, wallet: Wallet, n: number) =>
        void em.assign(wallet, { [name]: valuesOf(n)[name] } as never);

      test.each([false, true])('is reported only after another writer (%p)', async hasOtherWriter => {
        const warnings = await run(async (job, wallet) => {
          if (hasOtherWriter) await job.em.fork().transactional(async em => assign(em, await load(em), 2));
          await job.transactionalStep('a', async em => assign(em, wallet, 3));
        });

        expect(warnings).toMatchObject(hasOtherWriter ? [{ step: 'a', property: expect.stringContaining(name) }] : []);
      });
    });

    test.each<[string, (job: Flow, wallet: Wallet) => Promise<unknown>]>([
      [
        'a refreshed entity',
        job => job.transactionalStep('a', async () => (await load(job.em, { refresh: true })).credit++),
      ],
      [
        'any property after em.refresh()',
        (job, wallet) =>
          job.transactionalStep('a', async em => {
            await em.refresh(wallet);
            em.assign(wallet, valuesOf(3) as never);
          }),
      ],
      [
        'an upserted entity, whose values the database may have rounded',
        async job => {
          const bank = await job.em.upsert(Bank, { id: 4, opensAt: '09:00' });
          await job.transactionalStep('a', async () => (bank.opensAt = '10:00'));
        },
      ],
      ['another property', (job, wallet) => job.transactionalStep('a', async () => (wallet.memo = 'seen'))],
      [
        'a raw() value',
        // On MySQL, MikroORM 6 can't read such a value back for an entity with the wallet's key.
        async job => {
          const bank = await job.em.findOneOrFail(Bank, 1);
          await job.em.execute("update bank set opens_at = '08:00'");
          await job.transactionalStep('a', async () => void (bank.opensAt = raw("coalesce(opens_at, '09:00')")));
        },
      ],
      [
        'a property that the attempt has written, and the database may have rounded',
        async (job, wallet) => {
          await job.transactionalStep('a', async () => (wallet.price = '2.40'));
          await job.em.execute('update wallet set price = round(price)');
          await job.transactionalStep('b', async () => (wallet.price = '3.00'));
        },
      ],
      [
        'a flush beside a running step, which the query would delay',
        (job, wallet) => {
          const [began, flushed] = [latch(), latch()];
          return Promise.all([
            job.step('a', () => (began.open(), flushed.opened)),
            job.step('b', async () => (await began.opened, wallet.credit++, await job.em.flush(), flushed.open())),
          ]);
        },
      ],
    ])('nothing is reported for %s', async (_, handle) => {
      expect(await run((job, wallet) => deposit(job.em).then(() => handle(job, wallet)))).toEqual([]);
    });
  },
  { pool: { min: 0, max: 1 } },
  schemas,
);
