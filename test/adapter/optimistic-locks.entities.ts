import { BigIntType, EntitySchema, Type } from '@mikro-orm/core';
import type { EntityManager } from '@mikro-orm/postgresql';
import { mikroOrmMajor } from '../support/orm.ts';

/** What all of these entities have. The job or message `n` sells from the row `n`. */
export interface Row {
  n: number;
  sold: number;
}

export interface Kind {
  readonly entity: EntitySchema<Row>;
  /** Creates the row `n`, with `data`. */
  readonly create: (em: EntityManager, data: Row) => unknown;
}

/** A string that is stored as bytes. */
class BinaryType extends Type<string, Buffer> {
  override convertToDatabaseValue = (value: string | Buffer) => Buffer.from(value);
  override convertToJSValue = (value: string | Buffer) => value.toString();
  override getColumnType = (_: unknown, platform: object) =>
    /postgre/i.test(platform.constructor.name) ? 'bytea' : 'varbinary(16)';
}

export const entities: Array<EntitySchema<Row>> = [];

function define(name: string, properties: object, options: object = {}): EntitySchema<Row> {
  entities.push(new EntitySchema<Row>({ name, properties, ...options } as never));
  return entities.at(-1)!;
}

function kindOf(entity: EntitySchema<Row>, more: (n: number, em: EntityManager) => object = id => ({ id })): Kind {
  return { entity, create: (em, data) => em.create(entity, { ...data, ...more(data.n, em) }) };
}

const key = { type: 'integer', primary: true, autoincrement: false };
const counters = { n: { type: 'integer' }, sold: { type: 'integer' } };
const versioned = { ...counters, version: { type: 'integer', version: true } };
const relationTo = (entity: object) => ({ kind: 'm:1', entity: () => entity });
const extending = (parent: EntitySchema<Row>) => ({ extends: mikroOrmMajor === 6 ? parent.name : parent });

/** It has no version, and MikroORM writes it before `Stock`. */
export const Shelf = define('Shelf', { id: key, ...counters });
const Base = define('Base', { id: key, ...versioned }, { abstract: true });
export const Stock = define(
  'Stock',
  {
    shelf: { ...relationTo(Shelf), nullable: true },
    note: { type: 'string', nullable: true },
    code: { type: 'integer', unique: true, nullable: true },
  },
  extending(Base),
);
export const Sale = define('Sale', { id: key, stock: relationTo(Stock) });
export const TenantStock = define('TenantStock', { id: key, ...versioned }, { schema: '*' });

const Dated = define('Dated', { id: key, ...counters, version: { type: 'Date', version: true, length: 3 } });
const Checked = define('Checked', { id: key, ...counters, sold: { type: 'integer', concurrencyCheck: true } });
const Big = define('Big', { id: { ...key, type: new BigIntType('string') }, ...versioned });
const Coded = define('Coded', { id: { type: new BinaryType(), primary: true }, ...versioned });
const Bin = define('Bin', { order: { type: 'string', primary: true }, id: key, ...versioned });
const Lot = define('Lot', { bin: { ...relationTo(Bin), primary: true }, id: key, ...versioned });
const Slot = define('Slot', { shelf: { ...relationTo(Shelf), primary: true }, id: key, ...versioned });
const Filtered = define(
  'Filtered',
  { id: key, ...versioned },
  { filters: { none: { cond: { n: -1 }, default: true } } },
);
const Item = define(
  'Item',
  { id: key, type: { type: 'string' }, ...versioned },
  { discriminatorColumn: 'type', abstract: true, discriminatorMap: { book: 'Book', disc: 'Disc' } },
);
const items = ['Book', 'Disc'].map(name => define(name, {}, extending(Item)));

export const kinds: Record<string, Kind> = {
  'an integer version': kindOf(Stock),
  'a date version': kindOf(Dated, id => ({ id, version: new Date('2020-01-02T03:04:05.678Z') })),
  'a concurrencyCheck property': kindOf(Checked),
  'a bigint key': kindOf(Big, n => ({ id: `900719925474099${n + 3}` })),
  'a key of a custom type': kindOf(Coded, n => ({ id: `code ${n}` })),
  'a composite key': kindOf(Bin, id => ({ order: "it's?", id })),
  'a relation in its key': kindOf(Slot, (id, em) => ({ shelf: em.create(Shelf, { id, n: 0, sold: 0 } as Row), id: 7 })),
  'a default filter': kindOf(Filtered),
  'single-table inheritance': { ...kindOf(items[0]!), entity: Item },
};

/** Older versions of MikroORM can throw a TypeError if they update several such rows, which splits the batch too. */
export const fragileKinds: Record<string, Kind> = {
  'several types in one table': {
    entity: Item,
    create: (em, data) => (kindOf(items[data.n % 2]!).create(em, data), em.flush()),
  },
  'a relation with a composite key in its key': kindOf(Lot, (id, em) => ({
    bin: em.create(Bin, { order: 'lots', id, n: -1, sold: 0 } as Row),
    id: 7,
  })),
};

if (mikroOrmMajor === 7) {
  const Asset = define('Asset', { id: key, ...versioned }, { inheritance: 'tpt' });
  const Tool = define('Tool', { size: { type: 'integer', nullable: true } }, extending(Asset));
  fragileKinds['table-per-type inheritance'] = kindOf(Tool);
}
