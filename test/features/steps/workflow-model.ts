import { ChangeSetType, Collection, EntitySchema, type EventArgs, type EventSubscriber } from '@mikro-orm/core';
import { Coupon, Remark, row, shopSchemas } from './shop-model.ts';
import type { Em } from './support.ts';

/** The message of every error that a generated workflow throws on purpose. */
export const planned = 'planned failure';

export class Wallet {
  id!: number;
  amount = 0;
  deletedAt?: number | null;
  vouchers = new Collection<Voucher>(this);
}

export class Voucher {
  id!: number;
  amount = 0;
  deletedAt?: number | null;
  wallet?: Wallet | null;
}

/** Records the value that a step has received. The database generates its key, so a repeated step leaves two. */
export class Receipt {
  id!: number;
  amount = 0;
  step!: number;
}

const softRow = () => ({ ...row(), deletedAt: { type: 'integer', nullable: true } }) as const;
const filters = () => ({ present: { name: 'present', cond: { deletedAt: null }, default: true } });

/** The shop, and the entities that only generated workflows use. */
export const workflowSchemas = [
  ...shopSchemas,
  new EntitySchema<Wallet>({
    class: Wallet,
    filters: filters(),
    properties: {
      ...softRow(),
      vouchers: { kind: '1:m', entity: () => Voucher, mappedBy: 'wallet', orphanRemoval: true },
    },
  }),
  new EntitySchema<Voucher>({
    class: Voucher,
    filters: filters(),
    properties: { ...softRow(), wallet: { kind: 'm:1', entity: () => Wallet, nullable: true } },
  }),
  new EntitySchema<Receipt>({
    class: Receipt,
    hooks: {
      afterCreate: [
        ({ entity }: EventArgs<Receipt>) => {
          // Lets a step fail in its last flush, after the insert.
          if (entity.amount < 0) throw new Error(planned);
        },
      ],
    },
    properties: { ...row(), id: { type: 'integer', primary: true }, step: { type: 'integer' } },
  }),
];

/** Turns the deletion of a wallet or voucher into an update. */
const softDeletion: EventSubscriber = {
  onFlush({ uow }) {
    for (const changeSet of uow.getChangeSets()) {
      const { entity, type } = changeSet;
      if (type !== ChangeSetType.DELETE || !(entity instanceof Wallet || entity instanceof Voucher)) continue;

      changeSet.type = ChangeSetType.UPDATE;
      entity.deletedAt = 1;
      uow.recomputeSingleChangeSet(entity);
    }
  },
};

export const insertedRemarks = new Set<number>();
/** MikroORM inserts a deleted entity, or a new one that a cascade has removed, if a flush still reaches it. */
export const reinserted = new Set<object>();
const deleted = new WeakSet<object>();

export const workflowSubscribers: EventSubscriber[] = [
  softDeletion,
  {
    afterDelete: ({ entity }) => void deleted.add(entity as object),
    beforeCreate: ({ entity, em }) => {
      const isOfRemovedCart = entity instanceof Coupon && em.getUnitOfWork(false).getRemoveStack().has(entity.cart!);
      if (deleted.has(entity as object) || isOfRemovedCart) reinserted.add(entity as object);
    },
    afterCreate: ({ entity }) => void (entity instanceof Remark && insertedRemarks.add(entity.id)),
  },
];

/** A section is a copy of the shop's rows, with this number added to each id. Branches commute because they share none. */
export const sections = [0, 10, 20];
/** No random operation touches this section, so its rows are always there to be kept in a variable. */
export const keptSection = 30;

/** Each table's compared columns, and its rows in one section. `#1` is the section's id 1. */
const tables: ReadonlyArray<[name: string, columns: string, rows?: string]> = [
  ['customer', 'id, amount, type', "(#1, 0, 'company'), (#2, 0, 'company')"],
  ['coupon', 'id, amount', '(#1, 0), (#2, 0)'],
  ['tag', 'id, amount', '(#1, 0), (#2, 0)'],
  [
    'cart',
    'id, amount, customer_id, coupon_id, shipping_cents, revision',
    '(#1, 0, #1, #1, 0, 0), (#2, 0, #2, #2, 0, 0)',
  ],
  ['cart_tags', 'cart_id, tag_id', '(#1, #1), (#1, #2), (#2, #1)'],
  ['line', 'id, amount, cart_id', '(#1, 0, #1), (#2, 0, #2), (#3, 0, #1)'],
  ['remark', 'id, amount, cart_id', '(#1, 0, #1), (#2, 0, #2)'],
  ['wallet', 'id, amount, deleted_at', '(#1, 0, null), (#2, 0, null)'],
  ['voucher', 'id, amount, wallet_id, deleted_at', '(#1, 0, #1, null), (#2, 0, #2, null), (#3, 0, #1, null)'],
  ['receipt', 'step, amount'],
  ['notice', 'id, amount'],
  ['notice_copy', 'amount'],
];

export async function resetSections(em: Em): Promise<void> {
  for (const [name] of tables.toReversed()) await em.execute(`delete from ${name}`);
  for (const [name, columns, rows] of tables) {
    if (rows === undefined) continue;

    const copies = [...sections, keptSection].map(section =>
      rows.replace(/#(\d)/g, (_, id) => `${section + Number(id)}`),
    );
    await em.execute(`insert into ${name} (${columns}) values ${copies.join()}`);
  }
}

export async function sectionRows(em: Em): Promise<string[]> {
  const selects = tables.map(([name, columns]) => {
    return `select concat('${name}', ${columns.replace(/\w+/g, "' ', concat_ws('-', $&)")}) as line from ${name}`;
  });
  const rows: Array<{ line: string }> = await em.execute(selects.join(' union all '));

  return rows.map(({ line }) => line).sort();
}
