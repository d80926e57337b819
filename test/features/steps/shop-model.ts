import { Collection, EntitySchema, type EventArgs } from '@mikro-orm/core';
import type { Em } from './support.ts';

export interface Row {
  id: number;
  amount: number;
}

export class Customer {
  id!: number;
  amount = 0;
  carts = new Collection<Cart>(this);
}

export class Company extends Customer {}

export class Shipping {
  cents = 0;
}

export class Cart {
  id!: number;
  amount = 0;
  shipping? = new Shipping();
  /** Counts the updates of `amount`, in a hook. */
  revision? = 0;
  customer?: Customer | null;
  coupon?: Coupon | null;
  lines = new Collection<Line>(this);
  tags = new Collection<Tag>(this);
}

export class Coupon {
  id!: number;
  amount = 0;
  cart?: Cart;
}

export class Line {
  id!: number;
  amount = 0;
  cart!: Cart;
}

export class Tag {
  id!: number;
  amount = 0;
  carts = new Collection<Cart>(this);
}

/** Its primary key includes its cart. */
export class Remark {
  id!: number;
  amount = 0;
  cart!: Cart;
}

/** Persisted by a hook for each new remark. */
export class Notice {
  id!: number;
  amount = 0;
}

/** Persisted by a hook too, but the database generates its key. */
export class NoticeCopy {
  id!: number;
  amount = 0;
  line?: Line | null;
}

export const row = () =>
  ({ id: { type: 'integer', primary: true, autoincrement: false }, amount: { type: 'integer' } }) as const;
const optional = { nullable: true, deleteRule: 'set null' } as const;

const customerSchema = new EntitySchema<Customer>({
  class: Customer,
  abstract: true,
  discriminatorColumn: 'type',
  properties: { ...row(), carts: { kind: '1:m', entity: () => Cart, mappedBy: 'customer' } },
});

export const shopSchemas = [
  customerSchema,
  new EntitySchema<Shipping>({ class: Shipping, embeddable: true, properties: { cents: { type: 'integer' } } }),
  new EntitySchema<Notice>({ class: Notice, properties: row() }),
  new EntitySchema<NoticeCopy>({
    class: NoticeCopy,
    properties: {
      ...row(),
      id: { type: 'integer', primary: true },
      line: { kind: 'm:1', entity: () => Line, ...optional },
    },
  }),
  new EntitySchema<Company, Customer>({ class: Company, extends: customerSchema }),
  new EntitySchema<Cart>({
    class: Cart,
    hooks: {
      beforeUpdate: [
        ({ entity, changeSet }: EventArgs<Cart>) => void ('amount' in changeSet!.payload && entity.revision!++),
      ],
    },
    properties: {
      ...row(),
      shipping: { kind: 'embedded', entity: () => Shipping },
      revision: { type: 'integer' },
      customer: { kind: 'm:1', entity: () => Customer, ...optional },
      coupon: { kind: '1:1', entity: () => Coupon, owner: true, inversedBy: 'cart', orphanRemoval: true, ...optional },
      lines: { kind: '1:m', entity: () => Line, mappedBy: 'cart', orphanRemoval: true },
      tags: { kind: 'm:n', entity: () => Tag, owner: true, inversedBy: 'carts' },
    },
  }),
  new EntitySchema<Coupon>({
    class: Coupon,
    properties: { ...row(), cart: { kind: '1:1', entity: () => Cart, mappedBy: 'coupon', nullable: true } },
  }),
  new EntitySchema<Line>({
    class: Line,
    properties: { ...row(), cart: { kind: 'm:1', entity: () => Cart, deleteRule: 'cascade' } },
  }),
  new EntitySchema<Tag>({
    class: Tag,
    properties: { ...row(), carts: { kind: 'm:n', entity: () => Cart, mappedBy: 'tags' } },
  }),
  new EntitySchema<Remark>({
    class: Remark,
    hooks: {
      afterCreate: [
        ({ entity, em }: EventArgs<Remark>) => {
          em.create(Notice, { id: entity.id, amount: 0 });
          em.create(NoticeCopy, { amount: entity.id });
        },
      ],
    },
    properties: { ...row(), cart: { kind: 'm:1', entity: () => Cart, primary: true, deleteRule: 'cascade' } },
  }),
];

const initialRows = {
  notice: '(id, amount) values (1, 0), (2, 0)',
  customer: "(id, amount, type) values (1, 0, 'company'), (2, 0, 'company')",
  coupon: '(id, amount) values (1, 0), (2, 0)',
  tag: '(id, amount) values (1, 0), (2, 0)',
  cart: '(id, amount, customer_id, coupon_id, shipping_cents, revision) values (1, 0, 1, 1, 0, 0), (2, 0, 2, 2, 0, 0)',
  cart_tags: '(cart_id, tag_id) values (1, 1), (1, 2), (2, 1)',
  line: '(id, amount, cart_id) values (1, 0, 1), (2, 0, 2), (3, 0, 1)',
  remark: '(id, amount, cart_id) values (1, 0, 1), (2, 0, 2)',
};

const tables = [...Object.keys(initialRows), 'notice_copy'];

export async function resetShop(em: Em): Promise<void> {
  for (const table of tables.toReversed()) await em.execute(`delete from ${table}`);
  for (const [table, rows] of Object.entries(initialRows)) await em.execute(`insert into ${table} ${rows}`);
}

export async function shopRows(em: Em): Promise<string[]> {
  const found: string[] = [];
  for (const table of tables) {
    const rows: object[] = await em.execute(`select ${table === 'notice_copy' ? 'amount' : '*'} from ${table}`);
    found.push(...rows.map(each => `${table} ${Object.values(each).join()}`));
  }

  return found.sort();
}

/** `em.transactional()` doesn't write what a hook persists during its last flush, whereas a job's transaction does. */
export function withoutNotices(rows: string[]): string[] {
  return rows.filter(each => !each.startsWith('notice'));
}

/** Lists missing rows with `-` and surplus rows with `+`. A row that is written twice is surplus. */
export function differenceOf(wanted: readonly string[], found: readonly string[]): string[] {
  const surplus = [...found];
  const missing: string[] = [];
  for (const each of wanted) {
    if (surplus.includes(each)) surplus.splice(surplus.indexOf(each), 1);
    else missing.push(each);
  }

  return [...missing.map(each => `- ${each}`), ...surplus.map(each => `+ ${each}`)];
}
